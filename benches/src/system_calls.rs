//! Counts the system calls of a process with `perf`. Unlike strace it does not stop the threads, so batches keep their size.

use std::io::{Read, Write};
use std::process::{Child, Command, Stdio};

use crate::Failure;

const EVENT: &str = "raw_syscalls:sys_enter";

/// A running count. If it is dropped, perf ends by itself.
pub struct SystemCalls(Child);

impl SystemCalls {
    /// Checks that system calls can be counted on this machine.
    ///
    /// # Errors
    /// perf is missing, or lacks permission.
    pub fn check() -> Result<(), Failure> {
        let count = SystemCalls::start(std::process::id()).and_then(SystemCalls::stop);
        count.map(drop).map_err(|why| {
            format!("counting system calls needs perf, and permission to use the event {EVENT} (usually root): {why}").into()
        })
    }

    /// Starts counting for all threads of process `pid`.
    ///
    /// # Errors
    /// perf can't be started.
    pub fn start(pid: u32) -> Result<Self, Failure> {
        // perf counts while `cat` runs: its echo marks the start, and closing its input marks the end.
        let mut perf = Command::new("perf")
            .args(["stat", "-x,", "-e", EVENT, "-p", &pid.to_string(), "cat"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()?;
        if let (Some(input), Some(output)) = (&mut perf.stdin, &mut perf.stdout) {
            // If perf has failed, `stop` reports its message.
            let _ = input
                .write_all(b"\n")
                .and_then(|()| output.read_exact(&mut [0]));
        }
        Ok(SystemCalls(perf))
    }

    /// Number of system calls since the start.
    ///
    /// # Errors
    /// perf printed no count.
    pub fn stop(self) -> Result<u64, Failure> {
        let output = self.0.wait_with_output()?;
        let text = String::from_utf8_lossy(&output.stderr);
        parse(&text).ok_or_else(|| format!("perf printed {:?}", text.trim()).into())
    }
}

fn parse(text: &str) -> Option<u64> {
    let line = text.lines().find(|line| line.contains(EVENT))?;
    line.split(',').next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn a_refusal_is_no_count() {
        assert_eq!(
            parse("912,,raw_syscalls:sys_enter,77,100.00,,\n"),
            Some(912)
        );
        assert_eq!(parse("<not supported>,,raw_syscalls:sys_enter,0\n"), None);
        assert_eq!(parse("event syntax error: 'raw_syscalls:sys_enter'"), None);
    }
}
