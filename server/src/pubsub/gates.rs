//! Gate for subscribed clients that speak RESP2.

use crate::sessions::Connection;
use crate::sessions::gates::{Candidate, Gate, Stop, When};
use engine::command::error::CommandError;
use engine::command::table::table;
use engine::command::traits::Traits;

/// Allows a subscribed RESP2 client only a few commands, as it can't tell replies from messages.
pub(crate) const SUBSCRIBER: Gate = Gate {
    when: When::Client(Connection::only_listens),
    check,
};

fn check(candidate: &mut Candidate<'_>) -> Result<(), Stop> {
    if candidate.row().has(Traits::WHILE_SUBSCRIBED) {
        return Ok(());
    }
    Err(Stop::Error(CommandError::with(format!(
        "ERR Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context",
        table().full_name(candidate.command)
    ))))
}
