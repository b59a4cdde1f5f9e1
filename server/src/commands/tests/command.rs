//! COMMAND, over all rows.

use engine::command::args::OwnedArgs;
use engine::command::error::CommandError;
use engine::command::key_arguments::{Found, keys_of};
use engine::command::listing::{listed, subcommands};
use engine::command::table::table;
use engine::resp::elements::element_len;
use engine::resp::reply::{Protocol, ReplyWriter};
use engine::session::command::explain;

#[test]
fn docs_of_every_command_are_valid_in_both_protocols() {
    crate::commands::register(&data_commands::rows());
    for protocol in [Protocol::Resp2, Protocol::Resp3] {
        for id in table().ids() {
            let mut bytes = Vec::new();
            explain(id, &mut ReplyWriter::new(&mut bytes, protocol));
            assert_eq!(
                element_len(&bytes),
                Some(bytes.len()),
                "{}",
                table().full_name(id)
            );
        }
    }
}

#[test]
fn every_command_has_summary_version_and_group() {
    crate::commands::register(&data_commands::rows());
    for id in table().ids() {
        let docs = table().row(id).docs;
        let name = table().full_name(id);
        assert!(
            !docs.summary.is_empty() && !docs.summary.ends_with('.'),
            "{name}"
        );
        assert!(
            docs.since.split('.').count() == 3 && !docs.group.is_empty(),
            "{name}"
        );
    }
}

fn keys(line: &str) -> Result<String, CommandError> {
    crate::commands::register(&data_commands::rows());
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
    crate::commands::register(&data_commands::rows());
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

#[test]
fn full_names_are_found_ignoring_case() {
    crate::commands::register(&data_commands::rows());
    for name in ["get", "GET", "command|count", "Command|INFO"] {
        assert!(listed(name.as_bytes()).is_some(), "{name}");
    }
    for name in [
        "get|key",
        "nope",
        "command|nope",
        "command|info|x",
        "debug|sleep",
        "",
    ] {
        assert!(listed(name.as_bytes()).is_none(), "{name}");
    }
    let command = table().top(b"command").unwrap();
    assert_eq!(subcommands(command).len(), 7);
    assert!(
        table().top(b"command|count").is_none(),
        "a full name is no word of a client's"
    );
}
