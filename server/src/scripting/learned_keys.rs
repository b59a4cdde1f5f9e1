//! Learns which arguments of a script are keys although the caller did not declare them as such. A script that accesses
//! undeclared keys has to run under all locks. That run records which arguments it used as keys, and later runs lock just
//! these, so other commands can run meanwhile.
//!
//! ```text
//!   EVALSHA .. 1 queue job:7 worker:3        calls  LPUSH queue job:7   SET job:7 ..   INCR worker:3
//!              │ ├───┘ └─3──┘ └──4───┘               arguments 3, 4 and 5 are keys
//! ```
//!
//! This is only a prediction: a script that accesses other keys is rolled back and runs again under all locks.

use engine::command::args::{Args, OwnedArgs};
use engine::command::execute::key_positions;
use engine::command::spec::Command;
use engine::key::slot::Slot;
use engine::order::exclusive::meets_keys_alone;
use engine::order::script::Needs;
use engine::ordered::OrderedSet;
use std::sync::Arc;

/// Index of the first argument after the command's name, the script and the number of keys.
const FIRST: usize = 3;
/// Scripts with more arguments are not examined.
const MAX_ARGS: usize = 64;
/// Number of runs that used further arguments as keys after which a script always runs under all locks.
const MAX_RUNS: u8 = 8;

/// Record of the keys of one run.
#[derive(Debug)]
pub struct KeyRecorder {
    words: OwnedArgs,
    found: OrderedSet<usize>,
    /// True if the script accessed a key that is not one of its arguments.
    is_beyond: bool,
    /// True if it accessed a key in another slot than that of its first argument.
    leaves_slot: bool,
}

impl KeyRecorder {
    /// Starts a record for a script with these arguments (keys and others).
    pub fn of(words: &OwnedArgs) -> Self {
        KeyRecorder {
            words: words.clone(),
            found: OrderedSet::new(),
            is_beyond: words.as_args().len() > MAX_ARGS,
            leaves_slot: false,
        }
    }

    /// True if no single shard has the script's keys, and its arguments don't name them.
    pub fn needs_all_locks(&self) -> bool {
        self.is_beyond && self.leaves_slot
    }

    /// Records that the script needs all locks, whatever its keys are.
    pub fn require_all_locks(&mut self) {
        self.is_beyond = true;
        self.leaves_slot = true;
    }

    /// Records the keys of a command that the script calls.
    pub fn note(&mut self, row: &Command, args: &Args<'_>) {
        let words = self.words.as_args();
        let positions = key_positions(row.keys, args);
        let is_elsewhere = |at: &usize| Some(Slot::of(args.at(*at))) != words.get(0).map(Slot::of);
        self.leaves_slot = self.leaves_slot || positions.iter().any(is_elsewhere);
        if self.is_beyond {
            return;
        }
        let place = |at: usize| words.iter().position(|word| word == args.at(at));
        let keys = positions.into_iter().map(place);
        match keys.collect::<Option<Vec<usize>>>() {
            Some(keys) if meets_keys_alone(row, args) => self.found.extend(keys),
            _ => self.is_beyond = true,
        }
    }
}

/// Keys learned from a script's runs under all locks.
#[derive(Debug, Default)]
pub struct LearnedKeys {
    words: OrderedSet<usize>,
    runs: u8,
    needs: Option<Arc<[usize]>>,
}

impl LearnedKeys {
    /// Locks that the next run of the script should request.
    pub fn needs(&self) -> Needs {
        match &self.needs {
            Some(words) => Needs::Words(words.clone()),
            None => Needs::Everything,
        }
    }

    /// True while further runs should be recorded.
    pub fn is_open(&self) -> bool {
        self.runs < MAX_RUNS
    }

    /// Adds the record of a finished run.
    pub fn learn(&mut self, seen: KeyRecorder) {
        let known = self.words.len();
        self.words.extend(seen.found);
        if seen.is_beyond {
            self.runs = MAX_RUNS;
        } else if self.runs == 0 || self.words.len() > known {
            self.runs += 1;
        }
        let words = self.words.iter().map(|word| FIRST + word);
        self.needs = self.is_open().then(|| words.collect());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use engine::command::table::table;

    fn seen(words: &str, calls: &[&str]) -> KeyRecorder {
        crate::commands::register(&data_commands::rows());
        let split = |line: &str| -> OwnedArgs { line.split(' ').map(str::as_bytes).collect() };
        let mut seen = KeyRecorder::of(&split(words));
        for call in calls {
            let call = split(call);
            let command = table().resolve(&call.as_args()).expect("a command");
            seen.note(table().row(command), &call.as_args());
        }
        seen
    }

    fn words(known: &LearnedKeys) -> Option<Vec<usize>> {
        match known.needs() {
            Needs::Words(words) => Some(words.to_vec()),
            _ => None,
        }
    }

    #[test]
    fn arguments_used_as_keys_are_learned() {
        let mut known = LearnedKeys::default();
        assert_eq!(known.needs(), Needs::Everything);
        known.learn(seen("queue 7 job:7", &["lpush queue 7", "get job:7"]));
        assert_eq!(words(&known), Some(vec![3, 5]));
        known.learn(seen("queue 7 job:7", &["get 7"]));
        assert_eq!(words(&known), Some(vec![3, 4, 5]));
    }

    #[test]
    fn scripts_with_computed_keys_get_all_locks() {
        for call in ["get job:8", "dbsize", "sort queue by *"] {
            let mut known = LearnedKeys::default();
            known.learn(seen("queue 7 job:7", &["lpush queue 7", call]));
            assert_eq!(known.needs(), Needs::Everything, "{call}");
            assert!(!known.is_open());
        }
    }

    #[test]
    fn a_script_with_new_keys_in_each_run_gets_all_locks() {
        let mut known = LearnedKeys::default();
        for word in 0..MAX_RUNS {
            assert!(known.is_open());
            known.learn(seen(
                "a b c d e f g h",
                &[&format!("get {}", (b'a' + word) as char)],
            ));
        }
        assert_eq!(known.needs(), Needs::Everything);
    }
}
