//! Logs JSON writes in a form that has the same effect in Darter, RedisJSON and valkey-json.
//!
//! A logged command names its values by names and indexes from 0 on. So replicas with any module
//! get the same documents, and Darter can continue the AOF or the stream of another server without
//! marking where its own writes begin.

use engine::command::args::{Args, OwnedArgs};
use engine::effect::log_form::ShardLog;
use engine::shard::guard::Guard;
use engine::time::UnixMillis;
use engine::value::json::{Document, Json, Kind, Printer, Style};

/// Size that the commands for several matches may have beyond that of their document. If they need
/// more, the whole document is logged instead.
const SPARE_BYTES: usize = 4096;

/// The command that is logged for a changed value.
#[derive(Clone, Copy)]
pub(super) enum Effect<'a> {
    /// The running command, with the value's path and these arguments after it.
    Repeat(Args<'a>),
    /// JSON.SET with the new value.
    Value,
    /// A write of the new member with this name.
    Member(&'a str),
    /// JSON.ARRTRIM with the first and the last index.
    Trim(usize, usize),
}

/// Children that JSON.DEL has removed.
pub(super) enum Removed {
    Member(Vec<u8>),
    Elements(std::ops::Range<usize>),
}

/// The commands that a write logs.
pub(super) struct Effects<'a> {
    key: &'a [u8],
    /// None if the whole document is logged.
    commands: Option<Vec<OwnedArgs>>,
    /// Bytes left for further commands.
    room: usize,
}

impl<'a> Effects<'a> {
    /// Returns None if the log has no reader.
    pub(super) fn begin(document: &mut Guard<'a, Document>) -> Option<Self> {
        document.log().is_read.then(|| Effects {
            key: document.key(),
            commands: Some(Vec::new()),
            room: SPARE_BYTES + document.root.view().memory(),
        })
    }

    /// Adds the effect of the command `name`, which has just changed the value at `location`.
    pub(super) fn add(&mut self, name: &str, root: Json<'_>, location: &[u32], effect: Effect<'_>) {
        if self.room == 0 || location.is_empty() && matches!(effect, Effect::Value) {
            self.commands = None;
        }
        let Some(commands) = &mut self.commands else {
            return;
        };
        let (mut path, value) = locate(root, location);
        let key = self.key;
        let command: OwnedArgs = match effect {
            Effect::Repeat(operands) => [name.to_uppercase().as_bytes(), key, &path]
                .into_iter()
                .chain(operands.iter())
                .collect(),
            Effect::Value => [b"JSON.SET", key, &path, &value.to_text()]
                .into_iter()
                .collect(),
            Effect::Member(member) => {
                push_name(member.as_bytes(), &mut path);
                let (_, value) = value.member(member.as_bytes()).expect("it was added");
                // MERGE adds a member like SET. A replica with valkey-json lacks it, and is dropped.
                let name = if is_misread(member) {
                    "JSON.MERGE"
                } else {
                    "JSON.SET"
                };
                [name.as_bytes(), key, &path, &value.to_text()]
                    .into_iter()
                    .collect()
            }
            Effect::Trim(first, last) => {
                let [first, last] = [first, last].map(|index| index.to_string().into_bytes());
                [b"JSON.ARRTRIM", key, &path, &first, &last]
                    .into_iter()
                    .collect()
            }
        };
        self.room = self.room.saturating_sub(command.allocated());
        commands.push(command);
    }

    /// The path of a location, for [`Effects::add_removal`].
    pub(super) fn path(&self, root: Json<'_>, location: &[u32]) -> Vec<u8> {
        self.commands
            .as_ref()
            .map(|_| locate(root, location).0)
            .unwrap_or_default()
    }

    /// Adds the removal of children of the value at `parent`. Invariant: it has further ones.
    pub(super) fn add_removal(&mut self, parent: &[u8], removed: Removed) {
        self.commands.take_if(|_| self.room == 0);
        let Some(commands) = &mut self.commands else {
            return;
        };
        let mut path = parent.to_vec();
        match removed {
            Removed::Member(name) => push_name(&name, &mut path),
            Removed::Elements(range) => {
                path.extend(format!("[{}:{}]", range.start, range.end).as_bytes())
            }
        }
        let command: OwnedArgs = [b"JSON.DEL", self.key, &path].into_iter().collect();
        self.room = self.room.saturating_sub(command.allocated());
        commands.push(command);
    }

    /// Logs the commands instead of the running one.
    pub(super) fn finish(self, document: &mut Guard<'_, Document>) {
        match self.commands {
            Some(commands) => commands
                .into_iter()
                .for_each(|it| document.log().instead_owned(it)),
            None => {
                let (text, expiry) = (document.root.view().to_text(), document.expiry());
                log_document(document.log(), self.key, &text, expiry);
            }
        }
    }
}

/// True if SET gives a new member another name in some module: valkey-json interprets `/` and `~`,
/// and RedisJSON before 8.6 keeps escapes.
fn is_misread(name: &str) -> bool {
    name.contains(['/', '~', '\\', '"'])
}

/// Logs a whole document. The expiry is repeated, as valkey-json's SET removes it.
pub(super) fn log_document(
    log: &mut ShardLog,
    key: &[u8],
    text: &[u8],
    expiry: Option<UnixMillis>,
) {
    log.instead(&[b"JSON.SET", key, b"$", text]);
    if let Some(at) = expiry {
        log.instead(&[
            b"PEXPIREAT",
            key,
            itoa::Buffer::new().format(at.0).as_bytes(),
        ]);
    }
}

/// Path and value of a location. Invariant: it exists.
fn locate<'a>(root: Json<'a>, location: &[u32]) -> (Vec<u8>, Json<'a>) {
    let (mut path, mut value) = (b"$".to_vec(), root);
    for position in location {
        let (name, child) = value
            .children()
            .nth(*position as usize)
            .expect("it was matched");
        match value.kind() {
            Kind::Object => push_name(name, &mut path),
            _ => path.extend(format!("[{position}]").as_bytes()),
        }
        value = child;
    }
    (path, value)
}

fn push_name(name: &[u8], path: &mut Vec<u8>) {
    let mut printer = Printer::new(Style::default(), usize::MAX);
    printer.begin(Kind::Array);
    printer.string(name);
    printer.end(Kind::Array);
    path.extend(printer.finish().unwrap_or_default());
}
