//! Table of all commands, by name and by number.
//!
//! Numbers index the statistics of commands and are sent between cores. They are assigned in the order of registration, a
//! container before its subcommands. They are the same in all threads of the process, and can differ in the next one.

use std::convert::Infallible;
use std::ops::Range;
use std::ptr;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicPtr, Ordering};

use hashbrown::HashTable;

use super::args::Args;
use super::error::{CommandError, printed};
use super::flags::Flags;
pub use super::id::CommandId;
use super::id::Known;
use super::keys::{Begin, KeySpec};
use super::name::Name;
use super::spec::{Arity, Command, Handler, Run};
use super::traits::Traits;

/// A command of the table, with the facts that follow from its row and that each request needs.
pub struct Registered {
    /// Its number.
    pub id: CommandId,
    /// Its row.
    pub row: &'static Command,
    /// Its handler for calls whose whole plan is the slot of their one key.
    pub(crate) keyed_handler: Option<Handler>,
    /// Most words of such a call that can be part of a [run](crate::order::runs); 0 if there are no such calls.
    pub(crate) max_keyed_words: usize,
    /// The number of its [wide command](super::relation::Relation::wide).
    pub(crate) wide: Option<CommandId>,
    /// Index of its first key among the words; beyond all words if that is not fixed.
    pub(crate) first_key_index: usize,
    /// True if it may use keys besides that one, and does not prefetch them itself.
    pub has_further_keys: bool,
    /// The numbers of words with which the name alone selects this command. Empty for containers and their subcommands.
    word_counts: Range<usize>,
    /// `name`, or `parent|name`.
    full_name: Box<str>,
    /// Name that clients use, as `full_name` or after a `rename-command`. Empty if the command is disabled.
    called: Spelling,
    parent: Option<CommandId>,
}

impl Registered {
    /// True if `args` call this command, with a valid number of words. Clients often repeat a command, and then this replaces
    /// the lookup. Always false for a subcommand.
    #[inline(always)]
    pub fn is_called_by(&self, args: &Args<'_>) -> bool {
        self.word_counts.contains(&args.len()) && self.called.matches(args.at(0))
    }

    /// True if a call with these words has a handler with one key, and can be part of a [run](crate::order::runs).
    #[inline(always)]
    pub fn is_keyed(&self, args: &Args<'_>) -> bool {
        self.first_key_index < args.len() && args.len() <= self.max_keyed_words
    }

    /// The first key, if it has a fixed position among the words.
    #[inline(always)]
    pub fn first_key<'a>(&self, args: &Args<'a>) -> Option<&'a [u8]> {
        args.get(self.first_key_index)
    }
}

/// A name that is compared without regard to case. Most names take one comparison of numbers.
struct Spelling {
    bytes: Box<[u8]>,
    /// The [`ends`] of the name in lower case, and the bits in which they may differ.
    ends: u64,
    case_bits: u64,
}

impl Spelling {
    fn new(name: &[u8]) -> Self {
        let lower = ends(&name.to_ascii_lowercase());
        Spelling {
            bytes: name.into(),
            ends: lower,
            case_bits: lower ^ ends(&name.to_ascii_uppercase()),
        }
    }

    #[inline(always)]
    fn matches(&self, name: &[u8]) -> bool {
        name.len() == self.bytes.len()
            && ends(name) | self.case_bits == self.ends
            && (name.len() <= 8 || name.eq_ignore_ascii_case(&self.bytes))
    }
}

/// The first and the last four bytes of a name, or all of a shorter one.
#[inline(always)]
fn ends(name: &[u8]) -> u64 {
    let word = |bytes: &[u8; 4]| u64::from(u32::from_le_bytes(*bytes));
    match (name.first_chunk().zip(name.last_chunk()), name.len()) {
        (Some((first, last)), _) => word(first) << 32 | word(last),
        (None, 0) => 0,
        (None, len) => word(&[name[0], name[len / 2], name[len - 1], 0]),
    }
}

const GUESSES: usize = 1 << 12;

/// A hash of a name that needs no loop, and ignores case.
#[inline(always)]
fn guess_index(name: &[u8]) -> usize {
    let lower = (ends(name) | u64::from_ne_bytes([0x20; 8])).wrapping_add(name.len() as u64);
    (lower.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (u64::BITS - GUESSES.ilog2())) as usize
}

/// Error of [`CommandTable::rename`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RenameError {
    /// There is no command of this name.
    Unknown,
    /// Another command has the new name.
    Taken,
}

/// All commands of the process.
pub struct CommandTable {
    /// All top-level rows, including those that the mode lacks.
    in_any_mode: Vec<&'static Command>,
    /// The rows of all commands, followed by the internal rows for [calls with related keys](super::relation). Clients can
    /// neither call nor list the internal rows.
    rows: Vec<Registered>,
    /// Number of rows, without the internal rows.
    len: usize,
    /// Rows by the name that clients use, hashed by [`hash_name`].
    by_name: HashTable<CommandId>,
    /// The first row for each [`guess_index`] of a name. It spares most requests the search in `by_name`.
    guesses: Box<[Option<CommandId>; GUESSES]>,
    /// Rows by the number of their [`Known`].
    known: Vec<Option<CommandId>>,
    /// The reply of COMMAND in RESP2 and in RESP3, once a client has asked for it. Clients of a cluster do on each connection.
    pub(crate) descriptions: [OnceLock<Descriptions>; 2],
}

/// The reply of COMMAND.
pub(crate) struct Descriptions {
    pub(crate) bytes: Box<[u8]>,
    /// The part of `bytes` that describes a command, by the number of that command. None for a subcommand.
    pub(crate) parts: Vec<Option<Range<usize>>>,
}

/// Invariant: it is null, or comes from a `&'static CommandTable`.
static TABLE: AtomicPtr<CommandTable> = AtomicPtr::new(ptr::null_mut());

#[inline]
fn installed() -> Option<&'static CommandTable> {
    // SAFETY: by the invariant of `TABLE`.
    unsafe { TABLE.load(Ordering::Acquire).as_ref() }
}

/// The table of the process. Panics before [`install`].
#[inline]
pub fn table() -> &'static CommandTable {
    installed().expect("the command table is installed before anything runs")
}

/// Exchanges the table of the process, for a simulation in which servers and Sentinels take turns on its only thread.
pub fn exchange(new: Option<&'static CommandTable>) -> Option<&'static CommandTable> {
    let former = installed();
    let new = new.map_or(ptr::null(), ptr::from_ref);
    TABLE.store(new.cast_mut(), Ordering::Release);
    former
}

/// Builds the table of the process from these rows. Only the first call has an effect.
pub fn install(rows: &[&'static Command]) -> &'static CommandTable {
    let installed = install_changed(rows, Mode::Server, |_| Ok::<(), Infallible>(()));
    let Ok(table) = installed;
    table
}

/// Mode of the process, which decides which commands it has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// A server with data.
    Server,
    /// A Sentinel: it has only the commands with the flag [`Flags::SENTINEL`].
    Sentinel,
}

impl Mode {
    fn has(self, row: &Command) -> bool {
        match self {
            Mode::Server => !row.flags.contains(Flags::ONLY_SENTINEL),
            Mode::Sentinel => row.flags.contains(Flags::SENTINEL),
        }
    }
}

/// Like [`install`], with the commands of a mode; `change` can rename commands first. If it fails, no table is installed.
pub fn install_changed<E>(
    rows: &[&'static Command],
    mode: Mode,
    change: impl FnOnce(&mut CommandTable) -> Result<(), E>,
) -> Result<&'static CommandTable, E> {
    if let Some(table) = installed() {
        return Ok(table);
    }
    let mut new = CommandTable::new(rows, mode);
    change(&mut new)?;
    let new = Box::leak(Box::new(new));
    // If another thread was faster, its table stays.
    let _ = TABLE.compare_exchange(ptr::null_mut(), new, Ordering::AcqRel, Ordering::Acquire);
    Ok(table())
}

impl CommandTable {
    /// Finds a command by its original name, also if the mode of the process lacks it.
    pub fn find_in_any_mode(&self, word: &[u8]) -> Option<&'static Command> {
        find_row(&self.in_any_mode, word)
    }

    /// Builds a table of those of `commands` and their subcommands that `mode` has. Panics if two have the same name,
    /// unless both are containers: then the later one also gets the subcommands of the earlier one.
    pub fn new(commands: &[&'static Command], mode: Mode) -> Self {
        let mut table = CommandTable {
            in_any_mode: Vec::new(),
            rows: Vec::new(),
            len: 0,
            by_name: HashTable::new(),
            guesses: Box::new([None; GUESSES]),
            known: Vec::new(),
            descriptions: Default::default(),
        };
        for command in merge_containers(commands) {
            table.in_any_mode.push(command);
            let subcommands = command.subcommands.iter().filter(|row| mode.has(row));
            let subcommands: Vec<&'static Command> = subcommands.copied().collect();
            let is_there = match command.run {
                Run::Container => !subcommands.is_empty(),
                _ => mode.has(command),
            };
            if !is_there {
                continue;
            }
            let parent = table.add(command, command.name().0.into(), None);
            for subcommand in subcommands {
                table.add(
                    subcommand,
                    format!("{}|{}", command.name(), subcommand.name()).into(),
                    Some(parent),
                );
            }
        }
        table.len = table.rows.len();
        for id in table.ids() {
            if let Some(wide) = table.row(id).relation().and_then(|relation| relation.wide) {
                let name = format!("wide {}", table.full_name(id));
                table.rows[id.index()].wide = Some(table.add(wide, name.as_str().into(), None));
                table
                    .rename(name.as_bytes(), b"")
                    .expect("it was just added");
            }
        }
        table
    }

    fn add(
        &mut self,
        command: &'static Command,
        full_name: Box<str>,
        parent: Option<CommandId>,
    ) -> CommandId {
        let is_callable = !matches!(command.run, Run::Container);
        assert!(
            is_callable || command.is_container() && !command.arity.admits(1),
            "{full_name} has neither a handler nor subcommands"
        );
        let id = CommandId(self.rows.len() as u16);
        let hash = hash_name(full_name.bytes());
        assert!(
            self.find(hash, |row| row.full_name == full_name).is_none(),
            "two commands are named {full_name}"
        );
        if let Some(known) = command.known() {
            self.known
                .resize(self.known.len().max(known as usize + 1), None);
            let other = self.known[known as usize].replace(id);
            assert!(other.is_none(), "two commands are known as {known:?}");
        }
        let first_key = command.keys.first();
        let (keyed_handler, max_keyed_words) = match command.run {
            _ if command.pace().is_some() || command.relation().is_some() => (None, 0),
            // A run would pass by the client's fieldsets.
            _ if command.has(Traits::FIELDSETS) => (None, 0),
            // A run stays within one database.
            _ if command.is(Known::Move) => (None, 0),
            Run::OneShard(handler) if first_key.and_then(KeySpec::only_index).is_some() => {
                (Some(handler), u8::MAX.into())
            }
            // The arity leaves nothing to validate in a call with one key.
            Run::PerKey { part, width, .. }
                if command.arity == Arity::AtLeast(1 + width) && parent.is_none() =>
            {
                (Some(part), 1 + width)
            }
            _ => (None, 0),
        };
        self.guesses[guess_index(full_name.as_bytes())].get_or_insert(id);
        self.rows.push(Registered {
            id,
            row: command,
            wide: None,
            keyed_handler,
            max_keyed_words,
            first_key_index: match first_key.map(|spec| spec.begin) {
                Some(Begin::Index(index)) => index,
                _ => usize::MAX,
            },
            has_further_keys: command.run.steps().is_some() || matches!(command.run, Run::Script),
            word_counts: match command.arity {
                _ if parent.is_some() || command.is_container() => 0..0,
                Arity::Exactly(count) => count..count + 1,
                Arity::AtLeast(count) | Arity::Extended(count) => count.max(1)..usize::MAX,
            },
            called: Spelling::new(full_name.as_bytes()),
            full_name,
            parent,
        });
        self.enter(id, hash);
        id
    }

    fn enter(&mut self, id: CommandId, hash: u64) {
        let rows = &self.rows;
        let hash_of = |id: &CommandId| hash_name(rows[id.index()].called.bytes.iter().copied());
        self.by_name.insert_unique(hash, id, hash_of);
    }

    /// Renames a command for clients; an empty `new` disables it. Statistics, errors and ACL rules keep using the original
    /// name, as in Redis. Subcommands remain available under the container's new name.
    ///
    /// # Errors
    /// Fails if there is no command `name`, or if `new` is taken.
    pub fn rename(&mut self, name: &[u8], new: &[u8]) -> Result<(), RenameError> {
        let id = self.top(name).ok_or(RenameError::Unknown)?;
        let hash = hash_name(name.iter().copied());
        if let Ok(entry) = self.by_name.find_entry(hash, |other| *other == id) {
            entry.remove();
        }
        self.rows[id.index()].called = Spelling::new(b"");
        if new.is_empty() {
            return Ok(());
        }
        if self.top(new).is_some() {
            return Err(RenameError::Taken);
        }
        self.rows[id.index()].called = Spelling::new(new);
        self.enter(id, hash_name(new.iter().copied()));
        Ok(())
    }

    fn find(&self, hash: u64, same: impl Fn(&Registered) -> bool) -> Option<CommandId> {
        self.by_name
            .find(hash, |id| same(&self.rows[id.index()]))
            .copied()
    }

    /// Finds a command or container by the name that clients use, ignoring case.
    #[inline]
    pub fn top(&self, name: &[u8]) -> Option<CommandId> {
        let hash = hash_name(name.iter().copied());
        self.find(hash, |row| row.parent.is_none() && row.called.matches(name))
    }

    /// The command that `args` call, if one comparison finds it.
    #[inline(always)]
    pub fn guess(&self, args: &Args<'_>) -> Option<&Registered> {
        let command = self.registered(self.guesses[guess_index(args.get(0)?)]?);
        command.is_called_by(args).then_some(command)
    }

    /// Finds a command, container or subcommand by its full name, ignoring case.
    pub fn by_full_name(&self, name: &[u8]) -> Option<CommandId> {
        let hash = hash_name(name.iter().copied());
        self.find(hash, |row| row.called.matches(name))
    }

    /// As [`CommandTable::by_full_name`], but by the name from before any `rename-command`.
    pub fn by_original_name(&self, name: &[u8]) -> Option<CommandId> {
        self.ids()
            .find(|id| self.full_name(*id).0.as_bytes().eq_ignore_ascii_case(name))
    }

    /// As [`CommandTable::find_command`], but by the name from before any `rename-command`. Finds no
    /// container.
    pub fn find_original(&self, words: &Args<'_>) -> Option<CommandId> {
        self.ids().find(|id| {
            let mut parts = self.full_name(*id).0.split('|').enumerate();
            !self.row(*id).is_container() && parts.all(|(at, part)| words.is(at, part))
        })
    }

    /// Number of a command, also if it is renamed or disabled. None if the mode lacks it.
    pub fn id_of(&self, known: Known) -> Option<CommandId> {
        *self.known.get(known as usize)?
    }

    /// Finds the command or subcommand that `words` begin with, without a check of their number.
    pub fn find_command(&self, words: &Args<'_>) -> Option<CommandId> {
        if let Some(command) = self.guess(words) {
            return Some(command.id);
        }
        let top = self.top(words.get(0)?)?;
        match words.get(1) {
            Some(word) if self.row(top).is_container() => self.sub(top, word),
            _ => Some(top),
        }
    }

    /// Finds the subcommand `word` of `parent`.
    pub fn sub(&self, parent: CommandId, word: &[u8]) -> Option<CommandId> {
        let parent_name = self.full_name(parent).0;
        let hash = hash_name(parent_name.bytes().chain(*b"|").chain(word.iter().copied()));
        self.find(hash, |row| {
            row.parent == Some(parent)
                && row.full_name.as_bytes()[parent_name.len() + 1..].eq_ignore_ascii_case(word)
        })
    }

    /// Finds the command that `args` call and checks their number. Errors: an unknown command or subcommand, or a wrong number
    /// of arguments, with the messages of Redis.
    #[inline]
    pub fn resolve(&self, args: &Args<'_>) -> Result<CommandId, CommandError> {
        let top = self.top(args.at(0)).ok_or_else(|| unknown_command(args))?;
        let row = self.row(top);
        let id = match args.get(1) {
            Some(word) if row.is_container() => self
                .sub(top, word)
                .ok_or_else(|| unknown_subcommand(row, word))?,
            _ => top,
        };
        // Valkey's CLUSTER REPLICATE NO ONE has a word more than the arity that Redis and this server report.
        if self.row(id).arity.admits(args.len())
            || args.len() == 4 && self.row(id).is(Known::ClusterReplicate)
        {
            Ok(id)
        } else {
            Err(self.wrong_number(id, args))
        }
    }

    #[cold]
    fn wrong_number(&self, id: CommandId, args: &Args<'_>) -> CommandError {
        match self.parent(id) {
            Some(parent) if is_unlisted(self.row(id)) => {
                unknown_subcommand(self.row(parent), args.at(1))
            }
            _ => CommandError::arity(self.full_name(id)),
        }
    }

    /// Like [`CommandTable::resolve`], with a fast path for the client's previous command `last`: clients often repeat a
    /// command, and then one comparison replaces the lookup.
    #[inline]
    pub fn resolve_after(
        &self,
        last: Option<CommandId>,
        args: &Args<'_>,
    ) -> Result<CommandId, CommandError> {
        match last {
            Some(id) if self.registered(id).is_called_by(args) => Ok(id),
            _ => self
                .guess(args)
                .map_or_else(|| self.resolve(args), |command| Ok(command.id)),
        }
    }

    /// The command with this number.
    #[inline]
    pub fn registered(&self, id: CommandId) -> &Registered {
        &self.rows[id.index()]
    }

    /// The row of a command.
    #[inline]
    pub fn row(&self, id: CommandId) -> &'static Command {
        self.rows[id.index()].row
    }

    /// Full name: `name`, or `parent|name` for a subcommand.
    pub fn full_name(&self, id: CommandId) -> Name<'_> {
        Name(&self.rows[id.index()].full_name)
    }

    /// Container of a subcommand.
    pub fn parent(&self, id: CommandId) -> Option<CommandId> {
        self.rows[id.index()].parent
    }

    /// Subcommands of a container, in the order of its row.
    pub fn subcommands(&self, id: CommandId) -> impl Iterator<Item = CommandId> + '_ {
        let later = (id.0 + 1..self.rows.len() as u16).map(CommandId);
        later.take_while(move |sub| self.parent(*sub) == Some(id))
    }

    /// Number of rows, subcommands included.
    pub fn len(&self) -> usize {
        self.len
    }

    /// True if there are no rows.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// All numbers, subcommands included.
    pub fn ids(&self) -> impl Iterator<Item = CommandId> + use<> {
        (0..self.len() as u16).map(CommandId)
    }

    /// Numbers of the commands that clients can call, without subcommands.
    pub fn top_level(&self) -> impl Iterator<Item = CommandId> + '_ {
        let is_callable = |row: &Registered| row.parent.is_none() && !row.called.bytes.is_empty();
        self.ids()
            .filter(move |id| is_callable(&self.rows[id.index()]))
    }
}

impl CommandId {
    /// True if this is the command `known`.
    #[inline]
    pub fn is(self, known: Known) -> bool {
        table().row(self).is(known)
    }

    /// True if this is a subcommand of `container`.
    pub fn is_within(self, container: Known) -> bool {
        table()
            .parent(self)
            .is_some_and(|parent| parent.is(container))
    }
}

/// Joins containers with the same name, so that several crates can define subcommands of one command.
fn merge_containers(commands: &[&'static Command]) -> Vec<&'static Command> {
    let mut merged: Vec<&'static Command> = Vec::new();
    for mut row in commands.iter().copied() {
        let is_namesake = |other: &&Command| other.is_container() && other.name().0 == row.name().0;
        if row.is_container()
            && let Some(earlier) = merged.iter().position(is_namesake)
        {
            let subcommands = [row.subcommands, merged.remove(earlier).subcommands]
                .concat()
                .leak();
            row = Box::leak(Box::new(Command {
                subcommands,
                ..*row
            }));
        }
        merged.push(row);
    }
    merged
}

/// Finds a client's `word` among rows that need not be in the table, ignoring case.
pub fn find_row(rows: &[&'static Command], word: &[u8]) -> Option<&'static Command> {
    rows.iter()
        .copied()
        .find(|row| row.name().0.as_bytes().eq_ignore_ascii_case(word))
}

/// FNV-1a hash of the name in lower case. Names are short and the table is small, so a stronger hash is not needed.
#[inline]
fn hash_name(name: impl Iterator<Item = u8>) -> u64 {
    /// The bit in which the two cases of a letter differ.
    const LOWER_CASE: u8 = 0x20;
    let hash = name.fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(byte | LOWER_CASE)).wrapping_mul(0x0000_0100_0000_01b3)
    });
    // hashbrown takes its control bytes from the top bits, which FNV mixes worst.
    hash ^ hash.rotate_left(32)
}

fn unknown_command(args: &Args<'_>) -> CommandError {
    if let Some(feature) = super::missing::missing_feature(args.at(0)) {
        // Clients detect missing features by the first words.
        let name = clipped(args.at(0), 128);
        return CommandError::with(format!(
            "ERR unknown command '{name}': this server does not support {feature}"
        ));
    }
    let mut line = format!(
        "ERR unknown command '{}', with args beginning with: ",
        clipped(args.at(0), 128)
    );
    for arg in args.skip(1).iter() {
        if line.len() >= 128 + 60 {
            break;
        }
        line.push_str(&format!("'{}' ", clipped(arg, 128)));
    }
    CommandError::with(line)
}

/// True for subcommands that are hidden from clients: their container looks like a single command that parses its arguments.
fn is_unlisted(row: &Command) -> bool {
    row.flags.contains(Flags::UNLISTED)
}

fn unknown_subcommand(parent: &Command, word: &[u8]) -> CommandError {
    let name = parent.name().0.to_ascii_uppercase();
    let word = clipped(word, 128);
    let what = match parent.subcommands.first() {
        Some(first) if is_unlisted(first) => "unknown subcommand or wrong number of arguments for",
        _ => "unknown subcommand",
    };
    CommandError::with(format!("ERR {what} '{word}'. Try {name} HELP."))
}

fn clipped(bytes: &[u8], most: usize) -> String {
    printed(&bytes[..bytes.len().min(most)]).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_spelling_ignores_nothing_but_case() {
        for len in 1..=11 {
            let name = &b"a.B_c|d1e-F"[..len];
            for (at, byte) in (0..len).flat_map(|at| (0..=255).map(move |byte| (at, byte))) {
                let mut other = name.to_vec();
                other[at] = byte;
                assert_eq!(
                    Spelling::new(name).matches(&other),
                    name.eq_ignore_ascii_case(&other),
                    "{other:?}"
                );
            }
        }
    }
}
