use super::*;
use crate::nodes::{NodeFlags, NodeInfo};
use crate::slots::Slot;

const A: &str = "a5e1b1a4ed7bb6e1ac5d3a51eb0a1e45a6da1c0a";
const B: &str = "b71f0e4bd5a9e5bfdbb3b1c0f2a5a1b1c2d3e4f5";
const C: &str = "c0ffee4bd5a9e5bfdbb3b1c0f2a5a1b1c2d3e4f5";

/// A file as Redis 7.2 writes it.
fn newer() -> String {
    format!(
        "{A} 127.0.0.1:7001@17001,host-a,tls-port=0,nodename=first,shard-id={C} myself,master - 0 0 3 connected 0-5460 7000 \
         [5->-{B}] [6000-<-{B}]\n\
         {B} 127.0.0.1:7002@17002,,tls-port=7102,shard-id={B} master,fail? - 1700000000000 1700000000001 2 connected 5461-6999\n\
         {C} :0@0,,tls-port=0,shard-id={C} slave,noaddr {A} 0 0 3 disconnected\n\
         vars currentEpoch 9 lastVoteEpoch 8\n"
    )
}

fn parse(text: &str) -> Result<NodesFile, String> {
    NodesFile::parse(text.as_bytes(), false).map_err(|fault| fault.to_string())
}

#[test]
fn a_file_is_written_as_it_was_read() {
    let mut file = parse(&newer()).unwrap();
    assert_eq!((file.current_epoch, file.last_vote_epoch), (9, 8));
    let [a, b, c] = &mut file.nodes[..] else {
        panic!("there are three nodes")
    };
    assert!(a.is_me() && a.slots.len() == 5462 && a.migrating.len() == 1);
    assert_eq!((b.endpoint.port, b.endpoint.tls_port), (7002, 7102));
    assert_eq!(b.flags, NodeFlags::PRIMARY | NodeFlags::SUSPECTED);
    assert_eq!((c.config_epoch, c.endpoint.address.as_ref()), (0, None));
    // The caller fills in the epoch of a replica's primary.
    c.config_epoch = 3;
    assert_eq!(file.write(), newer());
}

#[test]
fn older_files_are_read() {
    // Redis 7.0 writes no fields after the host name, and Redis 3 wrote no bus port.
    let text = format!(
        "{A} 127.0.0.1:7001@17001,host-a myself,master - 0 0 3 connected 5\n\n\n\
         {B} 127.0.0.1:7002 slave {A} 0 1 3 connected\nvars currentEpoch 1 lastVoteEpoch 0\n\n\0\0"
    );
    let file = parse(&text).unwrap();
    assert_eq!(file.current_epoch, 3);
    assert_eq!(file.nodes[0].group, None);
    assert_eq!(file.nodes[0].host_name.as_ref().unwrap().as_str(), "host-a");
    assert_eq!(file.nodes[1].endpoint.bus_port, 17002);
    let file = NodesFile::parse(text.as_bytes(), true).unwrap();
    let ports = |node: &NodeInfo| (node.endpoint.port, node.endpoint.tls_port);
    assert_eq!(ports(&file.nodes[0]), (0, 7001));
}

#[test]
fn errors_name_their_line() {
    let good = newer();
    for (from, to, error) in [
        (A, "a5e1", "line 1: a5e1 is no id of 40 characters"),
        (
            "master,fail?",
            "master,odd",
            "line 2: the flag odd is unknown",
        ),
        ("5461-6999", "5461-16384", "line 2: 16384 is no slot"),
        (
            " 0 0 3 disconnected",
            "",
            "line 3: it has 4 fields instead of at least 8",
        ),
        (
            "slave,noaddr",
            "myself,slave",
            "line 3: a second node is marked with \"myself\"",
        ),
        ("Epoch 8", "Epoch", "line 4: \"lastVoteEpoch\" has no value"),
        (
            "myself,",
            "",
            "the node that is marked with \"myself\" is missing",
        ),
    ] {
        let text = good.replacen(from, to, 1);
        assert_eq!(parse(&text), Err(error.to_owned()), "{to}");
    }
}

#[test]
fn a_truncated_file_loses_no_node_and_allows_no_second_vote() {
    let good = newer();
    let whole = parse(&good).unwrap();
    for end in 1..good.len() {
        match choose(Some(&good.as_bytes()[..end]), Some(good.as_bytes()), false) {
            Found::Before { file, .. } => assert_eq!(file, whole),
            Found::Current(file) => {
                assert_eq!(file.nodes, whole.nodes, "{end}");
                assert_eq!((file.current_epoch, file.last_vote_epoch), (9, 9), "{end}");
            }
            found => panic!("{end}: {found:?}"),
        }
    }
}

#[test]
fn generated_and_patched_files_that_redis_reads_are_used() {
    let (good, vars) = (newer(), "vars currentEpoch 9 lastVoteEpoch 8\n");
    let twice = format!("{B} 10.0.0.2:7002@17002 master - 0 0 2 connected 9000\nvars");
    for (from, to, flaw) in [
        ("Epoch 8\n", "Epoch 8", None),
        ("\n", "\r\n", None),
        ("myself,master", "\"myself,master\"", None),
        (vars, "", Some("\"vars currentEpoch ..\", is missing")),
        (
            "127.0.0.1:7001",
            "${POD_IP}:7001",
            Some("line 1: the address"),
        ),
        ("127.0.0.1:7002", "{{ip}}:7002", Some("line 2: the address")),
        ("7001@17001", "$PORT@17001", Some("$PORT is not a number")),
        (" 0 0 3 connected", " - 0 3 connected", Some("- is not a")),
        ("tls-port=0", "plain", Some("plain is not of the form")),
        (" 7000 ", " 7000 9-8 ", Some("9-8 is neither")),
        ("vars", &twice, Some("is there twice")),
    ] {
        let text = good.replacen(from, to, 1);
        for before in [None, Some(good.as_bytes())] {
            let Found::Current(file) = choose(Some(text.as_bytes()), before, false) else {
                panic!("{to:?} is refused");
            };
            assert_eq!((file.nodes.len(), file.nodes[0].slots.len()), (3, 5462));
            let flaws: Vec<String> = file.flaws.iter().map(ToString::to_string).collect();
            assert_eq!(flaws.len(), usize::from(flaw.is_some()), "{flaws:?}");
            assert!(flaw.is_none_or(|flaw| flaws[0].contains(flaw)), "{flaws:?}");
        }
    }
}

#[test]
fn a_generated_file_is_never_replaced_by_the_copy_of_another_node() {
    let (before, line) = (
        newer(),
        "127.0.0.1:7001@17001 myself,master - 0 0 0 connected",
    );
    let choose = |text: String| choose(Some(text.as_bytes()), Some(before.as_bytes()), false);
    for id in [A, B] {
        let found = choose(format!("{id} {line} 0-16383"));
        assert!(matches!(found, Found::Current(file) if file.nodes.len() == 1));
    }
    assert!(matches!(
        choose(format!("{B} {line} all")),
        Found::Damaged(_)
    ));
}

#[test]
fn the_kept_generation_replaces_a_damaged_file() {
    let good = newer();
    let (good, bad) = (good.as_bytes(), &good.as_bytes()[..300]);
    let file = NodesFile::parse(good, false).unwrap();
    assert_eq!(
        choose(Some(good), Some(bad), false),
        Found::Current(file.clone())
    );
    for damaged in [bad, b""] {
        let found = choose(Some(damaged), Some(good), false);
        assert!(matches!(found, Found::Before { file: before, .. } if before == file));
    }
    assert_eq!(choose(None, Some(good), false), Found::Nothing);
    assert_eq!(choose(Some(b""), None, false), Found::Nothing);
    assert!(matches!(
        choose(Some(bad), Some(bad), false),
        Found::Damaged(_)
    ));
}

#[test]
fn slots_are_sorted_into_ranges() {
    let file = parse(&newer().replace("0-5460 7000", "7000 3-5460 0-2")).unwrap();
    let ranges = file.nodes[0].slots.ranges();
    assert_eq!(ranges[0], (Slot::new(0).unwrap(), Slot::new(5460).unwrap()));
    assert!(file.write().contains(" 0-5460 7000 ["));
}
