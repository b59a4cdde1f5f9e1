//! Definition of a command row. All parts of the server derive their behaviour from it.

use std::any::Any;

use super::args::{Args, OwnedArgs};
use super::error::CommandError;
use super::flags::{Acl, Flags};
use super::head::Head;
use super::keys::KeySpec;
use super::payload::Payload;
pub use super::steps::Steps;
use super::task::BeginTask;
use super::waits::Waits;
use crate::effect::message::Scope;
use crate::key::placement::Placement;
use crate::key::slot::Slot;
use crate::order::stamp::ShardId;
use crate::resp::reply::ReplyWriter;
use crate::shard::context::ShardContext;

/// Number of arguments that a command takes, including its name and, for a subcommand, that of its container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Arity {
    /// Exactly this number.
    Exactly(usize),
    /// This number or more.
    AtLeast(usize),
    /// Exactly this many in Redis, and more with Darter's own options. COMMAND reports the count of
    /// Redis.
    Extended(usize),
}

impl Arity {
    /// True if `words` arguments are allowed.
    pub fn admits(self, words: usize) -> bool {
        match self {
            Arity::Exactly(n) => words == n,
            Arity::AtLeast(n) | Arity::Extended(n) => words >= n,
        }
    }

    /// Arity in Redis's notation: negative for a minimum.
    pub fn signed(self) -> i64 {
        match self {
            Arity::Exactly(n) | Arity::Extended(n) => n as i64,
            Arity::AtLeast(n) => -(n as i64),
        }
    }
}

/// Documentation of a command for COMMAND DOCS.
#[derive(Clone, Copy, Debug)]
pub struct Docs {
    /// One sentence without a full stop.
    pub summary: &'static str,
    /// Redis version that introduced the command.
    pub since: &'static str,
    /// Redis's name of the command's group, such as `string` or `generic`.
    pub group: &'static str,
    /// Time complexity in O notation.
    pub complexity: &'static str,
    /// Arguments after the name.
    pub arguments: &'static [Argument],
    /// Changes by Redis version.
    pub history: &'static [(&'static str, &'static str)],
    /// Version that deprecated the command, and its replacement.
    pub deprecated: Option<(&'static str, &'static str)>,
    /// True if the command is meant for the server or its developers, not for applications.
    pub is_internal: bool,
}

impl Docs {
    /// Documentation with the four texts that every command has.
    pub const fn new(
        group: &'static str,
        since: &'static str,
        complexity: &'static str,
        summary: &'static str,
    ) -> Self {
        Docs {
            summary,
            since,
            group,
            complexity,
            arguments: &[],
            history: &[],
            deprecated: None,
            is_internal: false,
        }
    }

    /// Returns the documentation with arguments.
    pub const fn arguments(self, arguments: &'static [Argument]) -> Self {
        Docs { arguments, ..self }
    }

    /// Returns the documentation marked as deprecated since `version`, with the `replacement`.
    pub const fn deprecated(self, version: &'static str, replacement: &'static str) -> Self {
        Docs {
            deprecated: Some((version, replacement)),
            ..self
        }
    }

    /// Returns the documentation with a history of changes.
    pub const fn history(self, history: &'static [(&'static str, &'static str)]) -> Self {
        Docs { history, ..self }
    }

    /// Returns the documentation marked as internal.
    pub const fn internal(self) -> Self {
        Docs {
            is_internal: true,
            ..self
        }
    }
}

/// Type of a documented argument.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ArgumentKind {
    /// Any text.
    String,
    /// An integer.
    Integer,
    /// A floating-point number.
    Double,
    /// A key, with the index of its key specification.
    Key(usize),
    /// A glob pattern.
    Pattern,
    /// A pattern that generates names of keys, with the index of its key specification.
    KeyPattern(usize),
    /// Seconds since 1970.
    UnixTime,
    /// A fixed word without a value.
    PureToken,
    /// One of several alternatives.
    OneOf(&'static [Argument]),
    /// Several arguments in a row.
    Block(&'static [Argument]),
}

/// A documented argument.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Argument {
    /// Name of the argument.
    pub name: &'static str,
    /// Type of the argument.
    pub kind: ArgumentKind,
    /// Name shown in a syntax line; empty to show `name`.
    pub display_text: &'static str,
    /// Word that precedes the value; empty for none.
    pub token: &'static str,
    /// Redis version that introduced the argument; empty for that of the command.
    pub since: &'static str,
    /// Redis version that deprecated the argument; empty if it is not deprecated.
    pub deprecated_since: &'static str,
    /// True if the argument can be left out.
    pub optional: bool,
    /// True if the argument can be repeated.
    pub multiple: bool,
    /// True if each repetition needs the token again.
    pub multiple_token: bool,
}

impl Argument {
    /// A required argument without a token.
    pub const fn new(name: &'static str, kind: ArgumentKind) -> Self {
        Argument {
            name,
            kind,
            display_text: "",
            token: "",
            since: "",
            deprecated_since: "",
            optional: false,
            multiple: false,
            multiple_token: false,
        }
    }

    /// A key of the first key specification.
    pub const fn key() -> Self {
        Self::new("key", ArgumentKind::Key(0))
    }

    /// An option without a value, such as `NX`.
    pub const fn word(name: &'static str, token: &'static str) -> Self {
        Self::new(name, ArgumentKind::PureToken).token(token)
    }

    /// Returns the argument with another name in syntax lines.
    pub const fn display_text(self, display_text: &'static str) -> Self {
        Argument {
            display_text,
            ..self
        }
    }

    /// Returns the argument with a preceding word.
    pub const fn token(self, token: &'static str) -> Self {
        Argument { token, ..self }
    }

    /// Returns the argument with the version that introduced it, which is later than that of the command.
    pub const fn since(self, since: &'static str) -> Self {
        Argument { since, ..self }
    }

    /// Returns the argument marked as deprecated since a version.
    pub const fn deprecated_since(self, deprecated_since: &'static str) -> Self {
        Argument {
            deprecated_since,
            ..self
        }
    }

    /// Returns the argument marked as optional.
    pub const fn optional(self) -> Self {
        Argument {
            optional: true,
            ..self
        }
    }

    /// Returns the argument marked as repeatable together with its token.
    pub const fn multiple_token(self) -> Self {
        Argument {
            multiple_token: true,
            ..self
        }
    }

    /// Returns the argument marked as repeatable.
    pub const fn multiple(self) -> Self {
        Argument {
            multiple: true,
            ..self
        }
    }
}

/// Runs a command on one shard, synchronously and without I/O. Data is only accessed in handlers.
pub type Handler =
    fn(&mut ShardContext<'_>, &Args<'_>, &mut ReplyWriter<'_>) -> Result<(), CommandError>;

/// Handler of a command that runs on the core of the client's connection. It may need types that the engine does
/// not know. Therefore each crate implements this trait for its own type of handlers, and the server converts a handler back to that
/// type before it calls it.
pub trait SessionHandler: Any + Sync {
    /// The variant that stands for this type, and for no other.
    fn kind(&self) -> HandlerKind;
}

/// The types of [`SessionHandler`]. A new type adds a variant, so that the server compiles only once it can call that type.
#[derive(Clone, Copy, Debug)]
pub enum HandlerKind {
    /// Needs the core.
    OnCore,
    /// The lines of a HELP.
    Help,
    /// Needs only its arguments.
    Stateless,
    /// Needs the options of the client.
    OnOptions,
    /// Needs the parameters.
    OnSettings,
    /// Needs the users.
    OnUsers,
    /// Needs the records of slow commands and events.
    OnRecords,
    /// Needs the figures of all cores.
    OnReport,
}

/// Checks the arguments before the command is sent to any shard.
pub type Validate = fn(&Args<'_>) -> Result<(), CommandError>;

/// Way to combine the replies of several shards.
#[derive(Clone, Copy)]
pub enum Join {
    /// Adds integers.
    Sum,
    /// Uses any reply, as all are equal. If there is an error, uses that.
    First,
    /// Each shard returns an array for its own keys; the elements are put in the order of the keys.
    ByKey,
    /// Concatenates arrays.
    Concat,
    /// Calls a function with the replies in the order of the shards. They are always encoded in RESP2.
    With(fn(&[&[u8]], &mut ReplyWriter<'_>)),
}

/// Steps of a command that finds further keys in the data it has gathered, as SORT does with the elements.
pub struct Following {
    /// Gather, decide and apply. The results of lookups are appended to the gathered payloads before the decision.
    pub steps: Steps,
    /// Slots that can contain further keys. They are locked against writes meanwhile. If there are none, no lookups take place.
    pub reach: fn(&Args<'_>) -> Reach,
    /// Returns the keys to look up next, in the format of [`look`]. Called again after each round, with an additional
    /// [`Payload::Found`], until it returns none.
    ///
    /// [`look`]: crate::command::look::look
    pub next: fn(&Args<'_>, &mut [Payload]) -> OwnedArgs,
}

/// A scan of the keyspace in batches. Each batch comes from the shard that the cursor determines.
pub struct Walk {
    /// Returns one batch. It stops at the end of its shard's slots.
    pub step: Handler,
    /// Index of the cursor argument. The upper 16 bits of a cursor are the slot where the batch begins.
    pub cursor: usize,
    /// Requested number of keys. If a batch has fewer, the next shard continues.
    pub wanted: fn(&Args<'_>) -> u64,
}

/// Keys that a command can access in addition to those it names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reach {
    /// No other keys.
    Nowhere,
    /// Keys of these slots.
    Slots(Vec<Slot>),
    /// All keys.
    Anywhere,
}

impl Reach {
    /// True if `shard` can hold such keys.
    pub fn is_on(&self, shard: ShardId, placement: &Placement) -> bool {
        match self {
            Reach::Nowhere => false,
            Reach::Slots(slots) => slots.iter().any(|slot| placement.of_slot(*slot) == shard),
            Reach::Anywhere => true,
        }
    }
}

/// Way to run a command on the shards.
#[derive(Clone, Copy)]
pub enum Run {
    /// Runs on the shard of its only key, or on any one if it has none. Invariant: the command has at most one key.
    OneShard(Handler),
    /// Treats each key independently: every shard runs `part` with the command's name and its own keys (`width` arguments for
    /// each), and the replies are joined. Takes one round of messages.
    PerKey {
        /// Checks all arguments before they are split.
        validate: Validate,
        /// Runs on each shard.
        part: Handler,
        /// Arguments for each key, the key included.
        width: usize,
        /// Combines the replies.
        join: Join,
    },
    /// Runs on all shards at the same position of the global order. Takes one round of messages.
    EveryShard {
        /// Checks the arguments first.
        validate: Validate,
        /// Runs on each shard.
        part: Handler,
        /// Combines the replies.
        join: Join,
    },
    /// Reads all keys before it writes any.
    ReadThenWrite(&'static Steps),
    /// Like `ReadThenWrite`, but if one shard has all keys, the handler runs instead of the steps.
    Joint(Handler, &'static Steps),
    /// Like `ReadThenWrite`, and also looks up keys that the gathered data names.
    Follow(&'static Following),
    /// Like `ReadThenWrite`, and blocks the client if there is nothing to return, except in MULTI.
    Blocking(&'static Waits),
    /// Scans the keyspace in batches.
    Walk(&'static Walk),
    /// Runs in steps, and may read any key although its arguments name none; see [`super::task`].
    Task(BeginTask),
    /// Publishes a message, on the shard of the client's core or of its transaction; see [`crate::effect::message`].
    Publish(Scope),
    /// A script or function, whose accesses are not known in advance; see [`crate::order::script`].
    Script,
    /// Runs on the core of the client's connection, without access to data.
    Session(&'static dyn SessionHandler),
    /// Never runs, as clients can only call the subcommands.
    Container,
}

impl Run {
    /// The steps of a command that has them.
    pub fn steps(&self) -> Option<&'static Steps> {
        match self {
            Run::ReadThenWrite(steps) | Run::Joint(_, steps) => Some(steps),
            Run::Follow(following) => Some(&following.steps),
            Run::Blocking(waits) => Some(&waits.steps),
            _ => None,
        }
    }

    /// The parts of a keyspace scan.
    pub fn walk(&self) -> Option<&'static Walk> {
        match self {
            Run::Walk(walk) => Some(walk),
            _ => None,
        }
    }

    /// Keys that the command can access in addition to those it names.
    pub fn reach(&self, args: &Args<'_>) -> Reach {
        match self {
            Run::EveryShard { .. } | Run::Walk(_) | Run::Task(_) => Reach::Anywhere,
            Run::Follow(following) => (following.reach)(args),
            _ => Reach::Nowhere,
        }
    }
}

/// The row of a command.
pub struct Command {
    /// Name, effect, needs and route.
    pub head: Head,
    /// Number of arguments.
    pub arity: Arity,
    /// Properties, as shown by COMMAND INFO.
    pub flags: Flags,
    /// ACL categories that do not follow from the flags.
    pub acl: Acl,
    /// Positions of the keys.
    pub keys: &'static [KeySpec],
    /// Redis's command tips, shown by COMMAND INFO.
    pub tips: &'static [&'static str],
    /// Documentation for COMMAND DOCS.
    pub docs: Docs,
    /// Way to run the command.
    pub run: Run,
    /// Subcommands of a container.
    pub subcommands: &'static [&'static Command],
}

impl Command {
    /// True if the row is a container of subcommands.
    pub fn is_container(&self) -> bool {
        !self.subcommands.is_empty()
    }

    /// All ACL categories, including those that follow from the flags.
    pub fn acl(&self) -> Acl {
        Acl::of(self.acl, self.flags)
    }

    /// Adds an ACL category that the manual of Redis gives the command, although its flags don't imply it.
    #[must_use]
    pub const fn in_category(mut self, category: Acl) -> Command {
        self.acl = self.acl.union(category);
        self
    }
}

/// Accepts any arguments. For commands that need no check before their arguments are split.
pub fn anything(_: &Args<'_>) -> Result<(), CommandError> {
    Ok(())
}
