//! A start, a replica, `darter check` and `darter backup` get the same damaged streams, and must come to the same verdict and data.

use std::fs;
use std::net::TcpListener;

use darter_tests::fuzz::recorded::stream;
use darter_tests::real::crowd::{ask, number};
use darter_tests::real::replicas::{count, until};
use darter_tests::real::{Client, Reply, Scene, free_address, run_to_end};
use engine::random::Random;
use persistence::backup::inventory::Inventory;
use persistence::disk::RealDisk;

use super::{darter, start};
use crate::recorded_commands::{EMPTY, Primary};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    Whole,
    /// It ends within a unit.
    Torn,
    Damaged,
}

/// Number of the kinds of damage in [`damaged_stream`].
const KINDS: u64 = 10;

fn valid_commands(random: &mut Random) -> Vec<String> {
    let command = |random: &mut Random| match random.below(5) {
        0 => format!("SELECT {}", random.below(3)),
        1 => "PING".to_owned(),
        _ => format!("RPUSH list{} {}", random.below(3), random.below(1000)),
    };
    let mut commands = vec![command(random)];
    for _ in 0..3 {
        commands.push(["MULTI", "multi"][random.below(2) as usize].to_owned());
        commands.extend((0..random.below(4)).map(|_| command(random)));
        commands.push("EXEC".to_owned());
        commands.extend((0..random.below(3)).map(|_| command(random)));
    }
    commands
}

/// A stream with damage of this kind at a random place, and the rest of the stream if it is cut.
fn damaged_stream(kind: u64, random: &mut Random) -> (Vec<u8>, Vec<u8>) {
    let commands = valid_commands(random);
    let mut parts: Vec<Vec<u8>> = commands.iter().map(|command| stream(command)).collect();
    let any = 1 + random.below(parts.len() as u64 - 1) as usize;
    // The end of a stream shows nothing about the last transaction, so the damage is in an earlier one.
    let skipped = random.below(2) as usize;
    let place_of = |name: &str| {
        let mut places = (0..commands.len()).filter(|at| commands[*at].eq_ignore_ascii_case(name));
        places.nth(skipped).expect("there are three transactions")
    };
    let last_exec = commands.iter().rposition(|command| command == "EXEC");
    let last_exec = last_exec.expect("there are three transactions");
    let mut choose =
        |choices: &[&'static str]| choices[random.below(choices.len() as u64) as usize];
    match kind {
        0 => drop(parts.remove(place_of("MULTI"))),
        1 => drop(parts.remove(place_of("EXEC"))),
        // After the last transaction it would only begin another one.
        2 => parts.insert(any.min(last_exec), stream("MULTI")),
        3 => parts.insert(any, stream("EXEC")),
        4 => parts.insert(
            any,
            stream(choose(&[
                "SELECT",
                "SELECT x",
                "SELECT -1",
                "SELECT 1 2",
                "SELECT +1",
                "SELECT 4294967296",
            ])),
        ),
        5 => parts.insert(any, stream(choose(&["MULTI now", "EXEC now"]))),
        6 => parts.insert(any, stream(choose(&["DISCARD", "FUTURE a", "SET a"]))),
        7 => parts.insert(
            any,
            choose(&["SET a 1\r\n", "*0\r\n", "*1\r\n:1\r\n", "\0\0\0\0"]).into(),
        ),
        8 => parts.insert(any, b"#TS:1700000000\r\n".to_vec()),
        _ => {
            let mut bytes = parts.concat();
            let rest = bytes.split_off(1 + random.below(bytes.len() as u64 - 1) as usize);
            return (bytes, rest);
        }
    }
    (parts.concat(), Vec::new())
}

fn digest(client: &mut Client) -> Reply {
    ask(client, "DEBUG DIGEST")
}

/// The result of recording a replication stream with `darter backup --for`.
struct Recorded {
    is_damaged: bool,
    /// Length of the units that it has taken.
    whole: u64,
    data: Reply,
}

fn record(scene: &Scene, bytes: &[u8]) -> Recorded {
    let address = free_address();
    let listener = TcpListener::bind(address).expect("the port is free");
    let line = format!("backup {} --from {address} --for 50", scene.path("backups"));
    let (status, said) = std::thread::scope(|scope| {
        let backup = scope.spawn(|| darter(&line));
        let mut primary = Primary::accept(&listener, EMPTY);
        primary.send(bytes);
        primary.end_stream();
        backup.join().expect("the tool ends")
    });
    let name = scene
        .names("backups")
        .pop()
        .unwrap_or_else(|| panic!("{said}"));
    let folder = scene.folder().join("backups").join(name);
    let inventory = Inventory::read(&RealDisk, &folder).expect("it is a backup");
    let (_server, mut client) = start(&format!("--dir {} --appendonly yes", folder.display()));
    Recorded {
        is_damaged: status != 0,
        whole: inventory.origin.replication_offset.expect("it has one"),
        data: digest(&mut client),
    }
}

fn compare(seed: u64, replica: &mut Client) -> Verdict {
    let (bytes, rest) = damaged_stream(seed % KINDS, &mut Random::new(seed));
    let case = format!("seed {seed}: {}", bytes.escape_ascii());
    let scene = Scene::new("damaged-stream");
    let path = scene.path("appendonly.aof");
    fs::write(&path, &bytes).expect("the file can be written");
    let (status, said) = darter(&format!("check {path}"));
    let verdict = match status {
        0 => Verdict::Whole,
        _ if said.contains("the file ends within") => Verdict::Torn,
        _ => Verdict::Damaged,
    };
    assert_eq!(
        verdict == Verdict::Damaged,
        seed % KINDS < 8,
        "{case}: {said}"
    );

    let recorded = record(&scene, &bytes);
    assert_eq!(recorded.is_damaged, verdict == Verdict::Damaged, "{case}");
    assert_eq!(
        recorded.whole == bytes.len() as u64,
        verdict == Verdict::Whole,
        "{case}"
    );
    if said.contains("--fix") {
        assert!(
            said.contains(&format!("first {} bytes", recorded.whole)),
            "{case}: {said}"
        );
    }

    let options = format!("--dir {} --appendonly yes", scene.path(""));
    if verdict == Verdict::Damaged {
        let (status, log) = run_to_end(&options.split(' ').collect::<Vec<_>>());
        assert!(
            status == 1 && log.contains("reading the append only file"),
            "{case}: {log}"
        );
    } else {
        let (_server, mut client) = start(&options);
        assert_eq!(digest(&mut client), recorded.data, "{case}");
    }

    let mut primary = Primary::of(replica);
    primary.send(&bytes);
    if verdict == Verdict::Damaged {
        primary.await_close();
    }
    until(&case, || {
        count(replica, "replication", "master_repl_offset") == recorded.whole
    });
    assert_eq!(digest(replica), recorded.data, "{case}");
    if verdict != Verdict::Damaged {
        primary.confirm(&rest);
    }
    verdict
}

#[test]
#[ignore = "starts processes"]
fn all_readers_agree_on_damaged_streams() {
    let (_replica, mut client) = start("");
    let first = number("FUZZ_SEED", 1);
    let seeds = first..first + number("FUZZ_ROUNDS", 2 * KINDS).max(KINDS);
    let verdicts: Vec<Verdict> = seeds.map(|seed| compare(seed, &mut client)).collect();
    assert!(verdicts.contains(&Verdict::Whole) && verdicts.contains(&Verdict::Damaged));
}
