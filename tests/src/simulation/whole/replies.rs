//! Reduces the contenders' replies to the parts that the model predicts.

use engine::resp::elements::{array_elements, bulk};

use crate::simulation::command::{Command, Operation};
use crate::simulation::program::Step;
use crate::simulation::server_command::ServerCommand;

/// The reply in the form that the model has. A reply of an unexpected shape stays as it is, so that the search refuses it.
pub(super) fn reduce(operation: &Operation, reply: &str) -> Vec<u8> {
    // Lua has no value for a null array, so scripts return this status instead.
    let reply = reply.replace("+null array", "*-1").into_bytes();
    let reduced = match operation {
        Operation::Run(command) => reduce_one(command, &reply),
        Operation::Exec(commands) => reduce_each(commands.iter().map(Some), &reply),
        _ => None,
    };
    reduced.unwrap_or(reply)
}

fn reduce_one(command: &Command, reply: &[u8]) -> Option<Vec<u8>> {
    match command {
        Command::Program(program) => {
            let answered = program.steps.iter().filter(|step| **step != Step::Pause);
            reduce_each(answered.map(Step::command), reply)
        }
        Command::Server(ServerCommand::InfoKeyspace) => {
            let text = str::from_utf8(bulk(reply)?).ok()?;
            let count = match text.split_once("db2:keys=") {
                Some((_, rest)) => rest.split(',').next()?,
                None => "0",
            };
            Some(format!(":{count}\r\n").into_bytes())
        }
        Command::Server(ServerCommand::Scan) => {
            let keys = elements(reply.strip_prefix(b"*2\r\n$1\r\n0\r\n")?)?;
            let mut reduced = Vec::new();
            for key in keys {
                let (name, _) = str::from_utf8(bulk(key)?).ok()?.split_once('.')?;
                reduced.push(format!("${}\r\n{name}\r\n", name.len()).into_bytes());
            }
            reduced.sort_unstable();
            Some(array_of(&reduced))
        }
        _ => None,
    }
}

fn reduce_each<'c>(
    mut commands: impl Iterator<Item = Option<&'c Command>>,
    reply: &[u8],
) -> Option<Vec<u8>> {
    let mut reduced = Vec::new();
    for element in elements(reply)? {
        let changed = commands
            .next()?
            .and_then(|command| reduce_one(command, element));
        reduced.push(changed.unwrap_or_else(|| element.to_vec()));
    }
    Some(array_of(&reduced))
}

/// The elements of a reply, if it is an array.
pub(super) fn elements(reply: &[u8]) -> Option<Vec<&[u8]>> {
    (reply.starts_with(b"*") && !reply.starts_with(b"*-1")).then(|| array_elements(reply))
}

/// The reply that has these elements.
pub(super) fn array_of(elements: &[impl AsRef<[u8]>]) -> Vec<u8> {
    let mut reply = format!("*{}\r\n", elements.len()).into_bytes();
    for element in elements {
        reply.extend_from_slice(element.as_ref());
    }
    reply
}
