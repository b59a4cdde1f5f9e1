//! A producer of numbered stream entries, and a consumer that waits for the next one. Each tries the plain ports in turn.

use std::convert::Infallible;
use std::io;
use std::time::Duration;

use runtime::thread::sleep;

use super::connection::{Connection, Reply};
use super::{Shared, now};
use crate::simulation::groups::events::Traffic;
use crate::simulation::groups::history::StreamRead;

/// Time between two entries, and between two attempts to connect.
const PAUSE: Duration = Duration::from_millis(300);
/// Longest wait for a connection or a reply.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The consumer also waits on a second stream in the same slot, as a command on several keys takes another path during a slot move.
const READ: &str = "XREAD COUNT 1 BLOCK 5000 STREAMS {b}events {b}other $ $";

pub(crate) fn produce(shared: &Shared) {
    for server in (0..shared.plan.servers.len()).cycle() {
        sleep(PAUSE);
        let Err(_) = produce_on(shared, server);
    }
}

fn produce_on(shared: &Shared, server: usize) -> io::Result<Infallible> {
    let mut connection = Connection::open(shared.plainest_address(server), TIMEOUT)?;
    let mut write = |command: &str| {
        shared.history.borrow_mut().other_writes.push(now());
        match connection.ask(command)? {
            Reply::Error(error) => Err(io::Error::other(error)),
            _ => Ok(()),
        }
    };
    while shared.traffic.get() != Traffic::Busy {
        sleep(PAUSE);
    }
    // An empty stream is a key that wakes no consumer.
    write("XGROUP CREATE {b}other group $ MKSTREAM").ok();
    loop {
        sleep(PAUSE);
        if shared.traffic.get() == Traffic::Busy {
            let sent = now();
            write(&format!(
                "XADD {{b}}events MAXLEN 50 {} field value",
                sent.as_micros()
            ))?;
            shared.history.borrow_mut().stream_entries.push(sent);
        }
    }
}

pub(crate) fn consume(shared: &Shared) {
    for server in (0..shared.plan.servers.len()).rev().cycle() {
        sleep(PAUSE);
        let Err(_) = consume_on(shared, server);
    }
}

fn consume_on(shared: &Shared, server: usize) -> io::Result<Infallible> {
    let mut connection = Connection::open(shared.plainest_address(server), TIMEOUT)?;
    loop {
        let sent = now();
        let reply = connection.ask(READ)?;
        if let Reply::Error(error) = reply {
            return Err(io::Error::other(error));
        }
        let read = StreamRead {
            server,
            times: sent..=now(),
            entry: first_id_in(&reply).map(Duration::from_micros),
        };
        shared.history.borrow_mut().stream_reads.push(read);
    }
}

/// The first part of the ID of the first entry, in a reply to XREAD.
fn first_id_in(reply: &Reply) -> Option<u64> {
    let entries = reply.items().first()?.items().get(1)?;
    let id = entries.items().first()?.items().first()?;
    id.text().split_once('-')?.0.parse().ok()
}
