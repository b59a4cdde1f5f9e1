//! COMMAND GETKEYS and COMMAND GETKEYSANDFLAGS: extract the keys from the arguments of a command.
//!
//! Usually the key specifications determine the keys. Where a specification does not cover all keys (`incomplete`) or their use
//! (`variable_flags`), the arguments are parsed instead.

use engine::command::args::Args;
use engine::command::key_arguments::keys_of;
use engine::resp::reply::ReplyWriter;

use super::Done;
use super::describe::statuses;
use crate::commands::call::{Answered, Call};

/// COMMAND GETKEYS command [arg ..]
pub(super) fn get_keys(_: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let words = args.skip(2);
    let keys = keys_of(&words)?;
    reply.array(keys.len());
    keys.into_iter()
        .for_each(|(at, _)| reply.bulk(words.at(at)));
    Ok(Answered::Now)
}

/// COMMAND GETKEYSANDFLAGS command [arg ..]
pub(super) fn get_keys_and_flags(
    _: &mut Call<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Done {
    let words = args.skip(2);
    let keys = keys_of(&words)?;
    reply.array(keys.len());
    for (at, flags) in keys {
        reply.array(2);
        reply.bulk(words.at(at));
        statuses(&flags.names().collect::<Vec<_>>(), reply);
    }
    Ok(Answered::Now)
}

#[cfg(test)]
mod tests {
    use super::*;
    use engine::command::args::OwnedArgs;
    use engine::command::error::CommandError;
    use engine::command::key_arguments::Found;

    fn keys(line: &str) -> Result<String, CommandError> {
        crate::commands::register();
        let words: OwnedArgs = line.split(' ').map(str::as_bytes).collect();
        let words = words.as_args();
        let text = |(at, flags): Found| {
            let names: Vec<&str> = flags.names().collect();
            format!(
                "{}:{}",
                String::from_utf8_lossy(words.at(at)),
                names.join(",")
            )
        };
        Ok(keys_of(&words)?
            .into_iter()
            .map(text)
            .collect::<Vec<_>>()
            .join(" "))
    }

    #[test]
    fn keys_are_returned_with_their_use() {
        for (line, expected) in [
            ("get key", "key:RO,access"),
            ("set k 1", "k:OW,update"),
            ("set k get", "k:OW,update"),
            ("set k 1 ex 5 GET", "k:RW,access,update"),
            ("mset a 1 b 2", "a:OW,update b:OW,update"),
            ("memory usage key", "key:RO"),
        ] {
            assert_eq!(keys(line).unwrap(), expected, "{line}");
        }
    }

    #[test]
    fn errors_are_those_of_redis() {
        for (line, error) in [
            ("nope a", "ERR Invalid command specified"),
            ("memory nope", "ERR Invalid command specified"),
            ("ping", "ERR The command has no key arguments"),
            ("memory", "ERR The command has no key arguments"),
            (
                "get",
                "ERR Invalid number of arguments specified for command",
            ),
        ] {
            assert_eq!(keys(line).unwrap_err().line(), error, "{line}");
        }
    }

    #[test]
    fn arguments_are_parsed_where_specifications_are_incomplete() {
        crate::commands::register();
        let at = |line: &str| -> Vec<usize> {
            let words: OwnedArgs = line.split(' ').map(str::as_bytes).collect();
            keys_of(&words.as_args())
                .unwrap()
                .into_iter()
                .map(|(at, _)| at)
                .collect()
        };
        assert_eq!(at("sort k by store get store store a store b"), [1, 9]);
        assert_eq!(at("sort k limit 0 store"), [1]);
        assert_eq!(at("migrate h p k 0 5"), [3]);
        assert_eq!(at("migrate h p  0 5 auth keys keys a b"), [9, 10]);
        assert_eq!(keys("bitfield a get u8 0").unwrap(), "a:RO,access");
    }
}
