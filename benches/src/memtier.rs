//! Runs memtier_benchmark as a child process and parses its output.

use std::process::{Command, Stdio};
use std::time::Duration;

use crate::Failure;
use crate::running::Running;

const PROGRAM: &str = "memtier_benchmark";

/// Its default load: ten GETs for each SET, with values of 32 bytes.
pub struct Memtier<'a> {
    /// The server.
    pub server: &'a Running,
    /// Number of requests in progress per connection.
    pub pipeline: usize,
    /// Number of threads.
    pub threads: usize,
    /// Number of connections of all threads.
    pub connections: usize,
    /// Number of different keys.
    pub keys: u64,
}

impl Memtier<'_> {
    /// Name and version of the program.
    ///
    /// # Errors
    /// It is not installed.
    pub fn installed() -> Result<String, Failure> {
        let output = Command::new(PROGRAM).arg("--version").output();
        let text = String::from_utf8(output.map_err(|why| format!("{PROGRAM}: {why}"))?.stdout)?;
        let words: Vec<&str> = text.split_whitespace().take(2).collect();
        Ok(words.join(" "))
    }

    /// Sets all keys, so that each GET finds a value.
    ///
    /// # Errors
    /// The program fails.
    pub fn fill(&self) -> Result<(), Failure> {
        self.rate("--threads=1 --clients=1 --pipeline=100 --ratio=1:0 --key-pattern=S:S --requests=allkeys").map(drop)
    }

    /// Sends requests for `length`, rounded up to whole seconds. Returns their number, and their number per second.
    ///
    /// # Errors
    /// The program or the server fails.
    pub fn run(&self, length: Duration) -> Result<(f64, f64), Failure> {
        let mut client = self.server.connect()?;
        let mut commands = || {
            client
                .info("stats", "total_commands_processed")
                .ok_or("INFO counts no commands")
        };
        let before = commands()?;
        let rate = self.rate(&format!(
            "--threads={} --clients={} --pipeline={} --distinct-client-seed --test-time={}",
            self.threads,
            self.connections.div_ceil(self.threads),
            self.pipeline,
            length.as_secs_f64().ceil().max(1.0),
        ))?;
        Ok(((commands()? - before) as f64, rate))
    }

    fn rate(&self, options: &str) -> Result<f64, Failure> {
        let (host, port) = (self.server.address.ip(), self.server.address.port());
        let options = format!(
            "--server={host} --port={port} --hide-histogram --key-minimum=1 --key-maximum={} {options}",
            self.keys
        );
        let output = Command::new(PROGRAM)
            .args(options.split(' '))
            .stdin(Stdio::null())
            .output()?;
        let errors = String::from_utf8_lossy(&output.stderr);
        // The program reports error replies, but counts them as requests.
        let has_worked = output.status.success() && !errors.contains("error response");
        let rate = parse(&String::from_utf8_lossy(&output.stdout)).filter(|_| has_worked);
        rate.ok_or_else(|| format!("{PROGRAM} failed: {errors:.1000}").into())
    }
}

/// Requests per second in the program's table.
fn parse(text: &str) -> Option<f64> {
    let totals = text.lines().find_map(|line| line.strip_prefix("Totals"))?;
    totals.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn the_rate_is_that_of_all_commands() {
        let table =
            "Type   Ops/sec  Hits/sec\nSets     10.00       ---\nGets    100.50    100.50\n";
        assert_eq!(parse(table), None);
        assert_eq!(
            parse(&format!("{table}Totals  110.50    100.50\n")),
            Some(110.5)
        );
    }
}
