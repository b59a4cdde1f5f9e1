//! Runs several kinds of clients on one server at the same time.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use super::{Client, Reply, Server};
use crate::seeds;

/// A number from the environment variable `name`, or `otherwise`.
///
/// # Panics
/// If the variable contains something else.
pub fn number(name: &str, otherwise: u64) -> u64 {
    seeds::number(name).unwrap_or(otherwise)
}

/// Counter of rounds.
#[derive(Default)]
pub struct Count(AtomicU64);

impl Count {
    /// Adds one, and returns the new value.
    pub fn add(&self) -> u64 {
        self.0.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Current value.
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// Sets the flag that ends the threads of a scope if its own thread panics. The scope would otherwise wait for ever, and the
/// test would report nothing.
pub struct SetOnPanic<'a>(pub &'a AtomicBool);

impl Drop for SetOnPanic<'_> {
    fn drop(&mut self) {
        self.0.fetch_or(std::thread::panicking(), Ordering::Relaxed);
    }
}

/// Kind of client: the number of clients, and a function for a round of a client with a given number.
pub type Kind<'a> = (usize, &'a (dyn Fn(&mut Client, u64) + Sync));

/// Starts a server with `REAL_SHARDS` shards (default 4), runs the commands `prepare`, then all clients at the same time for
/// `REAL_SECONDS` seconds (default 1), and for half as long while they and the keys move between the cores. Returns the server.
pub fn at_once(prepare: &[&[&str]], kinds: &[Kind<'_>]) -> Server {
    let shards = number("REAL_SHARDS", 4) as u16;
    let mut server = Server::spread(shards);
    let address = server.address();
    let mut client = connect(address);
    for words in prepare {
        let replies = flush(client.queue_words(words));
        assert!(!matches!(replies[0], Reply::Error(_)), "{words:?}");
    }
    let length = Duration::from_secs(number("REAL_SECONDS", 1));
    let end = Instant::now() + length + length / 2;
    std::thread::scope(|scope| {
        scope.spawn(|| {
            std::thread::sleep(length);
            move_clients(&mut client, shards, || Instant::now() < end);
        });
        for (count, round) in kinds {
            for client in 0..*count as u64 {
                scope.spawn(move || {
                    let mut connection = connect(address);
                    while Instant::now() < end {
                        round(&mut connection, client);
                    }
                });
            }
        }
    });
    assert!(server.is_alive(), "the server ended");
    server
}

/// Changes the number of cores that serve clients and hold keys all the time, while `goes_on` returns true.
///
/// # Panics
/// If the server refuses that.
pub fn move_clients(client: &mut Client, shards: u16, mut goes_on: impl FnMut() -> bool) {
    for serving in (1..=shards).cycle().take_while(|_| goes_on()) {
        assert!(ask(client, &format!("CONFIG SET serving-cores {serving}")).is_ok());
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// Connects a client to the server at `address`.
pub fn connect(address: SocketAddr) -> Client {
    Client::connect(address).expect("the server accepts connections")
}

/// Reply to a command, which is split into words at blanks.
pub fn ask(client: &mut Client, command: &str) -> Reply {
    client.ask(command).expect("the server answers")
}

/// Replies to the queued commands.
pub fn flush(client: &mut Client) -> Vec<Reply> {
    client.flush().expect("the server answers")
}
