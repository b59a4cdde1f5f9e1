//! A server under callgrind, which counts its instructions outside the kernel.

use std::process::{Command, Stdio};

use crate::Failure;
use crate::contestant::Contestant;
use crate::processors::Processors;
use crate::running::Running;

const VALGRIND: [&str; 5] = [
    "valgrind",
    "--tool=callgrind",
    // Threads run one at a time. Without fair turns, a core that waits for another one keeps that one from running.
    "--fair-sched=yes",
    // The start and the loading of keys are faster without instrumentation.
    "--instr-atstart=no",
    "--callgrind-out-file=profile",
];

/// Options of the server that avoid what valgrind does not emulate.
const OPTIONS: [&str; 4] = ["--io-backend", "epoll", "--set-proc-title", "no"];

/// Darter under callgrind.
pub struct Callgrind {
    /// The server.
    pub server: Running,
}

impl Callgrind {
    /// Checks that valgrind and its remote control are installed.
    ///
    /// # Errors
    /// One of them is missing.
    pub fn check() -> Result<(), Failure> {
        for program in ["valgrind", "vgdb"] {
            let found = Command::new(program).arg("--help").output();
            found
                .map_err(|why| format!("counting instructions needs valgrind: {program}: {why}"))?;
        }
        Ok(())
    }

    /// Starts `contestant` without counting.
    ///
    /// # Errors
    /// The server does not start.
    pub fn start(
        contestant: &Contestant,
        shards: u16,
        processors: &Processors,
    ) -> Result<Self, Failure> {
        let contestant = contestant.with(&OPTIONS).under(&VALGRIND);
        let server = Running::start(&contestant, shards, processors)?;
        Ok(Callgrind { server })
    }

    /// Starts counting from zero.
    ///
    /// # Errors
    /// callgrind does not answer.
    pub fn reset(&self) -> Result<(), Failure> {
        self.control(&["instrumentation", "on", "-c", "zero"])
    }

    /// Number of instructions of all threads since the last reset.
    ///
    /// # Errors
    /// callgrind does not answer, or writes no profile.
    pub fn instructions(&self) -> Result<u64, Failure> {
        self.control(&["dump"])?;
        for entry in std::fs::read_dir(self.server.folder())? {
            let path = entry?.path();
            // Dumps are numbered: profile.1, profile.2 and so on. Earlier ones were removed.
            if path.file_stem().is_some_and(|it| it == "profile") && path.extension().is_some() {
                let total = total(&String::from_utf8_lossy(&std::fs::read(&path)?));
                std::fs::remove_file(&path)?;
                return Ok(total.ok_or("the profile has no total")?);
            }
        }
        Err("callgrind wrote no profile".into())
    }

    fn control(&self, command: &[&str]) -> Result<(), Failure> {
        let output = Command::new("vgdb")
            .arg(format!("--pid={}", self.server.pid()))
            .arg("--cmd-time-out=60")
            .args(command)
            .stdin(Stdio::null())
            .output()?;
        match output.status.success() {
            true => Ok(()),
            false => Err(format!("vgdb: {}", String::from_utf8_lossy(&output.stderr)).into()),
        }
    }
}

fn total(profile: &str) -> Option<u64> {
    let mut lines = profile.lines().rev();
    let total = lines.find_map(|line| line.strip_prefix("totals:"))?;
    total.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::total;

    #[test]
    fn only_a_complete_profile_has_a_total() {
        assert_eq!(
            total("events: Ir\nfn=(1) main\n3 40\n\ntotals: 40\n"),
            Some(40)
        );
        assert_eq!(total("events: Ir\nfn=(1) main\n3 40\n"), None);
    }
}
