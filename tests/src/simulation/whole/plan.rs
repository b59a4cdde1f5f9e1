//! The choices of a seed.

use std::time::Duration;

use config::Settings;
use config::catalogue;
use engine::random::Random;
use runtime::simulation::{Conditions, Defect};

use super::extras::Family;
use crate::seeds::one_of;
use crate::simulation::command::Mix;
use crate::simulation::model::SUBSCRIBERS;
use crate::simulation::server_command::PARAMETER;

/// The values that move to a tier.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tier {
    All,
    /// Those for which `maxmemory` has no room.
    Excess,
}

/// The server, its machine and its clients in one run.
#[derive(Clone, Debug)]
pub(super) struct Plan {
    pub seed: u64,
    pub shards: u16,
    pub layout: Layout,
    pub conditions: Conditions,
    pub mesh_capacity: Option<usize>,
    /// The contenders' share of scripts, transactions and blocking commands.
    pub mix: Mix,
    /// `maxmemory-policy`, if memory becomes full.
    pub eviction: Option<&'static str>,
    /// `appendfsync`, if there is an AOF.
    pub aof: Option<&'static str>,
    pub tier: Option<Tier>,
    pub has_snapshot: bool,
    pub has_tracking: bool,
    pub has_messages: bool,
    pub has_monitor: bool,
    pub has_jobs: bool,
    pub has_large_value: bool,
    /// `search-step`, if there is a search index.
    pub search: Option<u32>,
    /// True if an operator moves, pauses, lists and unblocks clients, and rewrites the AOF.
    pub has_operator: bool,
    /// True if the contenders publish messages.
    pub has_publishers: bool,
    /// Flags of `notify-keyspace-events`, if the contenders' writes cause events.
    pub events: Option<&'static str>,
    /// Number of subscribers to the contenders' messages and events.
    pub subscribers: usize,
    pub family: Option<Family>,
    /// Further parameters with their values.
    pub parameters: Vec<(&'static str, &'static str)>,
}

/// The way in which partitions and clients get their cores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Layout {
    /// All cores are active, and nothing moves.
    Fixed,
    /// By the load, or by this value of `serving-cores`.
    Serving(u16),
    /// This many cores hold the keys, and all others serve.
    Holding(u16),
    /// At random, after this many microseconds.
    Shuffled(u32),
}

fn at_times<T: Copy>(dice: &mut Random, choices: &[T]) -> Option<T> {
    (dice.below(3) == 0).then(|| one_of(dice, choices))
}

fn draw_conditions(dice: &mut Random, shards: u16, defect: Option<Defect>) -> Conditions {
    let busy: &[u64] = one_of(dice, &[&[0][..], &[0], &[0, 0, 30, 100], &[30], &[100]]);
    Conditions {
        costs: None,
        quota: None,
        further_sockets: 0,
        further_processors: one_of(dice, &[0, 1, 63]),
        time_flows: true,
        shares_backlog: false,
        // A slow machine ends more time slices.
        max_reading: Some(Duration::from_nanos(one_of(
            dice,
            &[3, 1_000, 200_000 / u64::from(shards)],
        ))),
        stall_percent: one_of(dice, &[0, 3, 20, 50]),
        max_stall: Duration::from_micros(one_of(dice, &[50, 500, 3000])),
        script_time: Duration::ZERO,
        busy_percent: (0..shards).map(|_| one_of(dice, busy)).collect(),
        cuts_input: dice.below(2) == 0,
        defect,
    }
}

impl Plan {
    pub(super) fn draw(seed: u64, defect: Option<Defect>) -> Plan {
        let dice = &mut Random::new(seed ^ 0x5e17_0000_0000);
        // Runs with few shards are quick, and their cores meet more often.
        let shards = match dice.below(20) {
            0 => 64,
            1 => 17 + dice.below(47) as u16,
            2..6 => 6 + dice.below(11) as u16,
            6 => 1,
            _ => 2 + dice.below(4) as u16,
        };
        let conditions = draw_conditions(dice, shards, defect);
        let eviction = at_times(dice, &["allkeys-lru", "allkeys-lru", "allkeys-random"]);
        let tiers = [Tier::All, Tier::Excess];
        let (has_publishers, has_events) = match dice.below(10) {
            0 | 1 => (true, false),
            2 | 3 => (true, true),
            4 => (false, true),
            _ => (false, false),
        };
        Plan {
            seed,
            shards,
            parameters: Vec::new(),
            conditions,
            mesh_capacity: at_times(dice, &[1, 2, 4]),
            mix: Mix::draw(dice),
            eviction,
            aof: at_times(dice, &["everysec", "everysec", "always"]),
            tier: at_times(dice, &tiers[..1 + usize::from(eviction.is_some())]),
            has_snapshot: dice.below(4) == 0,
            has_tracking: dice.below(3) == 0,
            has_messages: dice.below(6) == 0,
            has_monitor: dice.below(6) == 0,
            layout: match dice.below(6) {
                0 | 1 => Layout::Fixed,
                2 if dice.below(2) == 0 => Layout::Holding(one_of(dice, &[1, 2, 4])),
                2 => Layout::Serving(one_of(dice, &[0, 2, 3, 64])),
                _ => Layout::Shuffled(one_of(dice, &[100, 500, 2000])),
            },
            has_jobs: dice.below(3) == 0,
            has_operator: dice.below(2) == 0,
            has_large_value: dice.below(4) == 0,
            search: at_times(dice, &[2_000, 100_000]),
            has_publishers,
            events: has_events.then(|| one_of(dice, &["Eg$", "Kg$n", "KEg$", "Eg$n"])),
            subscribers: match has_publishers || has_events {
                true => one_of(dice, &[0, 1, 1, 2, 2, 2, SUBSCRIBERS, SUBSCRIBERS]),
                false => 0,
            },
            family: at_times(
                dice,
                &[
                    Family::Views,
                    Family::Views,
                    Family::Parameter,
                    Family::Function,
                    Family::ScriptCache,
                ],
            ),
        }
    }

    /// The value of `notify-keyspace-events`. The test learns of evictions by their events.
    pub(super) fn event_flags(&self) -> String {
        let for_evictions = if self.eviction.is_some() { "Ee" } else { "" };
        format!("{}{for_evictions}", self.events.unwrap_or_default())
    }

    /// True if any client subscribes to anything.
    pub(super) fn has_subscribers(&self) -> bool {
        self.subscribers > 0 || self.has_messages || self.eviction.is_some()
    }

    /// The defaults, and the features of the plan.
    pub(super) fn settings(&self) -> Settings {
        let mut settings = Settings::default();
        // A longer delay of messages would look like a wait for periodic work.
        settings.events.pubsub_gather_ms = 5;
        let mut set = |name: &str, value: &str| {
            let parameter = catalogue::find(name.as_bytes()).expect("the parameter exists");
            let words = Vec::from_iter(value.split(' ').map(str::as_bytes));
            let is_valid = parameter.assign(&mut settings, &words).is_ok();
            assert!(is_valid, "{name} {value}");
        };
        set("notify-keyspace-events", &self.event_flags());
        set(PARAMETER, "0");
        match self.layout {
            Layout::Fixed => {}
            Layout::Serving(cores) => set("serving-cores", &cores.to_string()),
            Layout::Holding(cores) => {
                set("serving-cores", "64");
                set("holding-cores", &cores.to_string())
            }
            Layout::Shuffled(micros) => set("shuffle-cores-us", &micros.to_string()),
        }
        if let Some(policy) = self.eviction {
            set("maxmemory-policy", policy);
        }
        if let Some(policy) = self.aof {
            set("appendonly", "yes");
            set("appendfsync", policy);
        }
        if let Some(step) = self.search {
            set("search-step", &step.to_string());
        }
        if let Some(tier) = self.tier {
            set("tier-dir", ".");
            set("tier-always", if tier == Tier::All { "yes" } else { "no" });
            set("maxmemory", "1gb");
            set("tier-max-size", "1gb");
        }
        for (name, value) in &self.parameters {
            set(name, value);
        }
        settings
    }
}
