//! Compares the command table with COMMAND INFO of redis-server 7.0.15, which must be installed.
//!
//! `data/command_table/differences.tsv` lists the differences with their reasons. The test fails for other differences, and for
//! entries that are none. A command whose row names a later version needs no entry.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufReader, Write};
use std::net::TcpStream;
use std::time::Duration;

use darter_tests::command_table::{Value, ask_ours, encode, read};
use darter_tests::real::Server;
use darter_tests::real::crowd::connect;
use darter_tests::real::replicas::info;
use engine::command::table::table;

/// Version of the reference.
const VERSION: &str = "7.0.15";
const DIFFERENCES: &str = include_str!("../../data/command_table/differences.tsv");
/// Elements of a description, in the order of COMMAND INFO.
const ELEMENTS: [&str; 10] = [
    "name",
    "arity",
    "flags",
    "first",
    "last",
    "step",
    "acl",
    "tips",
    "keys",
    "subcommands",
];

/// The reference server with a connection in RESP3.
struct Reference {
    connection: BufReader<TcpStream>,
    _server: Server,
}

impl Reference {
    fn start() -> Self {
        let server = Server::redis(&[]);
        let version = info(&mut connect(server.address()), "server", "redis_version");
        assert_eq!(version, VERSION, "version of the installed redis-server");
        let stream = TcpStream::connect(server.address()).expect("redis-server listens");
        stream
            .set_read_timeout(Some(Duration::from_secs(20)))
            .expect("the timeout can be set");
        let mut reference = Reference {
            connection: BufReader::new(stream),
            _server: server,
        };
        reference.ask(&["HELLO", "3"]);
        reference
    }

    fn ask(&mut self, words: &[&str]) -> Value {
        self.connection
            .get_mut()
            .write_all(&encode(words))
            .expect("redis-server reads");
        read(&mut self.connection)
    }
}

/// Descriptions by full name, including subcommands.
fn by_name(descriptions: Value) -> BTreeMap<String, Vec<Value>> {
    let mut found = BTreeMap::new();
    let Value::List(mut open) = descriptions else {
        panic!("COMMAND INFO does not return a list")
    };
    while let Some(description) = open.pop() {
        let Value::List(elements) = description else {
            continue;
        };
        assert_eq!(elements.len(), ELEMENTS.len());
        let Value::List(subcommands) = &elements[9] else {
            panic!("the subcommands are not a list")
        };
        open.extend(subcommands.iter().cloned());
        found.insert(elements[0].to_string(), elements);
    }
    found
}

fn is_newer_than_reference(name: &str) -> bool {
    let id = table()
        .by_full_name(name.as_bytes())
        .expect("it is our command");
    let numbers = |version: &str| -> Vec<u32> {
        version
            .split('.')
            .map(|part| part.parse().expect("a version has numbers"))
            .collect()
    };
    numbers(table().row(id).docs.since) > numbers(VERSION)
}

/// All differences as `command element ours theirs`. Lists of subcommands are compared one by one.
fn differences(
    ours: &BTreeMap<String, Vec<Value>>,
    theirs: &BTreeMap<String, Vec<Value>>,
) -> BTreeSet<[String; 4]> {
    let entry = |cells: [&str; 4]| cells.map(str::to_owned);
    let missing = theirs.keys().filter(|name| !ours.contains_key(*name));
    let mut found: BTreeSet<_> = missing
        .map(|name| entry([name, "name", "missing", "there"]))
        .collect();
    for (command, mine) in ours {
        let Some(other) = theirs.get(command) else {
            if !is_newer_than_reference(command) {
                found.insert(entry([command, "name", "there", "missing"]));
            }
            continue;
        };
        let pairs = mine.iter().zip(other).zip(ELEMENTS);
        for ((one, two), element) in pairs.filter(|(_, element)| *element != "subcommands") {
            if one != two {
                found.insert(entry([
                    command,
                    element,
                    &one.to_string(),
                    &two.to_string(),
                ]));
            }
        }
    }
    found
}

/// Entries of the list of differences. True marks optional ones, whose feature may be added at any time.
fn reviewed() -> BTreeMap<[String; 4], bool> {
    let lines = DIFFERENCES
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'));
    let entry = |line: &str| {
        let cells: Vec<&str> = line.split('\t').collect();
        let [command, element, ours, theirs, reason] = cells.as_slice() else {
            panic!("not five cells: {line}")
        };
        assert!(!reason.is_empty(), "the difference has no reason: {line}");
        (
            [*command, *element, *ours, *theirs].map(str::to_owned),
            reason.starts_with("later:"),
        )
    };
    lines.map(entry).collect()
}

#[test]
#[ignore = "starts redis-server"]
fn the_table_matches_the_reference() {
    server::commands::register(&data_commands::rows());
    let names: Vec<String> = table()
        .top_level()
        .map(|id| table().full_name(id).to_string())
        .collect();
    let request: Vec<&str> = ["COMMAND", "INFO"]
        .into_iter()
        .chain(names.iter().map(String::as_str))
        .collect();
    let ours = by_name(ask_ours(&request));
    let theirs = by_name(Reference::start().ask(&request));
    let (found, reviewed) = (differences(&ours, &theirs), reviewed());
    let unknown = found.iter().filter(|entry| !reviewed.contains_key(*entry));
    let unknown: String = unknown.map(|entry| entry.join("\t") + "\n").collect();
    let stale = reviewed
        .iter()
        .filter(|(entry, may_go)| !**may_go && !found.contains(*entry));
    let stale: String = stale.map(|(entry, _)| entry.join("\t") + "\n").collect();
    assert!(
        unknown.is_empty(),
        "unknown differences (command, element, ours, redis-server's):\n{unknown}"
    );
    assert!(
        stale.is_empty(),
        "listed differences that do not exist any more:\n{stale}"
    );
    assert!(ours.len() > 60, "only some command groups were compared");
}

#[test]
#[ignore = "starts redis-server"]
fn replies_have_the_structure_of_the_reference() {
    let mut reference = Reference::start();
    for words in [
        &["COMMAND", "INFO", "get", "nope", "get|x", "debug"][..],
        &["COMMAND", "GETKEYS", "mset", "a", "1", "b", "2"],
        &["COMMAND", "GETKEYSANDFLAGS", "set", "k", "v", "get"],
        &["COMMAND", "LIST", "FILTERBY", "ACLCAT", "nope"],
        &["COMMAND", "LIST", "FILTERBY", "PATTERN", "GETE*"],
    ] {
        assert_eq!(ask_ours(words), reference.ask(words), "{words:?}");
    }
}
