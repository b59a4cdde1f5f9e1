//! A publisher of numbered messages, which tries the servers in turn, and a subscriber for each server.

use std::convert::Infallible;
use std::io;
use std::time::Duration;

use runtime::thread::sleep;

use super::connection::{Connection, Reply};
use super::{Shared, now};
use crate::simulation::groups::history::{Message, Subscription};
use crate::simulation::groups::plan::Layout;

/// Time between two messages, and between two attempts to connect.
const PAUSE: Duration = Duration::from_millis(200);
/// The publisher's longest wait for a reply.
const TIMEOUT: Duration = Duration::from_secs(3);
/// A subscriber connects again after this silence.
const MAX_SILENCE: Duration = Duration::from_secs(20);
/// In a cluster, the channel has the slot of the first queue.
const CHANNEL: &str = "{b}news";

/// The letter before PUBLISH and SUBSCRIBE. A cluster's sharded messages follow their slot.
fn prefix(shared: &Shared) -> &'static str {
    if shared.plan.layout == Layout::Cluster {
        "S"
    } else {
        ""
    }
}

pub(crate) fn publish(shared: &Shared) {
    let mut number = 0;
    for (connection, server) in (0..shared.plan.servers.len()).cycle().enumerate() {
        sleep(PAUSE);
        let Ok(mut link) = Connection::open(shared.plainest_address(server), TIMEOUT) else {
            continue;
        };
        loop {
            number += 1;
            let command = format!("{}PUBLISH {CHANNEL} {connection}-{number}", prefix(shared));
            let Ok(Reply::Number(_)) = link.ask(&command) else {
                break;
            };
            sleep(PAUSE);
        }
    }
}

pub(crate) fn subscribe(shared: &Shared, server: usize) -> ! {
    loop {
        sleep(PAUSE);
        let Err(_) = listen(shared, server);
    }
}

fn listen(shared: &Shared, server: usize) -> io::Result<Infallible> {
    let mut connection = Connection::open(shared.plainest_address(server), MAX_SILENCE)?;
    let reply = connection.ask(&format!("{}SUBSCRIBE {CHANNEL}", prefix(shared)))?;
    if reply.items().is_empty() {
        return Err(io::ErrorKind::ConnectionRefused.into());
    }
    let subscription = Subscription {
        server,
        messages: Vec::new(),
    };
    let index = shared.history.borrow().subscriptions.len();
    shared.history.borrow_mut().subscriptions.push(subscription);
    loop {
        // Anything else is an error, or the end of the subscription because its slot has moved.
        let message = message_in(&connection.reply()?).ok_or(io::ErrorKind::ConnectionAborted)?;
        let subscription = &mut shared.history.borrow_mut().subscriptions[index];
        subscription.messages.push((now(), message));
    }
}

fn message_in(reply: &Reply) -> Option<Message> {
    let (connection, number) = reply.items().get(2)?.text().split_once('-')?;
    Some(Message {
        connection: connection.parse().ok()?,
        number: number.parse().ok()?,
    })
}
