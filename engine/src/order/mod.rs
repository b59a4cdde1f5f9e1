//! The global order of messages among all cores, as state machines that neither read a clock nor block.
//!
//! A message carries the time at which it was sent, its timestamp. A core takes a logical time and runs the messages
//! with lower timestamps, in the order of their tags. The code that moves the messages has to guarantee one thing: once
//! a core has taken a logical time, no further message with a lower timestamp becomes visible to it. All invariants
//! here depend on that. The server and the simulation drive the same code.

pub mod block;
pub mod borrowing;
mod brief;
mod cold;
mod coordinator;
pub mod core;
mod core_set;
pub mod direct;
pub mod exclusive;
mod frozen_time;
mod growth;
mod hops;
pub mod inbox;
mod link_directory;
mod links;
mod lock_queue;
pub mod lock_table;
mod logged;
pub mod logical_time;
mod lookups;
mod messages;
mod moving_waits;
pub mod participant;
mod paused_script;
pub mod pipeline;
pub mod plan;
mod prefetch;
pub mod prepared;
pub mod reassignment;
mod refusals;
mod requests;
pub mod runs;
mod scattered;
pub mod script;
mod serving;
pub mod single_exec;
pub mod slow;
pub mod stamp;
mod submit;
pub mod tasks;
mod ties;
mod transaction;
mod turns;
mod undo;
mod undo_budget;
mod waiting_runs;
mod waits;
mod walk;
mod watches;
pub mod widening;

pub use crate::effect::log_position::LogPosition;
pub use crate::shard::shard_task::ShardTask;
pub use cold::DeferredRead;
pub use core_set::CoreSet;
pub use exclusive::Exclusive;
pub use inbox::Inbox;
pub use link_directory::{LinkDirectory, Registration};
pub use logical_time::LogicalTime;
pub use moving_waits::{Detaching, MovingWait};
pub use stamp::{ShardId, Stamp, Tag};
pub use transaction::{ExecReply, Outcome};
pub use turns::ShardTurn;
pub use undo::UndoStep;
pub use undo_budget::{Irreversible, UndoBudget};
pub use waits::{REFUSED, UnblockReason};
