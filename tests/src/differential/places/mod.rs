//! Runs each row of the command table at a place between commands that observe it, in a transaction and in a script,
//! and compares the replies with those of Redis 8.8.
//!
//! `generated` makes the cases of the repertoire's commands. `written` runs those of
//! `tests/data/command_places.txt`, which also has the reasons for rows without a case.

mod file;
mod generated;
mod written;

use std::collections::BTreeSet;
use std::path::Path;

use engine::command::args::OwnedArgs;
use engine::command::table::{CommandId, table};

use super::call::Call;
use super::promise::Promise;

/// Calls the commands in ARGV, each of which follows its number of words, and returns their replies.
const SCRIPT: &str = "local replies, at = {}, 1 while ARGV[at] do local last = at + ARGV[at] \
    replies[#replies + 1] = redis.pcall(unpack(ARGV, at + 1, last)) at = last + 1 end return replies";

/// The context in which the tested command runs, with the commands that observe its effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Frame {
    Transaction,
    Script,
}

#[derive(Default)]
struct Findings {
    /// Full names of the rows that have had a case.
    covered: BTreeSet<String>,
    faults: Vec<String>,
    /// Number of scripts so far.
    scripts: usize,
}

impl Findings {
    fn cover(&mut self, call: &Call) {
        self.covered.insert(name_of(call));
    }

    /// The requests that run `calls` in a frame. The reply to the last one has an element for each call.
    fn frame(&mut self, frame: Frame, calls: &[Call], declared: &[Vec<u8>]) -> Vec<Call> {
        let keys = calls.iter().fold(0, |keys, call| keys | call.keys);
        if frame == Frame::Transaction {
            let exec = Call {
                keys,
                promise: Promise::Each,
                ..Call::plain("EXEC")
            };
            return [&[Call::plain("MULTI")], calls, &[exec]].concat();
        }
        // Darter remembers which scripts need all locks. A new text takes the whole way, with an undone run.
        self.scripts += 1;
        let text = format!("{SCRIPT} -- {}", self.scripts);
        let mut words = vec![
            b"EVAL".to_vec(),
            text.into(),
            declared.len().to_string().into(),
        ];
        words.extend_from_slice(declared);
        for call in calls {
            words.push(call.words.len().to_string().into());
            words.extend_from_slice(&call.words);
        }
        vec![Call {
            words,
            keys,
            promise: Promise::Called(calls.to_vec()),
        }]
    }
}

fn name_of(call: &Call) -> String {
    table().full_name(command_of(call)).to_string()
}

fn command_of(call: &Call) -> CommandId {
    let words: OwnedArgs = call.words.iter().map(Vec::as_slice).collect();
    table()
        .find_command(&words.as_args())
        .unwrap_or_else(|| panic!("no row for {call}"))
}

/// Compares a Darter whose `cores` all serve with the Redis 8.8 at `redis`. Returns the differences, and the rows that
/// have neither a case nor a reason.
///
/// # Panics
/// If a server does not start, or the file of cases is malformed.
pub fn compare_places(redis: &Path, cores: u16, seed: u64) -> Vec<String> {
    server::commands::register(&data_commands::rows());
    let file = file::read();
    let mut findings = Findings::default();
    written::compare(redis, cores, &file, &mut findings);
    generated::compare(redis, cores, seed, &mut findings);
    let mut unused: BTreeSet<&String> = file.exempt.iter().collect();
    for id in table().ids().filter(|id| !table().row(*id).is_container()) {
        let name = table().full_name(id).to_string();
        if !findings.covered.contains(&name) && !unused.remove(&name) {
            findings
                .faults
                .push(format!("{name} has neither a case nor a reason"));
        }
    }
    findings
        .faults
        .extend(unused.iter().map(|name| format!("{name} needs no reason")));
    findings.faults
}
