//! `audit-log`: the commands that it records, and its lines.
//!
//! Invariant: a line has no password and no stored value. So arguments are left out unless their command is known to have neither.

use super::identity::{ClientIdentity, shortened};
use super::secrets::{REDACTED, shown};
use config::change::is_secret;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::id::Known;
use engine::command::table::{CommandId, table};
use engine::command::traits::{Secrets, Traits};
use engine::resp::words::push_quoted;
use engine::shard::DbIndex;
use engine::user_data::UserData;
use parking_lot::Mutex;
use runtime::clock::Instant;
use std::time::Duration;

/// Number of words of a command that a line has at most.
const MAX_WORDS: usize = 32;

/// Number of failed logins that get a line in each [`LOGIN_PERIOD`]. Anyone who reaches a port could otherwise fill the disk.
const MAX_LOGGED_LOGINS: u64 = 32;
const LOGIN_PERIOD: Duration = Duration::from_secs(60);

/// The beginning of the current period, and the number of its failed logins.
static FAILED_LOGINS: Mutex<Option<(Instant, u64)>> = Mutex::new(None);

/// True for administrative commands, and for writes that name no keys, such as FLUSHALL.
pub fn is_audited(command: CommandId) -> bool {
    let row = table().row(command);
    let is_wanted = row.flags.contains(Flags::ADMIN)
        || row.flags.contains(Flags::WRITE) && row.keys.is_empty()
        || row.flags.contains(Flags::DEFINES_INDEX)
        || row.has(Traits::AUDITED);
    let is_question_of_node = row.has(Traits::FROM_NODES) && !row.flags.contains(Flags::WRITE);
    is_wanted && !row.has(Traits::ROUTINE) && !is_question_of_node
}

/// The text of an audited command: its name, the arguments that may be shown, and its database.
pub fn describe(command: CommandId, db: DbIndex, args: &Args<'_>) -> String {
    let mut text = table()
        .full_name(command)
        .to_string()
        .replace('|', " ")
        .to_uppercase();
    let first = if table().parent(command).is_some() {
        2
    } else {
        1
    };
    let end = (first + public_arguments(command))
        .min(MAX_WORDS)
        .min(args.len());
    // Other reports hide the names of users, but an audit needs them.
    let names_user = matches!(table().row(command).secrets(), Some(Secrets::From(2)));
    let has_only_names = table().by_original_name(b"acl|deluser") == Some(command);
    for (index, word) in shown(*args).enumerate().take(end).skip(first) {
        let word = if may_be_misplaced_secret(args, index) {
            REDACTED
        } else if has_only_names || names_user && index == 2 {
            args.at(index)
        } else {
            word
        };
        let mut quoted = String::new();
        push_quoted(&mut quoted, shortened(word));
        text += &format!(" {}", UserData(quoted));
    }
    if end < args.len() {
        text += &format!(" ({} more)", args.len() - end);
    }
    format!("{text} in database {}", db.0)
}

/// True for a word that looks like a password, whatever its command expects there. Mistyped commands are logged, too.
fn may_be_misplaced_secret(args: &Args<'_>, index: usize) -> bool {
    let word = args.at(index);
    let is_rule = word.iter().any(|byte| b"><#!".contains(byte));
    let is_url = word.windows(3).any(|part| part == b"://");
    let follows_option = args.is(index - 1, "auth") || args.is(index.saturating_sub(2), "auth2");
    is_rule || is_url || follows_option || is_secret(&args.at(index - 1).to_ascii_lowercase())
}

/// The text of a described command that was refused. Only the error's code is shown, as the rest may quote arguments.
pub fn refused(command: &str, error: &CommandError) -> String {
    let code = error.line().split(' ').next().unwrap_or_default();
    format!("{command} refused with {code}")
}

/// Number of a command's first arguments that can't be stored values or code.
fn public_arguments(command: CommandId) -> usize {
    let row = table().row(command);
    match row.secrets() {
        Some(Secrets::InCommand(_)) => 1,
        _ if row.flags.contains(Flags::PROTECTED) || row.has(Traits::FROM_NODES) => 0,
        _ if row.flags.contains(Flags::ADMIN)
            || row.has(Traits::AUDITED)
            || row.acl.contains(Acl::KEYSPACE) =>
        {
            MAX_WORDS
        }
        // The name of an index or a library.
        _ if row.acl.contains(Acl::SEARCH) || command.is(Known::FunctionDelete) => 1,
        _ => 0,
    }
}

/// Logs an event with its client. It is a warning, so that no usual `loglevel` hides it.
pub fn log(event: &str, client: &ClientIdentity) {
    tracing::warn!(
        client = client.id,
        peer = client.peer,
        "Audit: {event}, by {}",
        client.logged()
    );
}

/// Logs a failed login. `user` is None unless it exists: people type their password in the place of the name.
pub fn log_failed_login(user: Option<&[u8]>, client: &ClientIdentity) {
    let count = count_failed_login();
    if count == MAX_LOGGED_LOGINS + 1 {
        tracing::warn!(
            "Audit: further logins have failed. For up to a minute, only ACL LOG and acl_access_denied_auth count them"
        );
    }
    if count > MAX_LOGGED_LOGINS {
        return;
    }
    match user {
        Some(name) => log(
            &format!(
                "failed login as {}",
                UserData(shortened(name).escape_ascii())
            ),
            client,
        ),
        None => log("failed login as an unknown user", client),
    }
}

/// Counts a failed login, and returns its number within the current period.
fn count_failed_login() -> u64 {
    let mut period = FAILED_LOGINS.lock();
    period.take_if(|(begun, _)| begun.elapsed() >= LOGIN_PERIOD);
    let (_, count) = period.get_or_insert_with(|| (Instant::now(), 0));
    *count += 1;
    *count
}
