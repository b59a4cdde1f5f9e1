//! Permission checks for commands, shared by normal commands, EXEC, scripts and ACL DRYRUN.

use std::cell::OnceCell;

use crate::key_pattern::Permission;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::keys::KeyFlags;
use engine::command::spec::Command;
use engine::command::table::{CommandId, table};
use engine::command::traits::{Channels, Traits};
use engine::shard::DbIndex;

use super::channel_pattern::Named;
use super::command_rules::as_clients_know_it;
use super::denial::Denial;
use super::key_scope::is_search;
use super::log::{Context, Denied};
use super::user::User;
use engine::command::key_arguments::{Found, found_at_all};
use engine::command::listing::is_script;

/// Situation in which a command is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Occasion {
    /// A client runs it.
    Called,
    /// MULTI queues it.
    Queued,
    /// EXEC runs it. It was allowed when it was queued.
    Executed,
    /// A script runs it.
    Scripted,
}

impl Occasion {
    pub(super) fn context(self) -> Context {
        match self {
            Occasion::Called => Context::TopLevel,
            Occasion::Queued | Occasion::Executed => Context::Multi,
            Occasion::Scripted => Context::Script,
        }
    }
}

/// A denied command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// Error reply.
    pub error: CommandError,
    /// Entry for ACL LOG, if there is to be one.
    pub denied: Option<Denied>,
}

/// A command with its arguments, as far as permissions are concerned.
pub(super) struct Use<'a> {
    pub(super) command: CommandId,
    pub(super) row: &'static Command,
    pub(super) args: Args<'a>,
    /// The selected database.
    pub(super) db: DbIndex,
    keys: OnceCell<Vec<Found>>,
}

impl<'a> Use<'a> {
    #[inline(always)]
    fn new(db: DbIndex, command: CommandId, args: &Args<'a>) -> Self {
        let command = as_clients_know_it(command);
        Use {
            command,
            row: table().row(command),
            args: *args,
            db,
            keys: OnceCell::new(),
        }
    }

    /// True if the command is available without authentication.
    pub(super) fn needs_no_login(&self) -> bool {
        self.row.flags.contains(Flags::NO_AUTH)
    }

    /// True for a message on the channel by which Sentinels name the primary.
    #[inline]
    fn is_hello(&self) -> bool {
        matches!(self.row.channels(), Some(Channels::Published))
            && self.args.get(1) == Some(b"__sentinel__:hello")
    }

    /// The key of a command that always has just one, and a permission that is enough with any options.
    pub(super) fn only_key(&self) -> Option<(&[u8], Permission)> {
        let [spec] = self.row.keys else { return None };
        let needed = match self.row.find_keys() {
            Some(_) => Permission::BOTH,
            None => Permission::needed_for(spec.flags),
        };
        Some((self.args.get(spec.only_index()?)?, needed))
    }

    /// Indexes and flags of the keys that are present. The command itself reports missing arguments.
    pub(super) fn keys(&self) -> &[(usize, KeyFlags)] {
        self.keys.get_or_init(|| found_at_all(self.row, &self.args))
    }

    /// Indexes and values of the channels that the command publishes to or subscribes to.
    pub(super) fn channels(&self) -> impl Iterator<Item = (usize, Named<'_>)> {
        let channels = self.row.channels();
        let end = match channels {
            Some(Channels::Published) => 2,
            Some(Channels::Subscribed | Channels::Patterns) => self.args.len(),
            None => 1,
        };
        (1..end).map(move |at| {
            let word = self.args.at(at);
            match channels {
                Some(Channels::Patterns) => (at, Named::Pattern(word)),
                _ => (at, Named::Channel(word)),
            }
        })
    }
}

/// Checks if `user` may run `command` with these arguments, the first of which is its name. A single selector must allow all of
/// it.
///
/// # Errors
/// The missing permission.
#[inline]
pub fn may_run(
    user: &User,
    db: DbIndex,
    command: CommandId,
    args: &Args<'_>,
) -> Result<(), Denial> {
    let request = Use::new(db, command, args);
    let mut worst = Denial::Command;
    for selector in user.selectors() {
        match selector.check(&request) {
            Ok(()) if request.is_hello() && !may_change_role(user, db) => {
                return Err(Denial::Channel(1));
            }
            Ok(()) => return Ok(()),
            Err(denial) => worst = worst.max(denial),
        }
    }
    Err(worst)
}

/// True if `user` may make this server a replica. Sentinels may, and their hello messages have the same power.
#[cold]
fn may_change_role(user: &User, db: DbIndex) -> bool {
    let names = [&b"slaveof"[..], b"replicaof"];
    let commands = names.map(|name| table().by_original_name(name));
    let args = Args::new(&[], &[]);
    // A Sentinel has neither command, and takes the messages of its peers by PUBLISH.
    commands == [None, None]
        || commands
            .into_iter()
            .flatten()
            .any(|command| may_run(user, db, command, &args).is_ok())
}

/// As [`may_run`], but returns the error reply and the entry for ACL LOG. Also checks restrictions of scripts and of SORT.
///
/// # Errors
/// The command is denied.
pub fn admit(
    user: &User,
    db: DbIndex,
    command: CommandId,
    args: &Args<'_>,
    occasion: Occasion,
) -> Result<(), Box<Refusal>> {
    let refusal = match may_run(user, db, command, args) {
        Err(denial) => Refusal {
            error: denial.error(user, command, occasion),
            denied: Some(denial.noted(user, command, args, occasion.context())),
        },
        Ok(())
            if is_checked_on_shards(command)
                && user.ticket().is_none()
                && !user.is_unrestricted() =>
        {
            Refusal {
                error: CommandError::new(
                    "NOPERM There are too many users to run scripts and searches for all",
                ),
                denied: None,
            }
        }
        Ok(()) => match denied_sort_option(user, db, command, args) {
            Some(option) if occasion != Occasion::Queued => Refusal {
                error: CommandError::with(format!(
                    "ERR {option} option of SORT denied due to insufficient ACL permissions."
                )),
                denied: None,
            },
            _ => return Ok(()),
        },
    };
    Err(Box::new(refusal))
}

/// True if a command finds keys while it runs. A shard can check those only for a user with a ticket.
fn is_checked_on_shards(command: CommandId) -> bool {
    is_script(command) || is_search(command)
}

/// True if `user` may read, or with `writes` also change, every key of database 0 that begins with
/// `prefix`. A selector counts only if it allows the command `args`.
pub fn may_use_prefix(user: &User, args: &Args<'_>, prefix: &[u8], writes: bool) -> bool {
    has_selector(user, args, |selector| {
        selector.permits_prefix(prefix, writes)
    })
}

/// True if `user` may read a key that the command `args` has found, but does not name.
pub fn may_read_key(user: &User, args: &Args<'_>, db: DbIndex, key: &[u8]) -> bool {
    has_selector(user, args, |selector| selector.permits_reading(db, key))
}

fn has_selector(
    user: &User,
    args: &Args<'_>,
    permits: impl Fn(&crate::selector::Selector) -> bool,
) -> bool {
    let Some(command) = table()
        .resolve(args)
        .ok()
        .or_else(|| table().find_original(args))
    else {
        return false;
    };
    user.selectors()
        .any(|selector| selector.commands().allow(command, args) && permits(selector))
}

/// Option with which SORT reads keys that are not among its arguments, if `user` may not read all keys. None if SORT is
/// allowed.
fn denied_sort_option(
    user: &User,
    db: DbIndex,
    command: CommandId,
    args: &Args<'_>,
) -> Option<&'static str> {
    if !table().row(command).has(Traits::SORT_OPTIONS) {
        return None;
    }
    let option = external_key_option(args)?;
    let request = Use::new(db, command, args);
    let mut selectors = user.selectors();
    let may = selectors
        .any(|selector| selector.check(&request).is_ok() && selector.permits_reading_all());
    (!may).then_some(option)
}

/// The first of the options GET and BY with a pattern. Stops at the first unknown option.
fn external_key_option(args: &Args<'_>) -> Option<&'static str> {
    let mut at = 2;
    while at < args.len() {
        at += match args.at(at).to_ascii_lowercase().as_slice() {
            b"asc" | b"desc" | b"alpha" => 1,
            b"limit" => 3,
            b"store" => 2,
            b"get" => return (at + 1 < args.len()).then_some("GET"),
            b"by" if args.get(at + 1)?.contains(&b'*') => return Some("BY"),
            b"by" => 2,
            _ => return None,
        };
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::users::NewChannels;
    use engine::command::args::OwnedArgs;

    fn user(rules: &str) -> User {
        crate::testing::register();
        let words: Vec<&[u8]> = rules.split_ascii_whitespace().map(str::as_bytes).collect();
        let mut user = User::new(b"u", 0, NewChannels::None);
        for rule in crate::rule::rules(&words).expect(rules) {
            user.apply(&rule, NewChannels::None).expect(rules);
        }
        user
    }

    fn check(rules: &str, line: &str) -> Result<(), Denial> {
        let user = user(rules);
        let args: OwnedArgs = line.split(' ').map(str::as_bytes).collect();
        let args = args.as_args();
        may_run(
            &user,
            DbIndex(0),
            table().resolve(&args).expect(line),
            &args,
        )
    }

    #[test]
    fn a_single_selector_must_allow_the_whole_command() {
        let rules = "+get ~a (+set ~b) (+mget ~a ~c)";
        assert_eq!(check(rules, "set b 1"), Ok(()));
        assert_eq!(check(rules, "set a 1"), Err(Denial::Key(1)));
        assert_eq!(check(rules, "mget a c"), Ok(()));
        assert_eq!(
            check("+mget ~a (+mget ~a ~b)", "mget a b c"),
            Err(Denial::Key(3))
        );
        assert_eq!(check(rules, "del a"), Err(Denial::Command));
    }

    #[test]
    fn sort_reads_other_keys_only_with_access_to_all_keys() {
        let beyond = |rules: &str, line: &str| {
            let args: OwnedArgs = line.split(' ').map(str::as_bytes).collect();
            let user = user(rules);
            denied_sort_option(
                &user,
                DbIndex(0),
                table().resolve(&args.as_args()).expect(line),
                &args.as_args(),
            )
        };
        assert_eq!(beyond("+sort ~a", "sort a by x*"), Some("BY"));
        assert_eq!(beyond("+sort ~a", "sort a by x"), None);
        assert_eq!(beyond("+sort ~a", "sort a by x get #"), Some("GET"));
        assert_eq!(
            beyond("+sort ~a", "sort a limit 0 1 asc get #"),
            Some("GET")
        );
        assert_eq!(beyond("+sort ~a", "sort a foo by x*"), None);
        assert_eq!(beyond("+sort ~a %W~*", "sort a by x*"), Some("BY"));
        assert_eq!(beyond("+sort ~a %R~*", "sort a by x*"), None);
        assert_eq!(beyond("+sort ~a (+sort allkeys)", "sort a by x*"), None);
        assert_eq!(beyond("+sort_ro ~a", "sort_ro a by x*"), Some("BY"));
    }
}
