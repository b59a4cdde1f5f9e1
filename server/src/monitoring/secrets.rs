//! Redaction of secret arguments, such as passwords, in SLOWLOG and MONITOR. They are replaced by [`REDACTED`].
//!
//! Options are read as the command reads them. From an unknown option on, all is hidden: a
//! mistyped command is logged, too, and its password could be anywhere.

use engine::command::args::Args;
use engine::command::table::{find_row, table};
use engine::command::traits::{OptionValues as Values, SecretOptions, Secrets};

use crate::commands::find_in_any_mode;
use config::catalogue;
use config::change::is_secret;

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
        None => find_in_any_mode(called)?,
    };
    match row.is_container() {
        true => find_row(row.subcommands, all.get(start + 1)?)?.secrets(),
        false => row.secrets(),
    }
}

pub(crate) fn hello_option(name: &[u8]) -> Option<Values> {
    match name {
        b"auth" => Some(Values::Secret(2)),
        b"setname" => Some(Values::Public(1)),
        _ => None,
    }
}

pub(crate) fn migrate_option(name: &[u8]) -> Option<Values> {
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

pub(crate) fn parameter(name: &[u8]) -> Option<Values> {
    match is_secret(name) {
        true => Some(Values::Secret(1)),
        false => catalogue::find(name).map(|_| Values::Public(1)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use engine::command::args::OwnedArgs;

    fn shows(line: &str) -> String {
        crate::commands::register();
        let args: OwnedArgs = line.split(' ').map(str::as_bytes).collect();
        let words: Vec<&[u8]> = shown(args.as_args()).collect();
        String::from_utf8(words.join(&b' ')).expect("text")
    }

    #[test]
    fn no_other_word_makes_a_password_visible() {
        // Words with `!` must be hidden, and all others shown.
        for line in [
            "HELLO 2 SETNAME auth AUTH !u !p",
            "hello 3 auth !setname !p auth !auth !q setname n",
            "hello auth !u !p",
            "hello 3 !auht !u !p",
            "auth !u !two !words",
            "migrate h 1 k 0 5 auth !auth2 copy auth2 !auth !p auth !q",
            "migrate h 1 auth 0 5 auth2 !keys !p",
            "migrate h 1 k 0 auth !p",
            "migrate h 1  0 5 keys a copy auth !p",
            "config set maxmemory requirepass !p",
            "config set requirepass !two !words",
            "config set !requirpass !p",
            "config set TLS-KEY-FILE-PASS !p hz 5 tls-client-key-file-pass !q",
            "sentinel set main !auth-pass !p",
            "sentinel config set !sentinel-pass !p",
            "command getkeys migrate h 1 k 0 5 auth !p",
            "acl dryrun u command getkeysandflags auth !p",
            "acl dryrun",
        ] {
            let hide = |word| {
                if str::starts_with(word, '!') {
                    "(redacted)"
                } else {
                    word
                }
            };
            let expected: Vec<_> = line.split(' ').map(hide).collect();
            assert_eq!(shows(&line.replace('!', "")), expected.join(" "));
        }
    }

    #[test]
    fn passwords_are_hidden() {
        assert_eq!(shows("AUTH a"), "AUTH (redacted)");
        assert_eq!(shows("auth a b"), "auth (redacted) (redacted)");
        assert_eq!(
            shows("hello 2 AUTH a b SETNAME c"),
            "hello 2 AUTH (redacted) (redacted) SETNAME c"
        );
        assert_eq!(shows("hello 2 auth a"), "hello 2 auth (redacted)");
        assert_eq!(
            shows("config set requirepass a maxmemory 1 masterauth b"),
            "config set requirepass (redacted) maxmemory 1 masterauth (redacted)"
        );
        assert_eq!(shows("config get requirepass"), "config get requirepass");
        assert_eq!(
            shows("acl setuser a b"),
            "acl setuser (redacted) (redacted)"
        );
        assert_eq!(
            shows("migrate h 1 k 0 5 AUTH2 u p KEYS x"),
            "migrate h 1 k 0 5 AUTH2 (redacted) (redacted) KEYS x"
        );
        assert_eq!(shows("set auth x"), "set auth x");
    }
}
