//! The position of a write in the log: its sort key among the writes of all cores.
//!
//! A write gets the position at which it was requested, not the one at which it ran. A write that waits for a lock
//! keeps the position of its message, and a transaction of several hops has the position of the hop that requested its
//! locks. Locks are granted in the order of these positions, so writes to the same key run in log order, and writes to
//! different keys may be logged in that order. The positions also keep the order in which each client sent its
//! commands, whichever of them had to wait.

use crate::key::placement::ShardId;
use crate::time::Stamp;

/// First lane of messages. Lower lanes are those of the commands that cores run for their own clients.
const MESSAGES: u32 = 1 << 16;

/// Width of a turn: twice a number of 32 bits, and the position behind the last.
const TURN_BITS: u32 = 34;

/// Sort key of a write. Positions are ordered by timestamp. At the same timestamp, commands that cores ran locally
/// at that logical time come before messages that carry it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogPosition {
    stamp: Stamp,
    lane: u32,
    turn: u64,
}

impl LogPosition {
    /// The position of operation number `turn` that `core` ran for its own clients at its logical time `time`.
    pub fn of_local(time: Stamp, core: ShardId, turn: u32) -> LogPosition {
        LogPosition {
            stamp: time,
            lane: u32::from(core.0),
            turn: odd(turn),
        }
    }

    /// The position of a message. `submission` is the number of requests that the sender has submitted since its last
    /// flush; all parts of a transaction share it.
    pub fn of_message(stamp: Stamp, sender: ShardId, submission: u32) -> LogPosition {
        LogPosition {
            stamp,
            lane: MESSAGES | u32::from(sender.0),
            turn: odd(submission),
        }
    }

    /// The position after all commands that cores run for their own clients at `time`, and before all messages with
    /// that timestamp.
    pub fn after_all_local(time: Stamp) -> LogPosition {
        LogPosition {
            stamp: time,
            lane: MESSAGES,
            turn: 0,
        }
    }

    /// The position `count` operations after this one, in the same lane.
    #[inline]
    pub fn after(self, count: u32) -> LogPosition {
        LogPosition {
            turn: self.turn + 2 * u64::from(count),
            ..self
        }
    }

    /// The position directly before this one, after all others that are before it.
    pub fn before(self) -> LogPosition {
        LogPosition {
            turn: self.turn & !1,
            ..self
        }
    }

    /// The position directly after this one, before all others that are after it.
    pub fn behind(self) -> LogPosition {
        LogPosition {
            turn: self.turn + (self.turn & 1),
            ..self
        }
    }

    /// A position after this one and after all others with its timestamp.
    pub fn past(self) -> LogPosition {
        LogPosition::after_all_local(self.stamp.next())
    }

    /// The timestamp.
    pub fn stamp(self) -> Stamp {
        self.stamp
    }

    /// The timestamp, and two nanoseconds for each earlier operation in its lane. So it grows from each command of a client to the next.
    pub fn nanos(self) -> u64 {
        self.stamp.0 + self.turn
    }

    /// The earliest time for which [`LogPosition::after_all_local`] comes after this position.
    pub fn horizon(self) -> Stamp {
        Stamp(self.stamp.0 + u64::from(self.lane >= MESSAGES))
    }

    /// The position as two numbers, for files. The second has at most 56 bits.
    pub fn to_words(self) -> [u64; 2] {
        [self.stamp.0, u64::from(self.lane) << TURN_BITS | self.turn]
    }

    /// The position that [`LogPosition::to_words`] encoded. The top 8 bits of the second number are ignored.
    pub fn from_words([stamp, rest]: [u64; 2]) -> LogPosition {
        LogPosition {
            stamp: Stamp(stamp),
            lane: (rest << 8 >> (8 + TURN_BITS)) as u32,
            turn: rest & ((1 << TURN_BITS) - 1),
        }
    }
}

/// Operations have odd numbers, which leaves a free position before each.
fn odd(turn: u32) -> u64 {
    u64::from(turn) * 2 + 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn local_operations_precede_messages_with_the_same_timestamp() {
        let (time, one, two) = (Stamp(7), ShardId(0), ShardId(1));
        let sorted = [
            LogPosition::of_message(Stamp(6), two, 9),
            LogPosition::of_local(time, one, 0),
            LogPosition::of_local(time, one, 1),
            LogPosition::of_local(time, two, 0),
            LogPosition::after_all_local(time),
            LogPosition::of_message(time, one, 0).before(),
            LogPosition::of_message(time, one, 0),
            LogPosition::of_message(time, one, 1).before(),
            LogPosition::of_message(time, one, 1),
            LogPosition::of_message(time, two, 0),
            LogPosition::of_local(time.next(), one, 0),
        ];
        assert!(sorted.is_sorted());
        assert!(sorted[6] < sorted[7] && sorted[7] < sorted[8] && sorted[1] < sorted[2]);
        assert_eq!(sorted[6].behind(), sorted[7]);
        assert_eq!(sorted[7].behind(), sorted[7]);
    }

    #[test]
    fn a_position_is_below_its_horizon_and_no_earlier_one() {
        let (time, last) = (Stamp(7), ShardId(u16::MAX));
        let local = LogPosition::of_local(time, last, u32::MAX).behind();
        let message = LogPosition::of_message(time, last, u32::MAX).behind();
        for place in [local, message] {
            let horizon = place.horizon();
            assert!(place < LogPosition::after_all_local(horizon));
            assert!(place > LogPosition::after_all_local(Stamp(horizon.0 - 1)));
            assert_eq!(LogPosition::from_words(place.to_words()), place);
        }
    }
}
