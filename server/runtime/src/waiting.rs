//! Receivers of answers from other cores.

use engine::order::Exclusive;
use engine::order::block::Client;

use crate::net::ConnId;

/// Receiver of a reply that is made of other cores' answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Waiting {
    /// A client's command, identified by its slot in the pipeline.
    Client(Client),
    /// A command of EXEC, identified by its index.
    Piece(ConnId, usize),
    /// A script that holds all locks.
    Script(Exclusive),
    /// No receiver: only the effect of the work matters.
    NoReply,
}
