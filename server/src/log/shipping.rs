//! Sends the writes that each core's shard has recorded to core 0. Core 0 merges them and passes them to the writer thread.
//!
//! Invariants:
//! - With `appendfsync always` or `replicas-before-reply`, the writes of a tick are reported to `Progress` before the tick's
//!   messages and replies are sent. So each write that a client knows of is counted there.
//! - Core 0 asks idle cores for their log position only while something waits for it: received writes, a mark, or a client.

mod on_core;

use engine::order::{LogPosition, ShardId};
use engine::time::SteadyMillis;
use persistence::log::Keeper;

/// One core's part in merging the log.
#[derive(Default)]
pub struct Shipping {
    /// Merges the log. Only core 0 has it.
    desk: Option<Desk>,
    /// True if core 0 has asked for this core's log position.
    is_asked: bool,
    /// Time of the last shipment to core 0.
    told_at: SteadyMillis,
}

/// State of core 0, which merges the log.
struct Desk {
    keeper: Keeper,
    /// By core: the last request for its log position.
    questions: Vec<Question>,
    asked_at: SteadyMillis,
    /// Position below which the writer thread has received all writes.
    told_below: LogPosition,
    /// Position up to which clients in WAITAOF need the writer thread to receive all writes.
    wanted_below: LogPosition,
}

/// Request to a core to send all writes up to a log position.
#[derive(Clone, Copy, Default)]
struct Question {
    upto: LogPosition,
    is_open: bool,
}

impl Shipping {
    /// Creates the state of core `me` in a server with `cores` cores.
    pub fn new(me: ShardId, cores: u16) -> Self {
        let desk = || Desk {
            keeper: Keeper::new(cores),
            questions: vec![Question::default(); usize::from(cores)],
            asked_at: SteadyMillis(0),
            told_below: LogPosition::default(),
            wanted_below: LogPosition::default(),
        };
        Shipping {
            desk: (me == ShardId(0)).then(desk),
            ..Shipping::default()
        }
    }
}

impl Desk {
    /// Returns the cores that must be asked for their writes up to position `upto`. A core that has answered but is not that
    /// far yet is asked again only if `is_time`, once a millisecond: otherwise a long operation there would keep both cores
    /// busy with requests.
    fn ask(&mut self, upto: LogPosition, is_time: bool) -> Vec<ShardId> {
        let Desk {
            keeper, questions, ..
        } = self;
        let behind = keeper.behind(upto).filter(|core| *core != ShardId(0));
        let mut asked = Vec::new();
        for core in behind {
            let question = &mut questions[core.index()];
            if !question.is_open && (is_time || question.upto < upto) {
                *question = Question {
                    upto,
                    is_open: true,
                };
                asked.push(core);
            }
        }
        asked
    }
}
