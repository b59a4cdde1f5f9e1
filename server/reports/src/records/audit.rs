//! `audit-log`: the commands that it records, and its lines.
//!
//! Invariant: a line has no password and no stored value. So arguments are left out unless their command is known to have neither.

use super::identity::{ClientIdentity, MAX_NAME_BYTES, shortened};
use super::secrets::{REDACTED, shown};
use acl::user::User;
use acl::users::NewChannels;
use config::change::is_secret;
use config::topic::security::AUDIT_TARGET;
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

/// Number of arguments that a line has at most, unless its command has changed parameters or users.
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

/// The place in which a client has called a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Within {
    /// A request of its own.
    Request,
    /// MULTI.
    Transaction,
    /// A script or a function.
    Script,
}

/// What has come of a command. Of an error only the code is kept, as the rest may quote arguments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It has run without an error.
    Done,
    /// It has run, and has replied with an error.
    Failed(String),
    /// It was not allowed to run.
    Refused(String),
    /// Another server runs it.
    Forwarded,
    /// It is about to run, and may end the process.
    Begun,
    /// Its client has left before the reply. The command may have run.
    Unknown,
}

impl Outcome {
    /// The outcome of a command with this reply.
    pub fn of_reply(reply: &[u8]) -> Self {
        match reply.strip_prefix(b"-") {
            Some(error) => Outcome::Failed(code_of(error)),
            None => Outcome::Done,
        }
    }

    /// The outcome of a command that a check has stopped.
    pub fn refused(error: &CommandError) -> Self {
        Outcome::Refused(code_of(error.line().as_bytes()))
    }

    fn name_and_code(&self) -> (&'static str, Option<&str>) {
        match self {
            Outcome::Done => ("done", None),
            Outcome::Failed(code) => ("failed", Some(code)),
            Outcome::Refused(code) => ("refused", Some(code)),
            Outcome::Forwarded => ("forwarded", None),
            Outcome::Begun => ("begun", None),
            Outcome::Unknown => ("unknown", None),
        }
    }
}

fn code_of(error: &[u8]) -> String {
    let code = error
        .iter()
        .take_while(|byte| byte.is_ascii_alphanumeric() || **byte == b'_');
    code.map(|&byte| char::from(byte)).collect()
}

/// A call of an audited command, without its secrets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditedCall {
    name: String,
    /// The first arguments.
    shown: Vec<Vec<u8>>,
    has_rules: bool,
    argument_count: usize,
    db: DbIndex,
    within: Within,
}

impl AuditedCall {
    /// Describes a call in the database `db`.
    pub fn new(command: CommandId, db: DbIndex, args: &Args<'_>, within: Within) -> Self {
        let name = table().full_name(command).to_string();
        let first = 1 + usize::from(table().parent(command).is_some());
        let is_named = |name: &[u8]| table().by_original_name(name) == Some(command);
        let (has_rules, has_only_names) = (is_named(b"acl|setuser"), is_named(b"acl|deluser"));
        // Other reports hide the names of users, but an audit needs them.
        let names_user = matches!(table().row(command).secrets(), Some(Secrets::From(2)));
        let words = shown(*args).enumerate().skip(first);
        let words = words.take(public_arguments(command)).map(|(index, word)| {
            let is_name = has_only_names || names_user && index == first;
            let word = if has_rules && index > first {
                &rule_without_secret(args.at(index))
            } else if is_name && !args.at(index).starts_with(b">") {
                args.at(index)
            } else if may_be_misplaced_secret(args, index) {
                REDACTED
            } else {
                word
            };
            // The end of a long rule may give more than its beginning.
            if has_rules {
                word
            } else {
                word.get(..=MAX_NAME_BYTES).unwrap_or(word)
            }
            .to_vec()
        });
        AuditedCall {
            name: name.replace('|', " ").to_uppercase(),
            shown: words.collect(),
            has_rules,
            argument_count: args.len().saturating_sub(first),
            db,
            within,
        }
    }

    /// Writes the line of this call.
    pub fn log(&self, outcome: &Outcome, client: &ClientIdentity) {
        let arguments = self.arguments(outcome);
        let space = if arguments.is_empty() { "" } else { " " };
        let (outcome_name, error) = outcome.name_and_code();
        let result = match (outcome, error) {
            (Outcome::Done, _) => String::new(),
            (Outcome::Unknown, _) => " with an unknown outcome".to_owned(),
            (_, Some(code)) => format!(" {outcome_name} with {code}"),
            (_, None) => format!(" {outcome_name}"),
        };
        let (within, place) = match self.within {
            Within::Request => (None, ""),
            Within::Transaction => (Some("transaction"), " in a transaction"),
            Within::Script => (Some("script"), " in a script"),
        };
        tracing::warn!(
            target: AUDIT_TARGET,
            audit = self.name,
            arguments,
            database = self.db.0,
            outcome = outcome_name,
            error,
            within,
            user = %UserData(client.user.escape_ascii()),
            client = client.id,
            peer = client.peer,
            "Audit: {}{space}{arguments} in database {}{result}{place}, by {}",
            self.name,
            self.db.0,
            client.logged()
        );
    }

    fn arguments(&self, outcome: &Outcome) -> String {
        // Any user can have a command refused, so that line must stay short.
        let is_refused = matches!(outcome, Outcome::Refused(_));
        let count = self
            .shown
            .len()
            .min(if is_refused { MAX_WORDS } else { usize::MAX });
        let quoted = |word: &Vec<u8>| {
            let is_cut = word.len() > MAX_NAME_BYTES && (is_refused || !self.has_rules);
            let mut quoted = String::new();
            push_quoted(&mut quoted, if is_cut { shortened(word) } else { word });
            format!("{}{}", UserData(quoted), if is_cut { "..." } else { "" })
        };
        let hidden = self.argument_count - count;
        let rest = (hidden > 0).then(|| format!("({hidden} more)"));
        Vec::from_iter(self.shown[..count].iter().map(quoted).chain(rest)).join(" ")
    }
}

/// A word of ACL SETUSER as the log shows it. A word that is no valid rule may be a mistyped password.
fn rule_without_secret(word: &[u8]) -> Vec<u8> {
    if let [sign @ (b'>' | b'<' | b'#' | b'!'), ..] = word {
        return [&[*sign], REDACTED].concat();
    }
    // A selector is one word with several rules, or is spread over several words.
    let is_public_rule = |part: &[u8]| {
        let rule = part.strip_prefix(b"(").unwrap_or(part);
        let rule = rule.strip_suffix(b")").unwrap_or(rule);
        let mut user = User::new(b"", 0, NewChannels::None);
        let is_valid = user.apply(rule, NewChannels::None).is_ok();
        is_valid && user.passwords().hashes().is_empty()
    };
    if word.split(|byte| *byte == b' ').all(is_public_rule) {
        word.to_vec()
    } else {
        REDACTED.to_vec()
    }
}

/// True for a word that looks like a password, whatever its command expects there. Mistyped commands are logged, too.
fn may_be_misplaced_secret(args: &Args<'_>, index: usize) -> bool {
    let word = args.at(index);
    let is_rule = word.iter().any(|byte| b"><#!".contains(byte));
    let is_url = word.windows(3).any(|part| part == b"://");
    let follows_option = args.is(index - 1, "auth") || args.is(index.saturating_sub(2), "auth2");
    is_rule || is_url || follows_option || is_secret(&args.at(index - 1).to_ascii_lowercase())
}

/// Number of a command's first arguments that can't be stored values or code.
fn public_arguments(command: CommandId) -> usize {
    let row = table().row(command);
    match row.secrets() {
        Some(Secrets::InCommand(_)) => 1,
        _ if row.flags.contains(Flags::PROTECTED) || row.has(Traits::FROM_NODES) => 0,
        // These commands change parameters and users. A limit would let the last change pass unseen.
        Some(_) if row.flags.contains(Flags::ADMIN) => usize::MAX,
        _ if row.flags.contains(Flags::ADMIN)
            || row.has(Traits::AUDITED)
            || row.acl.contains(Acl::KEYSPACE) =>
        {
            MAX_WORDS
        }
        // The name of an index, and the option that deletes its documents or the other name of an alias.
        _ if row.flags.contains(Flags::DEFINES_INDEX) => 2,
        // The name of an index or a library.
        _ if row.acl.contains(Acl::SEARCH) || command.is(Known::FunctionDelete) => 1,
        _ => 0,
    }
}

/// Logs that a script has called more distinct commands than were kept.
pub fn log_further_calls(client: &ClientIdentity) {
    log_event(
        "further commands",
        "unknown",
        "further commands in a script",
        client,
    );
}

/// Logs that a client has turned the audit log on. Its command was not audited, as the log was off when it came.
pub fn log_start(client: &ClientIdentity) {
    log_event("start", "done", "the audit log is turned on", client);
}

fn log_event(name: &str, outcome: &str, text: &str, client: &ClientIdentity) {
    tracing::warn!(
        target: AUDIT_TARGET,
        audit = name,
        outcome,
        client = client.id,
        peer = client.peer,
        "Audit: {text}, by {}",
        client.logged()
    );
}

/// Logs a failed login. `user` is None unless it exists: people type their password in the place of the name.
pub fn log_failed_login(user: Option<&[u8]>, client: &ClientIdentity) {
    let count = count_failed_login();
    if count == MAX_LOGGED_LOGINS + 1 {
        tracing::warn!(
            target: AUDIT_TARGET,
            audit = "further logins",
            outcome = "failed",
            "Audit: further logins have failed. For up to a minute, only ACL LOG and acl_access_denied_auth count them"
        );
    }
    if count > MAX_LOGGED_LOGINS {
        return;
    }
    let user = user.map_or("an unknown user".to_owned(), |name| {
        UserData(shortened(name).escape_ascii()).to_string()
    });
    log_event(
        "login",
        "failed",
        &format!("failed login as {user}"),
        client,
    );
}

/// Counts a failed login, and returns its number within the current period.
fn count_failed_login() -> u64 {
    let mut period = FAILED_LOGINS.lock();
    period.take_if(|(begun, _)| begun.elapsed() >= LOGIN_PERIOD);
    let (_, count) = period.get_or_insert_with(|| (Instant::now(), 0));
    *count += 1;
    *count
}
