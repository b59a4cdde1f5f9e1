//! Redaction of secret arguments, such as passwords, in SLOWLOG and MONITOR. They are replaced by [`REDACTED`].
//!
//! Options are read as the command reads them. From an unknown option on, all is hidden: a
//! mistyped command is logged, too, and its password could be anywhere.

use config::catalogue;
use config::change::is_secret;
use engine::command::args::Args;
use engine::command::table::{find_row, table};
use engine::command::traits::{OptionValues as Values, SecretOptions, Secrets};

/// Replacement for a secret argument.
pub const REDACTED: &[u8] = b"(redacted)";

/// Arguments of a command with secrets redacted.
pub fn shown<'a>(args: Args<'a>) -> impl Iterator<Item = &'a [u8]> {
    let (fixed, mut options) = grammar(args);
    let mut due = Values::Public(fixed);
    args.iter().map(move |word| {
        let is_public;
        (is_public, due) = match due {
            Values::Public(left @ 1..) => (true, Values::Public(left - 1)),
            Values::Secret(left @ 1..) => (false, Values::Secret(left - 1)),
            _ => match options(&word.to_ascii_lowercase()) {
                Some(values) => (true, values),
                None => (false, Values::Secret(usize::MAX)),
            },
        };
        if matches!(due, Values::Keys) {
            options = migrate_key;
        }
        if is_public { word } else { REDACTED }
    })
}

/// The number of words before the options of a command, and these options.
fn grammar(all: Args<'_>) -> (usize, SecretOptions) {
    let mut start = 0;
    loop {
        match secrets_at(all, start) {
            Some(Secrets::From(at)) => return (start + usize::from(at), |_| None),
            Some(Secrets::InOptions(at, options)) => return (start + usize::from(at), options),
            // For example, clients of a cluster ask for the keys of MIGRATE.
            Some(Secrets::InCommand(at)) => start += usize::from(at),
            None => return (all.len(), |_| None),
        }
    }
}

/// The secrets of the command that begins at the word `start`, even if this server can't run it.
fn secrets_at(all: Args<'_>, start: usize) -> Option<Secrets> {
    let called = all.get(start)?;
    let row = match table().top(called) {
        Some(command) => table().row(command),
        None => table().find_in_any_mode(called)?,
    };
    match row.is_container() {
        true => find_row(row.subcommands, all.get(start + 1)?)?.secrets(),
        false => row.secrets(),
    }
}

/// The values that follow an option of HELLO.
pub fn hello_option(name: &[u8]) -> Option<Values> {
    match name {
        b"auth" => Some(Values::Secret(2)),
        b"setname" => Some(Values::Public(1)),
        _ => None,
    }
}

/// The values that follow an option of MIGRATE.
pub fn migrate_option(name: &[u8]) -> Option<Values> {
    match name {
        b"copy" | b"replace" => Some(Values::Public(0)),
        b"auth" => Some(Values::Secret(1)),
        b"auth2" => Some(Values::Secret(2)),
        b"keys" => Some(Values::Keys),
        _ => None,
    }
}

/// A login after KEYS is taken for keys, but was hardly meant so.
fn migrate_key(key: &[u8]) -> Option<Values> {
    Some(match key {
        b"auth" | b"auth2" => Values::Secret(usize::MAX),
        _ => Values::Keys,
    })
}

/// The value that follows a parameter of CONFIG SET.
pub fn parameter(name: &[u8]) -> Option<Values> {
    match is_secret(name) {
        true => Some(Values::Secret(1)),
        false => catalogue::find(name).map(|_| Values::Public(1)),
    }
}

/// The values that follow an option of SENTINEL SET or SENTINEL CONFIG SET.
pub fn sentinel_option(name: &[u8]) -> Option<Values> {
    match name {
        b"auth-pass" | b"sentinel-pass" => Some(Values::Secret(1)),
        // The new name of a command protects it as a password does.
        b"rename-command" => Some(Values::Secret(2)),
        b"auth-user"
        | b"quorum"
        | b"down-after-milliseconds"
        | b"failover-timeout"
        | b"parallel-syncs"
        | b"master-reboot-down-after-period"
        | b"notification-script"
        | b"client-reconfig-script"
        | b"sentinel-user"
        | b"announce-ip"
        | b"announce-port"
        | b"resolve-hostnames"
        | b"announce-hostnames"
        | b"loglevel" => Some(Values::Public(1)),
        _ => None,
    }
}
