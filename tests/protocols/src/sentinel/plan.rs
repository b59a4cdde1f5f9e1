//! Disturbances of a run. They are drawn before it begins, so a failing run can be repeated with fewer of them.

use std::fmt;

use data::random::Random;

use super::around::Naming;
use super::ours::DiskState;
use super::server::{Data, Mood};
use super::settings::Settings;
use crate::seeds::one_of;

/// Longest pause between two disturbances in milliseconds.
const PAUSE: u64 = 8000;

/// Time for finding replicas in milliseconds.
const DISCOVERY: i64 = 10_000;

/// Time for loading and connecting all servers in milliseconds.
const CONNECTION: i64 = 8000;

/// A server, chosen when the disturbance begins.
#[derive(Clone, Copy, Debug)]
pub(super) enum Who {
    /// The primary of a group.
    Primary(usize),
    Server(usize),
}

/// What a Sentinel's file contains when it starts again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FileChange {
    None,
    /// The identifier was removed.
    NoId,
    /// The file is a copy of another Sentinel's.
    CopyOf(usize),
}

/// Kind of disturbance.
#[derive(Clone, Copy, Debug)]
pub(super) enum Trouble {
    /// A server ends, and starts again with this data, possibly at another address.
    CrashServer {
        who: Who,
        loses_host: bool,
        data: Data,
        moves: bool,
    },
    PauseServer(Who),
    ChangeMood(Who, Mood),
    ChangePriority(Who, u32),
    /// A Sentinel ends, at once or during its next write, and starts again.
    CrashSentinel {
        sentinel: usize,
        during_save: bool,
        file: FileChange,
        moves: bool,
    },
    PauseSentinel(usize),
    ChangeDisk(usize, DiskState),
    /// The wall clock of a Sentinel jumps by this number of milliseconds.
    ChangeClock(usize, i64),
    /// The connections between two processes break.
    Cut {
        one: usize,
        other: usize,
        is_noticed: bool,
    },
    /// Processes of which the bits are set are separated from the others.
    Partition(u32),
    LoseOneWay {
        from: usize,
        to: usize,
    },
    Slow(usize, i64),
    ChangeNames(Naming),
    SlowNames,
    /// SENTINEL FAILOVER, sent to one Sentinel or to two at once.
    Switch {
        sentinel: usize,
        other: Option<usize>,
        group: usize,
    },
    /// SENTINEL RESET.
    Reset {
        sentinel: usize,
        group: usize,
    },
}

/// A disturbance with its time.
#[derive(Clone, Copy, Debug)]
pub(super) struct Disturbance {
    pub(super) begins: i64,
    pub(super) ends: i64,
    pub(super) trouble: Trouble,
}

impl fmt::Display for Disturbance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = |millis: i64| millis as f64 / 1000.0;
        let (begins, ends) = (seconds(self.begins), seconds(self.ends));
        write!(f, "{begins:.3} s to {ends:.3} s: {:?}", self.trouble)
    }
}

fn draw_who(settings: &Settings, dice: &mut Random) -> Who {
    let group = dice.below(settings.groups as u64) as usize;
    if dice.below(3) > 0 {
        return Who::Primary(group);
    }
    let number = dice.below(settings.servers as u64) as usize;
    Who::Server(settings.server(group, number))
}

fn draw_server_trouble(settings: &Settings, dice: &mut Random) -> Trouble {
    let who = draw_who(settings, dice);
    let moods = [
        Mood::Busy,
        Mood::Misconfigured,
        Mood::RefusesStaleData,
        Mood::LockedOut,
        Mood::CutInfo,
    ];
    match dice.below(12) {
        0..7 => {
            let data = [
                Data::Same,
                Data::Same,
                Data::Older,
                Data::Empty,
                Data::Foreign,
            ];
            Trouble::CrashServer {
                who,
                loses_host: dice.below(3) == 0,
                data: one_of(dice, &data),
                moves: dice.below(5) == 0,
            }
        }
        7..9 => Trouble::PauseServer(who),
        9 => Trouble::ChangePriority(who, one_of(dice, &[0, 0, 50, 200])),
        _ => Trouble::ChangeMood(who, one_of(dice, &moods)),
    }
}

fn draw_sentinel_trouble(settings: &Settings, dice: &mut Random) -> Trouble {
    let count = settings.sentinels.len() as u64;
    let sentinel = settings.first_sentinel() + dice.below(count) as usize;
    let other = settings.first_sentinel() + dice.below(count) as usize;
    let group = dice.below(settings.groups as u64) as usize;
    match dice.below(12) {
        0..5 => {
            let file = [FileChange::NoId, FileChange::CopyOf(other)];
            let is_changed = dice.below(12) == 0;
            Trouble::CrashSentinel {
                sentinel,
                during_save: dice.below(2) == 0,
                file: match is_changed {
                    true => one_of(dice, &file),
                    false => FileChange::None,
                },
                moves: dice.below(8) == 0,
            }
        }
        5..7 => Trouble::PauseSentinel(sentinel),
        7 => Trouble::ChangeClock(sentinel, one_of(dice, &[-3_600_000, 1500, 60_000])),
        8..10 => Trouble::ChangeDisk(sentinel, one_of(dice, &[DiskState::Full, DiskState::Slow])),
        10 if dice.below(3) == 0 => Trouble::Reset { sentinel, group },
        _ => {
            let other = Some(other).filter(|other| *other != sentinel);
            Trouble::Switch {
                sentinel,
                other: other.filter(|_| dice.below(3) == 0),
                group,
            }
        }
    }
}

fn draw_network_trouble(settings: &Settings, dice: &mut Random) -> Trouble {
    let count = settings.processes() as u64;
    let one = dice.below(count) as usize;
    let other = (one + 1 + dice.below(count - 1) as usize) % count as usize;
    match dice.below(9) {
        0..2 => Trouble::Cut {
            one,
            other,
            is_noticed: dice.below(3) > 0,
        },
        2..6 => Trouble::Partition(dice.next_u64() as u32 & ((1 << count) - 1)),
        6 => Trouble::LoseOneWay {
            from: one,
            to: other,
        },
        7 if settings.has_names => match dice.below(3) {
            0 => Trouble::ChangeNames(Naming::Fails),
            1 => Trouble::ChangeNames(Naming::Old),
            _ => Trouble::SlowNames,
        },
        _ => Trouble::Slow(one, one_of(dice, &[100, 600, 2500])),
    }
}

/// Draws the disturbances of a run.
pub(super) fn draw(settings: &Settings, dice: &mut Random) -> Vec<Disturbance> {
    // Sentinels that don't know the replicas find most of them with the second INFO.
    let discovery = if settings.knows_all { 0 } else { DISCOVERY };
    // A planned switch loses nothing only if the replicas are connected, and those have to load first.
    let connection = if settings.is_peaceful { CONNECTION } else { 0 };
    let mut begins = 1500 + discovery + connection + dice.below(4000) as i64;
    let count = 1 + dice.below(6);
    let mut plan = Vec::with_capacity(count as usize);
    for _ in 0..count {
        let trouble = match dice.below(10) {
            _ if settings.is_peaceful => {
                let sentinels = settings.sentinels.len() as u64;
                let sentinel = settings.first_sentinel() + dice.below(sentinels) as usize;
                let group = dice.below(settings.groups as u64) as usize;
                Trouble::Switch {
                    sentinel,
                    other: None,
                    group,
                }
            }
            0..4 => draw_server_trouble(settings, dice),
            4..7 => draw_sentinel_trouble(settings, dice),
            _ => draw_network_trouble(settings, dice),
        };
        let lasts = match trouble {
            Trouble::Switch { .. } | Trouble::Reset { .. } | Trouble::Cut { .. } => 1,
            _ => one_of(dice, &[300, 2000, 8000, 20_000]),
        };
        plan.push(Disturbance {
            begins,
            ends: begins + 1 + dice.below(lasts) as i64,
            trouble,
        });
        // Half of the disturbances follow the last one closely.
        let pause = if dice.below(2) == 0 { PAUSE } else { 300 };
        begins += dice.below(pause) as i64;
    }
    plan
}
