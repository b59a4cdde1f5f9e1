//! A call of each command of the table, made from its documented arguments. The command may still refuse it.

use engine::command::spec::{Argument, ArgumentKind, Run};
use engine::command::table::{CommandId, table};

/// Commands that can't be repeated in a pipeline.
#[rustfmt::skip]
const WITHOUT_PIPELINE: &[&str] = &[
    // These end the connection, or change what it is.
    "quit", "shutdown", "sync", "psync", "monitor",
    // These need another server, or wait.
    "replicaof", "slaveof", "migrate", "wait", "client|pause",
    // The work of these is fixed and long, or done by a thread.
    "save", "bgsave", "bgrewriteaof", "pfselftest", "memory|malloc-stats", "memory|purge",
];

/// The commands that a client can send again and again.
pub fn repeatable_commands() -> impl Iterator<Item = CommandId> {
    server::commands::register(&data_commands::rows());
    table().ids().filter(|id| {
        !matches!(table().row(*id).run, Run::Container)
            && !WITHOUT_PIPELINE.contains(&table().full_name(*id).to_string().as_str())
    })
}

/// A line that calls the command. Adds the names of its keys, which end in `#`, to `keys`.
pub fn sample_call(id: CommandId, keys: &mut Vec<String>) -> String {
    name_of(id) + &sample(table().row(id).docs.arguments, keys)
}

/// The [`sample_call`] of the command, and one more for each of its options.
pub fn sample_calls_with_options(id: CommandId) -> Vec<String> {
    let arguments = table().row(id).docs.arguments;
    let mut calls = vec![sample_call(id, &mut Vec::new())];
    for (place, argument) in arguments.iter().enumerate() {
        let choices = match argument.kind {
            ArgumentKind::OneOf(choices) => choices,
            _ if argument.optional => &[][..],
            _ => continue,
        };
        for first in 0..choices.len().max(1) {
            let mut changed = arguments.to_vec();
            changed[place].optional = false;
            if !choices.is_empty() {
                changed[place].kind = ArgumentKind::OneOf(&choices[first..]);
            }
            calls.push(name_of(id) + &sample(&changed, &mut Vec::new()));
        }
    }
    calls
}

fn name_of(id: CommandId) -> String {
    table().full_name(id).to_string().replace('|', " ")
}

/// The required arguments, with 1 for each value. Adds the names of the keys to `keys`.
fn sample(arguments: &[Argument], keys: &mut Vec<String>) -> String {
    let words = |argument: &Argument| {
        let value = match argument.kind {
            ArgumentKind::Key(_) => {
                keys.push(format!("{}#", argument.name));
                keys[keys.len() - 1].clone()
            }
            ArgumentKind::PureToken => String::new(),
            // With a type, FT.CREATE would index all keys, and so change the work of every later call.
            ArgumentKind::OneOf(_) if argument.name == "field-type" => String::new(),
            ArgumentKind::OneOf(choices) => sample(&choices[..1], keys),
            ArgumentKind::Block(parts) => sample(parts, keys),
            _ if argument.name == "path" => "$".to_owned(),
            _ => "1".to_owned(),
        };
        format!(" {} {value}", argument.token)
    };
    arguments
        .iter()
        .filter(|it| !it.optional)
        .map(words)
        .collect()
}
