//! Arguments of MIGRATE.

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::keys::KeyFlags;
use engine::command::number::integer;
use std::time::Duration;

/// Timeout that is used if the client's timeout is 0 or negative.
const TIMEOUT: Duration = Duration::from_secs(1);

const KEY_AND_KEYS: CommandError = CommandError::new(
    "ERR When using MIGRATE KEYS option, the key argument must be set to the empty string",
);

/// Flags of the keys.
pub const MOVED: KeyFlags = KeyFlags::RW.union(KeyFlags::ACCESS).union(KeyFlags::DELETE);

/// Host and port of the target server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Address {
    pub(super) host: String,
    pub(super) port: u16,
}

/// Parsed arguments of MIGRATE.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MigrateOptions {
    pub(super) address: Address,
    /// Database on the target server.
    pub(super) db: i64,
    /// Timeout for connecting, and for each read and write.
    pub(super) timeout: Duration,
    /// True if the keys also stay here (COPY).
    pub copies: bool,
    /// True if the keys replace existing keys of the target (REPLACE).
    pub(super) replaces: bool,
    /// True if the target gets RESTORE-ASKING, which it accepts for a slot that it is still importing.
    pub is_asking: bool,
    /// True if the connection uses TLS.
    pub is_encrypted: bool,
    /// Credentials for the target: none, a password, or a user name and a password.
    pub(super) login: Vec<Box<[u8]>>,
    /// The keys to move.
    pub keys: Vec<Box<[u8]>>,
}

impl MigrateOptions {
    /// Errors: unknown or incomplete options, a key argument together with KEYS, invalid numbers.
    pub fn parse(args: &Args<'_>) -> Result<MigrateOptions, CommandError> {
        let owned = |first: usize, end: usize| -> Vec<Box<[u8]>> {
            (first..end).map(|at| args.at(at).into()).collect()
        };
        let text = |at: usize| String::from_utf8_lossy(args.at(at)).into_owned();
        let mut options = MigrateOptions {
            address: Address {
                host: text(1),
                // An invalid port becomes 0, so that connecting to it fails, as in Redis.
                port: text(2).parse().unwrap_or(0),
            },
            db: 0,
            timeout: TIMEOUT,
            copies: false,
            replaces: false,
            is_asking: false,
            is_encrypted: false,
            login: Vec::new(),
            keys: owned(3, 4),
        };
        let mut at = 6;
        while at < args.len() {
            let behind = args.len() - at - 1;
            match () {
                () if args.is(at, "copy") => options.copies = true,
                () if args.is(at, "replace") => options.replaces = true,
                () if args.is(at, "auth") && behind >= 1 => {
                    options.login = owned(at + 1, at + 2);
                    at += 1;
                }
                () if args.is(at, "auth2") && behind >= 2 => {
                    options.login = owned(at + 1, at + 3);
                    at += 2;
                }
                () if args.is(at, "keys") && !args.at(3).is_empty() => return Err(KEY_AND_KEYS),
                () if args.is(at, "keys") => {
                    options.keys = owned(at + 1, args.len());
                    break;
                }
                () => return Err(CommandError::SYNTAX),
            }
            at += 1;
        }
        let timeout = integer(args.at(5))?;
        if let Ok(millis @ 1..) = u64::try_from(timeout) {
            options.timeout = Duration::from_millis(millis);
        }
        options.db = integer(args.at(4))?;
        Ok(options)
    }
}

/// Finds the keys of MIGRATE: those after KEYS, or else the third argument, even if it is empty.
pub fn find_keys(args: &Args<'_>) -> Option<Vec<(usize, KeyFlags)>> {
    let single = args.get(3)?;
    if !single.is_empty() {
        return Some(vec![(3, MOVED)]);
    }
    let mut at = 6;
    while at < args.len() {
        if args.is(at, "keys") {
            return Some((at + 1..args.len()).map(|key| (key, MOVED)).collect());
        }
        at += match () {
            () if args.is(at, "auth") => 2,
            () if args.is(at, "auth2") => 3,
            () => 1,
        };
    }
    Some(vec![(3, MOVED)])
}

#[cfg(test)]
mod tests {
    use super::*;
    use engine::command::args::OwnedArgs;
    use std::borrow::Cow;

    fn parse(line: &str) -> Result<MigrateOptions, CommandError> {
        let args: OwnedArgs = line.split(' ').map(str::as_bytes).collect();
        MigrateOptions::parse(&args.as_args())
    }

    #[test]
    fn options_stand_in_any_order_before_keys() {
        let options =
            parse("migrate h 1  2 0 replace auth2 keys copy copy keys copy b").expect("right");
        assert!(options.copies && options.replaces);
        assert_eq!((options.db, options.timeout), (2, TIMEOUT));
        let texts = |words: &[Box<[u8]>]| {
            let words = words.iter().map(|word| String::from_utf8_lossy(word));
            words.map(Cow::into_owned).collect::<Vec<_>>()
        };
        assert_eq!(texts(&options.login), ["keys", "copy"]);
        assert_eq!(texts(&options.keys), ["copy", "b"]);
        assert_eq!(
            texts(&parse("migrate h 1 k 2 70").expect("right").keys),
            ["k"]
        );
    }

    #[test]
    fn the_checked_keys_are_the_moved_keys() {
        const WORDS: [&str; 6] = ["", "k", "keys", "auth", "auth2", "copy"];
        let mut lines = vec![
            "migrate h 1  0 0".to_owned(),
            "migrate h 1 k 0 0".to_owned(),
        ];
        while let Some(line) = lines.pop() {
            let args: OwnedArgs = line.split(' ').map(str::as_bytes).collect();
            let args = args.as_args();
            if let Ok(options) = MigrateOptions::parse(&args) {
                let found = find_keys(&args).expect("the call is valid");
                let keys: Vec<Box<[u8]>> =
                    found.iter().map(|(at, _)| args.at(*at).into()).collect();
                assert_eq!(keys, options.keys, "{line}");
            }
            if args.len() < 11 {
                lines.extend(WORDS.map(|word| format!("{line} {word}")));
            }
        }
    }

    #[test]
    fn errors_are_those_of_redis() {
        for (line, error) in [
            ("migrate h 1 k 0 0 nope", "ERR syntax error"),
            ("migrate h 1 k 0 0 auth", "ERR syntax error"),
            ("migrate h 1 k 0 0 auth2 a", "ERR syntax error"),
            ("migrate h 1 k 0 0 keys a", KEY_AND_KEYS.line()),
            (
                "migrate h 1 k x 0",
                "ERR value is not an integer or out of range",
            ),
            (
                "migrate h 1 k 0 x",
                "ERR value is not an integer or out of range",
            ),
        ] {
            assert_eq!(parse(line).expect_err(line).line(), error, "{line}");
        }
    }
}
