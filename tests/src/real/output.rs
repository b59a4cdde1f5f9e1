//! Keeps the end of a server's log, so that a test that fails only now and then explains itself.

use std::collections::VecDeque;
use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::process::Command;
use std::sync::{Arc, Mutex};

/// Number of lines that are kept.
const LINES: usize = 30;

/// The last lines of all processes that one command has started.
pub(super) struct Output(Arc<Mutex<VecDeque<Vec<u8>>>>);

impl Output {
    /// Redirects the output of `command`. A pipe is used, as some tests limit the size of a server's files.
    pub(super) fn of(command: &mut Command) -> Self {
        let (reader, writer) = std::io::pipe().expect("there are file descriptors");
        command.stdout(writer.try_clone().expect("there are file descriptors"));
        command.stderr(writer);
        let kept = Arc::new(Mutex::new(VecDeque::new()));
        let output = Output(kept.clone());
        std::thread::spawn(move || {
            for line in BufReader::new(reader).split(b'\n').map_while(Result::ok) {
                let mut kept = kept.lock().expect("no thread panicked");
                if kept.len() == LINES {
                    kept.pop_front();
                }
                kept.push_back(line);
            }
        });
        output
    }

    #[allow(
        clippy::print_stdout,
        reason = "the test harness shows this after a failure"
    )]
    pub(super) fn print_end(&self, server: SocketAddr) {
        println!("The log of {server} ends with:");
        for line in self.0.lock().expect("no thread panicked").iter() {
            println!("    {}", String::from_utf8_lossy(line));
        }
    }
}
