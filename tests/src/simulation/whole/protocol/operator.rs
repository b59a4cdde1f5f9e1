//! Operators that send the same administrative commands at the same moment. Each of them gets a reply.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::LazyLock;

use engine::command::flags::Flags;
use engine::command::table::table;
use runtime::simulation::wait_for;

use super::super::scene::Scene;
use super::Tally;
use crate::sample_calls::{repeatable_commands, sample_call};
use crate::seeds::one_of;

/// Commands whose sample would end the work of other clients, or the server.
const DISRUPTIVE: [&str; 5] = [
    "debug",
    "client|kill",
    "client|unpause",
    "client|unblock",
    "replconf",
];
/// Commands that need the one snapshot that may run at a time.
const SNAPSHOTS: [&str; 5] = ["BGSAVE", "BGSAVE SCHEDULE", "SAVE", "SAVE", "BGREWRITEAOF"];

static ADMINISTRATIVE: LazyLock<Vec<String>> = LazyLock::new(|| {
    let is_wanted = |id: &_| {
        let name = table().full_name(*id).to_string();
        table().row(*id).flags.contains(Flags::ADMIN)
            && !DISRUPTIVE.iter().any(|other| name.starts_with(other))
    };
    let commands = repeatable_commands().filter(is_wanted);
    commands
        .map(|id| sample_call(id, &mut Vec::new()))
        .collect()
});

pub(super) fn add_operators(scene: &mut Scene, tally: &Tally) {
    let dice = &mut scene.dice;
    let operators = one_of(dice, &[0, 2, 4]);
    let draw = |_| match dice.below(2) {
        0 => one_of(dice, &SNAPSHOTS),
        _ => &ADMINISTRATIVE[dice.below(ADMINISTRATIVE.len() as u64) as usize],
    };
    let lines = Vec::from_iter((0..3).map(draw));
    let replies = Rc::new(Cell::new(0));
    for _ in 0..operators {
        let (lines, replies, tally) = (lines.clone(), replies.clone(), tally.clone());
        scene.add_client("operator", &[], move |link, _| {
            for (round, line) in lines.into_iter().enumerate() {
                wait_for(|| (replies.get() >= round * operators).then_some(()));
                link.send(line);
                tally.count(
                    "snapshots that met another one",
                    link.reply().contains("already in progress"),
                );
                replies.update(|count| count + 1);
            }
            // A scheduled snapshot would begin during the checks of the end.
            link.send("BGSAVE CANCEL");
            link.reply();
        });
    }
}
