//! Connections that are distributed evenly over the cores of Darter.
//!
//! The kernel assigns a connection to a random core. So a client opens more connections than it needs, finds the core of each
//! one in `INFO cores`, and keeps those that fit.

use std::net::TcpStream;

use crate::Failure;
use crate::client::Client;
use crate::running::Running;

/// Number of attempts per connection. With one connection for each of 64 cores, five are expected.
const ATTEMPTS: usize = 30;

/// Opens `count` connections, so that the numbers on any two cores differ by at most one.
///
/// # Errors
/// The server does not accept, does not report its cores, or leaves a core without connections.
pub fn even(server: &Running, count: usize) -> Result<Vec<TcpStream>, Failure> {
    // Unwanted connections stay open to the end, because one that closes would hide a new one in the counts.
    let mut unwanted = vec![server.connect()?];
    let mut before = clients_by_core(&mut unwanted[0])?;
    let cores = before.len();
    let mut missing: Vec<usize> = (0..cores)
        .map(|core| count / cores + usize::from(core < count % cores))
        .collect();
    let mut kept = Vec::new();
    for _ in 0..ATTEMPTS * count.max(cores) {
        let mut client = server.connect()?;
        let after = clients_by_core(&mut client)?;
        let core = after.iter().zip(&before).position(|(new, old)| new > old);
        before = after;
        match core.filter(|core| missing[*core] > 0) {
            Some(core) => {
                missing[core] -= 1;
                kept.push(client.into_stream());
            }
            None => unwanted.push(client),
        }
        if kept.len() == count {
            return Ok(kept);
        }
    }
    Err("some cores of the server get no connections".into())
}

fn clients_by_core(client: &mut Client) -> Result<Vec<u64>, Failure> {
    let counts = parse(&String::from_utf8(client.ask(&[b"INFO", b"cores"])?)?);
    match counts.is_empty() {
        true => Err("INFO has no clients by core".into()),
        false => Ok(counts),
    }
}

fn parse(info: &str) -> Vec<u64> {
    let fields = info.split([':', ',', '\r']);
    let counts = fields.filter_map(|field| field.strip_prefix("clients=")?.parse().ok());
    counts.collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn clients_are_read_by_core() {
        let info =
            "# Cores\r\ncore0:keys=7,clients=2,ticks=9\r\ncore1:keys=1,clients=0,ticks=3\r\n";
        assert_eq!(super::parse(info), [2, 0]);
    }
}
