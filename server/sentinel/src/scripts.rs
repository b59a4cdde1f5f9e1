//! Runs scripts of operators, each on a thread that waits for its end.
//!
//! A script gets the environment and the working directory of the Sentinel, and its standard input and output. Other files are
//! closed. Its standard error goes to a file in memory, which can't fill up like a pipe, and which a process that outlives the
//! script may keep open. It is copied to the Sentinel's standard error afterwards. Plain text would break a log in
//! logfmt or JSON, so there both streams go to that file, and become one event.

use crate::orphans::{self, Awaited};
use launch::logging;
use parking_lot::Mutex;
use rustix::fs::{MemfdFlags, memfd_create};
use rustix::io::Errno;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use sentinel_protocol::ScriptEnd;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, Command};
use std::sync::Arc;

/// Number of bytes of standard error that are kept.
const KEPT_ERRORS: u64 = 64 << 10;
/// Longest last line of standard error in the log, in characters.
const LONGEST_LINE: usize = 200;

/// Process of a script while it runs. The number must not be used afterwards, as another process may have it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Running(Arc<Mutex<State>>);

#[derive(Debug, Default)]
enum State {
    #[default]
    Starting,
    /// It must be killed as soon as it has a process.
    Doomed,
    Runs(Pid),
    Ended,
}

impl Running {
    /// Sends SIGKILL to the script.
    pub(crate) fn kill(&self) {
        let mut state = self.0.lock();
        match *state {
            State::Starting => *state = State::Doomed,
            // It may have ended a moment ago.
            State::Runs(pid) => {
                let _ = kill_process(pid, Signal::KILL);
            }
            State::Doomed | State::Ended => {}
        }
    }

    fn begin(&self, pid: Pid) {
        let mut state = self.0.lock();
        if matches!(*state, State::Doomed) {
            let _ = kill_process(pid, Signal::KILL);
        }
        *state = State::Runs(pid);
    }

    fn end(&self) {
        *self.0.lock() = State::Ended;
    }
}

/// Runs a script to its end. `started` receives the number of its process.
pub(crate) fn run(
    path: &str,
    arguments: &[String],
    running: &Running,
    started: impl FnOnce(u32),
) -> ScriptEnd {
    let ((mut child, _awaited), mut errors) = match start(path, arguments) {
        Ok(script) => script,
        Err(error) => {
            let why = match error.raw_os_error() {
                Some(libc::ENOEXEC) => "the file has no #! line".to_owned(),
                _ => error.to_string(),
            };
            return ScriptEnd::NotStarted { why };
        }
    };
    started(child.id());
    let pid = Pid::from_child(&child);
    running.begin(pid);
    // The process keeps its number until `wait`, so that `kill` never hits another one.
    let options = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
    while matches!(waitid(WaitId::Pid(pid), options), Err(Errno::INTR)) {}
    running.end();
    let status = child.wait();
    let last_line = last_line(path, &mut errors);
    match status {
        Ok(status) => match status.signal() {
            Some(signal) => ScriptEnd::Killed { signal, last_line },
            None => ScriptEnd::Exited {
                code: status.code().unwrap_or(0),
                last_line,
            },
        },
        Err(error) => ScriptEnd::NotStarted {
            why: error.to_string(),
        },
    }
}

fn start(path: &str, arguments: &[String]) -> io::Result<((Child, Awaited), File)> {
    let errors = File::from(memfd_create("script-errors", MemfdFlags::CLOEXEC)?);
    // A name without a slash would be searched in PATH.
    let file = match path.contains('/') {
        true => path.to_owned(),
        false => format!("./{path}"),
    };
    let mut command = Command::new(file);
    command.arg0(path).args(arguments);
    command.stderr(errors.try_clone()?);
    if !logging::is_legacy() {
        command.stdout(errors.try_clone()?);
    }
    keep_files_from_children();
    Ok((orphans::spawn(&mut command)?, errors))
}

/// Closes all files but the first three in programs that this process starts. Its own files have that mark from the beginning,
/// but not those that it has inherited itself. Linux before 5.11 can't mark them; then scripts inherit them, too.
fn keep_files_from_children() {
    // SAFETY: the call only sets the flag FD_CLOEXEC, which has no effect on this process.
    unsafe {
        libc::syscall(
            libc::SYS_close_range,
            3,
            libc::c_uint::MAX,
            libc::CLOSE_RANGE_CLOEXEC,
        );
    }
}

/// Copies the end of the script's standard error to that of this process or to the log, and returns its last line.
fn last_line(path: &str, errors: &mut File) -> String {
    let mut text = Vec::new();
    let size = errors.metadata().map_or(0, |data| data.len());
    let read = errors
        .seek(SeekFrom::Start(size.saturating_sub(KEPT_ERRORS)))
        .and_then(|_| errors.take(KEPT_ERRORS).read_to_end(&mut text));
    if read.is_err() {
        return String::new();
    }
    if logging::is_legacy() {
        // If the terminal is gone, the text can't be shown anywhere.
        let _ = io::stderr().write_all(&text);
    } else if !text.is_empty() {
        let output = String::from_utf8_lossy(text.trim_ascii_end());
        tracing::info!(file = path, "Output of the script {path}: {output}");
    }
    let text = String::from_utf8_lossy(&text);
    let line = text.trim_end().lines().next_back().unwrap_or_default();
    line.chars()
        .filter(|letter| !letter.is_control())
        .take(LONGEST_LINE)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;
    use std::path::PathBuf;

    struct Script(PathBuf);

    impl Script {
        fn new(name: &str, text: &str) -> Script {
            let file = format!("darter-script-{name}-{}", std::process::id());
            let path = std::env::temp_dir().join(file);
            std::fs::write(&path, text).expect("the file can be written");
            let mode = std::fs::Permissions::from_mode(0o700);
            std::fs::set_permissions(&path, mode).expect("the test owns the file");
            Script(path)
        }

        fn run(&self, arguments: &[&str], running: &Running) -> ScriptEnd {
            let arguments: Vec<String> = arguments.iter().map(ToString::to_string).collect();
            let path = self.0.to_str().expect("UTF-8");
            run(path, &arguments, running, |_| ())
        }
    }

    impl Drop for Script {
        fn drop(&mut self) {
            let _ = std::fs::remove_file(&self.0);
        }
    }

    #[test]
    fn the_end_of_a_script_is_reported_with_its_last_line() {
        let script = Script::new(
            "code",
            "#!/bin/sh\necho first >&2\necho \"last $2\" >&2\nexit $1\n",
        );
        let end = script.run(&["3", "line"], &Running::default());
        let last_line = "last line".to_owned();
        assert_eq!(end, ScriptEnd::Exited { code: 3, last_line });
        let end = run("/no/such/script", &[], &Running::default(), |_| ());
        assert!(matches!(end, ScriptEnd::NotStarted { .. }), "{end:?}");
    }

    #[test]
    fn a_file_without_an_interpreter_is_explained() {
        let end = Script::new("plain", "exit 0\n").run(&[], &Running::default());
        let why = "the file has no #! line".to_owned();
        assert_eq!(end, ScriptEnd::NotStarted { why });
    }

    /// The shell itself opens the script, and for a moment the folder.
    #[test]
    fn a_script_inherits_three_files() {
        let open = File::open("/dev/null").expect("it exists");
        // Without the flag that closes it, as if this process had inherited it.
        rustix::io::fcntl_setfd(&open, rustix::io::FdFlags::empty()).expect("it is open");
        let script = Script::new(
            "files",
            "#!/bin/sh\nfor f in /proc/$$/fd/*; do n=${f##*/}\n\
            [ $n -le 2 ] || [ ! -e $f ] || [ \"$(readlink $f)\" = \"$0\" ] || exit $n; done\n",
        );
        let end = script.run(&[], &Running::default());
        assert!(
            matches!(end, ScriptEnd::Exited { code: 0, .. }),
            "{end:?} is the number of another file"
        );
    }

    #[test]
    fn a_script_is_killed_even_before_it_has_started() {
        let script = Script::new("endless", "#!/bin/sh\nexec sleep 60\n");
        let running = Running::default();
        running.kill();
        let end = script.run(&[], &running);
        assert!(matches!(end, ScriptEnd::Killed { signal: 9, .. }));
    }
}
