//! The one reader of recorded commands. It finds their databases and their **units**: single commands, and transactions from
//! MULTI to EXEC. A start, a replica, `darter check` and `darter backup` all use it, so they agree on what is damaged.
//!
//! ```text
//!   SELECT 3   SET a 1    MULTI   SELECT 4   SET b 2     EXEC   DEL b
//!   Select     Alone(3)   Multi   Select     Queued(4)   Exec   Alone(4)
//!   ────────   ────────   ────────────────────────────────────  ────────     units
//! ```
//!
//! Invariant: a SELECT in an incomplete transaction does not change [`UnitReader::db`]. If a link breaks there, the primary sends
//! the whole transaction again.

use std::fmt;

use engine::command::args::Args;
use engine::command::number::integer;
use engine::resp::request::Span;
use engine::shard::DbIndex;

use super::commands::{CommandReader, Next};

/// Meaning of a command within its unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// SELECT, inside or outside a transaction.
    Select,
    /// MULTI.
    Multi,
    /// EXEC.
    Exec,
    /// A command of a transaction, and its database.
    Queued(DbIndex),
    /// A command outside a transaction, and its database.
    Alone(DbIndex),
}

/// Kind of an [`Item`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A command. The spans have the positions of its words.
    Command(Role),
    /// An annotation line.
    Annotation,
    /// An empty line, which only a replication stream may have. A primary that reads old parts of the stream from files sends
    /// such lines in place of heartbeats.
    EmptyLine,
}

/// A complete command or line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Item {
    /// The kind of command or line.
    pub kind: Kind,
    /// Its length in bytes.
    pub len: usize,
}

/// Damage that makes the rest of a file or stream unreadable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Damage {
    /// The bytes are not a command.
    NoCommand,
    /// MULTI within a transaction.
    NestedMulti,
    /// EXEC outside a transaction.
    ExecWithoutMulti,
    /// SELECT without the number of a database, or MULTI or EXEC with arguments.
    WrongArguments,
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Damage::NoCommand => "no command begins here",
            Damage::NestedMulti => "MULTI within a transaction",
            Damage::ExecWithoutMulti => "EXEC without MULTI",
            Damage::WrongArguments => "SELECT, MULTI or EXEC with wrong arguments",
        })
    }
}

/// Reader of recorded commands. Its caller keeps the bytes.
#[derive(Debug, Default)]
pub struct UnitReader {
    commands: CommandReader,
    db: DbIndex,
    /// The database of the next command in an open transaction. None outside a transaction.
    transaction: Option<DbIndex>,
}

impl UnitReader {
    /// Database that is selected after the last complete unit.
    #[inline]
    pub fn db(&self) -> DbIndex {
        self.db
    }

    /// Sets the database, as a SELECT between two units does.
    pub fn select(&mut self, db: DbIndex) {
        self.db = db;
    }

    /// True between MULTI and EXEC. Otherwise the last item has completed a unit.
    #[inline]
    pub fn is_in_transaction(&self) -> bool {
        self.transaction.is_some()
    }

    /// Reads the item at the start of `input`. None if it is incomplete: the next call must then get the same bytes and more after
    /// them, and the same `spans`.
    ///
    /// # Errors
    /// The item is damaged, or can't stand here.
    #[inline]
    pub fn read(&mut self, input: &[u8], spans: &mut Vec<Span>) -> Result<Option<Item>, Damage> {
        let (kind, len) = match self.commands.next(input, spans) {
            Ok(Next::Command { consumed }) => {
                let role = self.role(&Args::new(input, spans))?;
                (Kind::Command(role), consumed)
            }
            Ok(Next::Annotation { consumed }) => (Kind::Annotation, consumed),
            Ok(Next::Incomplete) => return Ok(None),
            Err(_) if input.starts_with(b"\n") => (Kind::EmptyLine, 1),
            Err(_) => return Err(Damage::NoCommand),
        };
        Ok(Some(Item { kind, len }))
    }

    /// Parses the command at the start of `input` without looking at its name, and returns its length. None unless a complete
    /// command outside a transaction begins there. A caller that knows it as a command on data may skip it; any other goes to
    /// [`UnitReader::read`].
    #[inline]
    pub fn peek(&mut self, input: &[u8], spans: &mut Vec<Span>) -> Option<usize> {
        if self.is_in_transaction() {
            return None;
        }
        match self.commands.next(input, spans) {
            Ok(Next::Command { consumed }) => Some(consumed),
            _ => None,
        }
    }

    #[inline]
    fn role(&mut self, args: &Args<'_>) -> Result<Role, Damage> {
        let name = args.at(0);
        if name.eq_ignore_ascii_case(b"select") {
            let db = selected(args).ok_or(Damage::WrongArguments)?;
            *self.transaction.as_mut().unwrap_or(&mut self.db) = db;
            return Ok(Role::Select);
        }
        let is_multi = name.eq_ignore_ascii_case(b"multi");
        if !is_multi && !name.eq_ignore_ascii_case(b"exec") {
            return Ok(self.transaction.map_or(Role::Alone(self.db), Role::Queued));
        }
        match self.transaction {
            _ if args.len() > 1 => Err(Damage::WrongArguments),
            Some(_) if is_multi => Err(Damage::NestedMulti),
            None if is_multi => {
                self.transaction = Some(self.db);
                Ok(Role::Multi)
            }
            Some(db) => {
                self.db = db;
                self.transaction = None;
                Ok(Role::Exec)
            }
            None => Err(Damage::ExecWithoutMulti),
        }
    }
}

/// The database of a valid SELECT.
fn selected(args: &Args<'_>) -> Option<DbIndex> {
    let word = args.get(1).filter(|_| args.len() == 2)?;
    u32::try_from(integer(word).ok()?).ok().map(DbIndex)
}

#[cfg(test)]
mod tests {
    use super::*;
    use engine::command::args::OwnedArgs;
    use engine::effect::stream::encode;

    fn roles(reader: &mut UnitReader, lines: &str) -> Result<Vec<Kind>, Damage> {
        let read = |line: &str| {
            let words: OwnedArgs = line.split(' ').map(str::as_bytes).collect();
            let mut bytes = Vec::new();
            encode(&words.as_args(), &mut bytes);
            let item = reader.read(&bytes, &mut Vec::new())?;
            Ok(item.expect("the command is complete").kind)
        };
        lines.split("; ").map(read).collect()
    }

    #[test]
    fn a_select_in_a_transaction_counts_from_its_exec() {
        let mut reader = UnitReader::default();
        let found = roles(&mut reader, "SELECT 3; DEL a; multi; SELECT 4; DEL b");
        let expected = [
            Role::Select,
            Role::Alone(DbIndex(3)),
            Role::Multi,
            Role::Select,
            Role::Queued(DbIndex(4)),
        ];
        assert_eq!(found, Ok(expected.map(Kind::Command).to_vec()));
        assert_eq!(reader.db(), DbIndex(3));
        assert!(roles(&mut reader, "EXEC").is_ok());
        assert_eq!(reader.db(), DbIndex(4));
    }

    #[test]
    fn misplaced_and_wrong_commands_are_damage() {
        for (lines, damage) in [
            ("MULTI; MULTI", Damage::NestedMulti),
            ("MULTI; EXEC; EXEC", Damage::ExecWithoutMulti),
            ("MULTI now", Damage::WrongArguments),
            ("MULTI; EXEC now", Damage::WrongArguments),
            ("SELECT", Damage::WrongArguments),
            ("SELECT -1", Damage::WrongArguments),
            ("SELECT 1 2", Damage::WrongArguments),
            ("SELECT 4294967296", Damage::WrongArguments),
        ] {
            let found = roles(&mut UnitReader::default(), lines);
            assert_eq!(found, Err(damage), "{lines}");
        }
    }
}
