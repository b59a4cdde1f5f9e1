//! The server as the replica of a scripted primary, which cuts the link and then demands a full sync.
//!
//! All keys of the primary always have the same number, which grows. So a reader gets LOADING, or finds all keys with one number
//! that is not below the last it has seen.

use std::cell::Cell;
use std::net::{Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::time::Duration;

use engine::command::args::OwnedArgs;
use engine::effect::stream::encode;
use engine::random::Random;
use runtime::simulation::{ClientSocket, wait_for};
use runtime::thread::sleep;

use super::super::link::{Link, think};
use super::super::scene::Scene;
use super::Tally;
use crate::seeds::one_of;

const KEYS: [&str; 4] = ["north", "east", "south", "west"];
const PRIMARY_PORT: u16 = 7000;
const FULL_SYNCS: u64 = 3;

/// The phase of the primary.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// The replica has no data yet, or waits for its next attempt to connect.
    Unlinked,
    Linked,
    Over,
}

pub(super) fn add_primary_and_readers(scene: &mut Scene, tally: &Tally) {
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, PRIMARY_PORT));
    let accept = scene.server.machine.listen(address);
    let phase = Rc::new(Cell::new(Phase::Unlinked));
    for _ in 0..3 {
        let (phase, tally) = (phase.clone(), tally.clone());
        scene.add_client("reader", &[], move |link, dice| {
            read_until_over(link, dice, &phase, &tally)
        });
    }
    let tally = tally.clone();
    scene.add_client("primary", &[], move |operator, dice| {
        operator.ask(&format!("REPLICAOF {} {PRIMARY_PORT}", address.ip()));
        let mut number = 0;
        for round in 0..FULL_SYNCS {
            let mut link = Link::new(wait_for(&accept));
            answer_handshake(&mut link, round);
            if round > 0 {
                phase.set(Phase::Linked);
            }
            number += 1;
            send_snapshot(&link.socket, dice, number);
            for _ in 0..dice.below(6) {
                number += 1;
                send_writes(&link.socket, dice, number);
            }
            while !has_number(operator, number) {
                sleep(Duration::from_millis(2));
            }
            tally.count("full syncs", true);
            phase.set(Phase::Unlinked);
            link.socket.close();
        }
        phase.set(Phase::Over);
        operator.ask("REPLICAOF NO ONE");
        // The backlog would count as a leak.
        operator.ask("CONFIG SET repl-backlog-ttl 1");
        sleep(Duration::from_secs(1));
    });
}

fn has_number(link: &mut Link, number: u64) -> bool {
    link.send(&format!("GET {}", KEYS[0]));
    link.reply().ends_with(&format!("\n{number}\r\n"))
}

/// Answers the replica up to its PSYNC, with a new history in each round.
fn answer_handshake(link: &mut Link, round: u64) {
    loop {
        let request = link.reply();
        let reply = match request.lines().nth(2) {
            Some("PING") => "+PONG".into(),
            Some("INFO") => "$19\r\nredis_version:7.2.4".into(),
            Some("PSYNC") => return link.send(&format!("+FULLRESYNC {round:040} 0")),
            _ => "+OK".to_owned(),
        };
        link.send(&reply);
    }
}

fn send_snapshot(socket: &ClientSocket, dice: &mut Random, number: u64) {
    const SELECT_DB: u8 = 0xfe;
    const STRING: u8 = 0;
    const END: u8 = 0xff;
    let mut file = [b"REDIS0009".as_slice(), &[SELECT_DB, 0]].concat();
    for key in KEYS {
        file.push(STRING);
        for text in [key, &number.to_string()] {
            file.push(text.len() as u8);
            file.extend_from_slice(text.as_bytes());
        }
    }
    // A checksum of zero is not checked.
    file.extend([END, 0, 0, 0, 0, 0, 0, 0, 0]);
    socket.send(format!("${}\r\n", file.len()).as_bytes());
    for piece in file.chunks(one_of(dice, &[7, 1000])) {
        think(dice);
        socket.send(piece);
    }
}

/// Gives all keys a new number, among writes to other keys.
fn send_writes(socket: &ClientSocket, dice: &mut Random, number: u64) {
    let sets = KEYS.map(|key| format!("SET {key} {number}"));
    let pairs = KEYS.map(|key| format!("{key} {number}")).join(" ");
    let mut lines = Vec::from_iter((0..dice.below(6)).map(|_| match dice.below(4) {
        0 => "PUBLISH news update".into(),
        1 => "PING".into(),
        _ => format!("INCR other{}", dice.below(20)),
    }));
    match dice.below(2) {
        0 => lines.push(format!("MSET {pairs}")),
        _ => lines.extend([&["MULTI".into()], &sets[..], &["EXEC".into()]].concat()),
    }
    let mut bytes = Vec::new();
    for line in lines {
        let words: OwnedArgs = line.split(' ').map(str::as_bytes).collect();
        encode(&words.as_args(), &mut bytes);
    }
    think(dice);
    socket.send(&bytes);
}

fn read_until_over(link: &mut Link, dice: &mut Random, phase: &Cell<Phase>, tally: &Tally) {
    let mut last_seen = 0;
    while wait_for(|| Some(phase.get()).filter(|phase| *phase != Phase::Unlinked)) == Phase::Linked
    {
        let keys = KEYS.join(" ");
        let (line, count) = match dice.below(4) {
            0 => (format!("GET {}", one_of(dice, &KEYS)), 1),
            1 => (format!("MGET {keys}"), KEYS.len()),
            // A new script is undone when it meets another shard, and runs again.
            2 => (
                format!(
                    "EVAL_RO \"return {{redis.call('get', 'east'), redis.call('get', 'west')}} --{}\" 1 east",
                    dice.below(1000)
                ),
                2,
            ),
            _ => (
                format!("EVAL_RO \"return redis.call('mget', unpack(KEYS))\" 4 {keys}"),
                KEYS.len(),
            ),
        };
        link.send(&line);
        let reply = link.reply();
        tally.count("reads during a full sync", true);
        if reply.starts_with("-LOADING") {
            continue;
        }
        let numbers = Vec::from_iter(reply.lines().filter_map(|line| line.parse::<u64>().ok()));
        let is_whole = numbers.len() == count && numbers.iter().all(|number| *number == numbers[0]);
        assert!(
            is_whole && numbers[0] >= last_seen,
            "{line} has found {reply:?} after {last_seen}"
        );
        last_seen = numbers[0];
    }
}
