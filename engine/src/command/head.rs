//! The head of a row: the name of a command, and the claims about it that scripts, the tier,
//! replicas and forwarding rely on.
//!
//! A wrong claim loses data without an error, so no row may get one by default. Rows often take
//! fields from another row (`..HSET`) or from a function. Each row needs its own name, however, and
//! the only way to give a name is to state the claims with it.

use super::args::Args;
use super::flags::{Acl, Flags};
pub use super::id::Known;
use super::name::Name;
use super::relation::Relation;
pub use super::route::{Merge, Route};
use super::spec::{Command, Run};
use super::syntax::Check;
use super::task::ChoosePace;
use super::traits::{Channels, Databases, FindKeys, Requires, Secrets, Traits};
pub use super::value_use::Needs;

/// The way in which a write changes data.
#[derive(Clone, Copy)]
pub struct WriteEffect {
    /// The way to undo the write when a script is rolled back.
    pub undo: Undo,
    /// Limit of the elements that it removes.
    pub removes: Removes,
    /// Check of the arguments, see [`super::syntax`]. None if it has neither options nor limits.
    pub check: Option<Check>,
}

impl WriteEffect {
    /// A write that is undone from a copy of its keys, and may remove anything.
    pub const fn by_copy(check: Option<Check>) -> Self {
        Self::new(Undo::Copy, Removes::Anything, check)
    }

    /// A write that is undone from a copy of its keys, and removes nothing that they need to exist.
    pub const fn keeps_key_by_copy(check: Option<Check>) -> Self {
        Self::new(Undo::Copy, Removes::Nothing, check)
    }

    /// A write whose handler saves what it changes, and that may remove anything.
    pub const fn in_place(check: Option<Check>) -> Self {
        Self::new(Undo::InPlace, Removes::Anything, check)
    }

    /// A write whose handler saves what it changes, and that removes nothing that the key needs to exist.
    pub const fn keeps_key_in_place(check: Option<Check>) -> Self {
        Self::new(Undo::InPlace, Removes::Nothing, check)
    }

    /// A write that only deletes keys.
    pub const fn deletion(check: Option<Check>) -> Self {
        Self::new(Undo::Deletion, Removes::Anything, check)
    }

    const fn new(undo: Undo, removes: Removes, check: Option<Check>) -> Self {
        WriteEffect {
            undo,
            removes,
            check,
        }
    }
}

/// The way to undo a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Undo {
    /// Its keys are copied before it runs. This is right for any write with keys.
    Copy,
    /// The handler saves what it changes, so that a large value needs no copy.
    InPlace,
    /// It only deletes keys, whose values move into the undo record.
    Deletion,
    /// There is none, as the write does not name its keys.
    Impossible,
}

/// The most that a write removes from an existing key. While a write waits for the disk, SCAN and
/// DBSIZE may overtake it if the key is certain to stay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Removes {
    /// It may delete the key, or change its type or expiry. This is right for any write.
    Anything,
    /// Nothing that the key needs to exist. A stream needs no entries.
    Nothing,
    /// One element for each argument after the key.
    OnePerArgument,
    /// One element if the key is the only argument, and otherwise anything.
    OneWithoutCount,
}

/// The meaning of the first argument of a command that runs a script.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScriptBy {
    /// The script's text.
    Text,
    /// The SHA-1 digest of a cached script.
    Digest,
    /// The name of a function.
    Function,
}

#[derive(Clone, Copy)]
enum Access {
    Read,
    Write(WriteEffect),
    Script(ScriptBy),
    Server,
}

/// The name of a command and the claims about it. [`Command`] has the methods that read them.
#[derive(Clone, Copy)]
pub struct Head {
    name: &'static str,
    access: Access,
    needs: Needs,
    route: Route,
    known: Option<Known>,
    traits: Traits,
    channels: Option<Channels>,
    databases: Option<Databases>,
    find_keys: Option<FindKeys>,
    relation: Option<&'static Relation>,
    pace: Option<ChoosePace>,
    requires: Option<Requires>,
    secrets: Option<Secrets>,
}

/// The head of a write, which still lacks its [`WriteEffect`].
pub struct WriteHead(Head);

impl WriteHead {
    /// Completes the head.
    pub const fn effect(mut self, effect: WriteEffect) -> Head {
        self.0.access = Access::Write(effect);
        self.0
    }
}

impl Head {
    const fn new(name: &'static str, access: Access, needs: Needs, route: Route) -> Head {
        Head {
            name,
            access,
            needs,
            route,
            known: None,
            traits: Traits::empty(),
            channels: None,
            databases: None,
            find_keys: None,
            relation: None,
            pace: None,
            requires: None,
            secrets: None,
        }
    }

    /// Head of a command that reads data. Names are in lower case, and without the container.
    pub const fn read(name: &'static str, needs: Needs, route: Route) -> Head {
        Head::new(name, Access::Read, needs, route)
    }

    /// Begins the head of a command with [`Flags::WRITE`].
    pub const fn write(name: &'static str, needs: Needs, route: Route) -> WriteHead {
        WriteHead(Head::read(name, needs, route))
    }

    /// Head of a command that runs a script. The script's calls have their own needs and effects.
    pub const fn script(name: &'static str, by: ScriptBy, route: Route) -> Head {
        Head::new(name, Access::Script(by), Needs::Nothing, route)
    }

    /// Head of a command about the server or the connection, or of a container.
    pub const fn server(name: &'static str, route: Route) -> Head {
        Head::new(name, Access::Server, Needs::Nothing, route)
    }

    /// Marks the one command that other code means by `known`.
    pub const fn known_as(mut self, known: Known) -> Head {
        self.known = Some(known);
        self
    }

    /// Adds traits.
    pub const fn with(mut self, traits: Traits) -> Head {
        self.traits = self.traits.union(traits);
        self
    }

    /// Declares arguments as channels.
    pub const fn channels(mut self, channels: Channels) -> Head {
        self.channels = Some(channels);
        self
    }

    /// Declares that the command can use other databases than the selected one.
    pub const fn databases(mut self, databases: Databases) -> Head {
        self.databases = Some(databases);
        self
    }

    /// Adds the parser for keys whose positions or flags depend on options.
    pub const fn find_keys(mut self, find: FindKeys) -> Head {
        self.find_keys = Some(find);
        self
    }

    /// Declares that the version in the row's documentation may be too old to run the command.
    pub const fn requires(mut self, requires: Requires) -> Head {
        self.requires = Some(requires);
        self
    }

    /// Declares that the command may need keys that it does not name.
    pub const fn relating(mut self, relation: &'static Relation) -> Head {
        self.relation = Some(relation);
        self
    }

    /// Declares that long calls run [in steps](super::task).
    pub const fn paced(mut self, choose: ChoosePace) -> Head {
        self.pace = Some(choose);
        self
    }

    /// Declares arguments that SLOWLOG and MONITOR must hide.
    pub const fn secrets(mut self, secrets: Secrets) -> Head {
        self.secrets = Some(secrets);
        self
    }
}

impl Command {
    /// Name; for a subcommand, without that of its container.
    pub const fn name(&self) -> Name<'static> {
        Name(self.head.name)
    }

    /// The effect of a write. None for all other commands.
    #[inline]
    pub const fn effect(&self) -> Option<&WriteEffect> {
        match &self.head.access {
            Access::Write(effect) => Some(effect),
            _ => None,
        }
    }

    /// The way in which the command names its script. None if it runs no script.
    pub const fn script_by(&self) -> Option<ScriptBy> {
        match self.head.access {
            Access::Script(by) => Some(by),
            _ => None,
        }
    }

    /// The data that must be in memory when the handler runs.
    pub const fn needs(&self) -> Needs {
        self.head.needs
    }

    /// The server that runs the command for a client of `plain-port`.
    pub const fn route(&self) -> Route {
        self.head.route
    }

    /// The identity of a command that other code refers to.
    pub const fn known(&self) -> Option<Known> {
        self.head.known
    }

    /// True if this is the row of the command `known`.
    #[inline]
    pub fn is(&self, known: Known) -> bool {
        self.head.known == Some(known)
    }

    /// True if the command has all of `traits`.
    #[inline]
    pub const fn has(&self, traits: Traits) -> bool {
        self.head.traits.contains(traits)
    }

    /// The arguments that are channels.
    pub const fn channels(&self) -> Option<Channels> {
        self.head.channels
    }

    /// The databases that the command uses. None if it uses at most the selected one.
    pub const fn databases(&self) -> Option<Databases> {
        self.head.databases
    }

    /// The parser of keys, if the key specifications are not exact.
    pub const fn find_keys(&self) -> Option<FindKeys> {
        self.head.find_keys
    }

    /// Requirements on a replica that the documented version does not cover.
    pub const fn requires(&self) -> Option<Requires> {
        self.head.requires
    }

    /// See [`Head::relating`].
    #[inline]
    pub const fn relation(&self) -> Option<&'static Relation> {
        self.head.relation
    }

    /// See [`Head::paced`].
    pub const fn pace(&self) -> Option<ChoosePace> {
        self.head.pace
    }

    /// The arguments that may be secret.
    pub const fn secrets(&self) -> Option<Secrets> {
        self.head.secrets
    }

    /// Largest number of elements that the command removes from an existing key. None if that is
    /// unknown, or if the command may delete the key in another way, or change its type or expiry.
    pub fn most_removed(&self, args: &Args<'_>) -> Option<usize> {
        let Some(effect) = self.effect() else {
            return self.flags.contains(Flags::READONLY).then_some(0);
        };
        match effect.removes {
            Removes::Anything => None,
            Removes::Nothing => Some(0),
            Removes::OnePerArgument => Some(args.len() - 2),
            Removes::OneWithoutCount => (args.len() == 2).then_some(1),
        }
    }
}

/// Returns `families`, and panics if a head contradicts the rest of its row. In a constant, the
/// panic is an error of the compiler.
pub const fn checked<'a>(families: &'a [&'a [&'static Command]]) -> &'a [&'a [&'static Command]] {
    let mut rest = families;
    while let [family, others @ ..] = rest {
        check_rows(family);
        rest = others;
    }
    families
}

const fn check_rows(mut rows: &[&Command]) {
    while let [row, others @ ..] = rows {
        check_row(row);
        check_rows(row.subcommands);
        rows = others;
    }
}

const fn check_row(row: &Command) {
    assert!(
        row.flags.contains(Flags::WRITE) == row.effect().is_some(),
        "Flags::WRITE and Head::write belong together"
    );
    assert!(
        matches!(row.run, Run::Script) == row.script_by().is_some(),
        "Run::Script and Head::script belong together"
    );
    if let Some(effect) = row.effect() {
        assert!(
            !row.keys.is_empty() || matches!(effect.undo, Undo::Impossible),
            "a write without keys needs Undo::Impossible"
        );
    }
    match row.needs() {
        Needs::Nothing | Needs::KeyNames => assert!(
            row.keys.is_empty()
                || matches!(row.run, Run::Session(_) | Run::Script | Run::Publish(_)),
            "a handler with keys needs at least their outline"
        ),
        Needs::Value | Needs::ValueIf(_) => assert!(
            !row.acl.intersects(Acl::LIST.union(Acl::STREAM)),
            "a command on lists or streams must name the pieces that it needs"
        ),
        Needs::Outline
        | Needs::List(_)
        | Needs::Stream(_)
        | Needs::Series(_)
        | Needs::Array(_)
        | Needs::Sketch(_)
        | Needs::Everything => {}
    }
}
