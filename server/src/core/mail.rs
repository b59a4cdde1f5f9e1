//! Messages between cores.
//!
//! Requests are handled in the order of their timestamps. Answers need no order and are handled on arrival.

use super::ServerCore;
use crate::pubsub::queue::Entry;
use crate::sessions::handover::Handover;
use engine::order::ShardId;
use engine::order::block::Block;
use persistence::log::Shipment;
use std::any::Any;

/// Closure that another core runs without an answer.
pub type Word = Box<dyn FnOnce(&mut ServerCore) + Send>;

/// Closure that another core runs to answer a question. While it has no result, it runs again at the end of each tick.
pub type Task = Box<dyn FnMut(&mut ServerCore) -> Option<TaskResult> + Send>;

/// Result of a [`Task`].
pub type TaskResult = Box<dyn Any + Send>;

/// A message with a position in the global order.
pub enum Request {
    /// Operations on the receiver's shard.
    Block(Box<Block>),
    /// Asks the receiver to report its log position to core 0, which merges the log.
    TellLog,
    /// A client that the receiver serves from now on.
    Handover(Box<Handover>),
    /// Work without an answer.
    Tell {
        /// Position among the requests of this sender.
        submission: u32,
        /// The work.
        word: Word,
    },
    /// Work with an answer, which is sent as [`Answer::Ask`].
    Ask {
        /// Number of the question, assigned by the sender.
        ask: u64,
        /// Position among the requests of this sender.
        submission: u32,
        /// The work.
        task: Task,
    },
}

/// A message that answers a request.
pub enum Answer {
    /// A block of operations with their results.
    Block(Box<Block>),
    /// Log records of the sender's shard, for core 0, which merges the log.
    Log(Box<Shipment>),
    /// Messages for the receiver's subscribers. They carry their own positions.
    Messages(Vec<Entry>),
    /// The result of a task.
    Ask {
        /// Number of the question, as in [`Request::Ask`].
        ask: u64,
        /// The core that answers.
        from: ShardId,
        /// The result.
        result: TaskResult,
    },
}

/// Any message, as the mesh carries it.
pub enum Mail {
    /// A message handled in the global order.
    Request(Request),
    /// A message handled on arrival.
    Answer(Answer),
}
