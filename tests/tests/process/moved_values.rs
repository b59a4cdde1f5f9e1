//! Large values that commands rename, move or borrow while a snapshot saves them. Nobody waits for the snapshot, and it has the data
//! of its cut.
//!
//! `MOVING_ROUNDS` sets the number of snapshots beside random commands, and `FUZZ_SEED` their seed.

use darter_tests::real::crowd::{self, ask, connect};
use darter_tests::real::filling::settle;
use darter_tests::real::replicas::{count, until};
use darter_tests::real::{Client, Reply, Server};
use engine::random::Random;

/// For each type: a command that adds elements, and the words of one element. `%` stands for the key, and `#` for a number.
const KINDS: [(&str, &str); 8] = [
    ("SADD %", "#-@"),
    ("ZADD %", "# #-@"),
    ("HSET %", "# @"),
    ("RPUSH %", "#-@"),
    ("XADD % *", "# @"),
    ("SETRANGE %", "#00 @"),
    ("JSON.ARRAPPEND % $", "\"#-@\""),
    ("ARMSET %", "# @"),
];

/// With so many elements, a value has more chunks than may be on their way to the writer.
const ELEMENTS: u64 = 20_000;

fn start(cores: u16, more: &[&str]) -> Server {
    let serving = cores.to_string();
    let options = ["--enable-debug-command", "yes", "--serving-cores", &serving];
    let uncompressed = ["--rdbcompression", "no"];
    Server::with_options(cores, &[&options[..], &uncompressed, more].concat())
}

fn addition(kind: usize, key: &str, number: u64) -> String {
    let (command, element) = KINDS[kind];
    let element = element.replace('#', &(number + 1).to_string());
    let text = format!("{:x>100}", number.wrapping_mul(7919));
    format!(
        "{} {}",
        command.replace('%', key),
        element.replace('@', &text)
    )
}

fn fill(client: &mut Client, kind: usize, key: &str) {
    if KINDS[kind].0.starts_with("JSON") {
        assert!(ask(client, &format!("JSON.SET {key} $ []")).is_ok());
    }
    for number in 0..ELEMENTS {
        client.queue(&addition(kind, key, number));
        if number % 1000 == 999 {
            settle(client);
        }
    }
}

fn succeed(client: &mut Client, line: &str) -> Reply {
    let reply = ask(client, line);
    assert!(!reply.to_string().contains("ERR"), "{line}: {reply}");
    reply
}

fn is_saving(client: &mut Client) -> bool {
    count(client, "persistence", "rdb_bgsave_in_progress") > 0
}

/// Replaces the data by that of the snapshot, and returns its digest.
fn digest_of_snapshot(client: &mut Client) -> Reply {
    until("the snapshot has ended", || !is_saving(client));
    succeed(client, "DEBUG RELOAD NOSAVE");
    ask(client, "DEBUG DIGEST")
}

/// Cuts a snapshot that saves nothing by itself.
fn begin_paused_snapshot(client: &mut Client) {
    succeed(client, "DEBUG PAUSE-CRON 1");
    succeed(client, "BGSAVE");
}

#[test]
#[ignore = "starts processes"]
fn no_move_waits_for_a_snapshot_or_saves_its_value_at_once() {
    const LIBRARY: &str = "#!lua name=moves\n\
        redis.register_function('shift', function(keys) redis.call('move', keys[1], 3) end)";
    const DECLARED: &str = "EVAL redis.call('RENAME',KEYS[1],KEYS[2]) 2 a c";
    const COMPUTED: &str = "EVAL redis.call('RENAME','a','c');redis.call('RENAME','b','a') 0";
    let moves: [&[&str]; 8] = [
        &[DECLARED],
        &[COMPUTED],
        &["FCALL shift 1 a"],
        &["MULTI", COMPUTED, "EXEC"],
        &["RENAME a c", "RENAME c d", "RENAME d b"],
        &["RENAMENX a b", "RENAME a a"],
        &["MOVE a 1", "SWAPDB 0 1", "RENAME a c", "FLUSHDB"],
        &["MULTI", "RENAME a c", "RENAME b d", "EXEC"],
    ];
    for cores in [1, 4] {
        let server = start(cores, &[]);
        let mut client = connect(server.address());
        client.queue_words(&["FUNCTION", "LOAD", LIBRARY]);
        client.flush().expect("the server answers");
        for (kind, (adding, _)) in KINDS.iter().enumerate() {
            succeed(&mut client, "FLUSHALL");
            fill(&mut client, kind, "a");
            succeed(&mut client, "COPY a b");
            succeed(&mut client, "PEXPIRE a 9000000");
            let at_cut = ask(&mut client, "DEBUG DIGEST");
            for commands in moves {
                begin_paused_snapshot(&mut client);
                for command in commands.iter().chain(&["DBSIZE"]) {
                    succeed(&mut client, command);
                }
                let saved = count(&mut client, "persistence", "current_save_keys_processed");
                let case = format!("{commands:?} after {adding} on {cores} cores");
                assert_eq!(saved, 0, "{case}");
                succeed(&mut client, "DEBUG PAUSE-CRON 0");
                assert_eq!(digest_of_snapshot(&mut client), at_cut, "{case}");
            }
        }
    }
}

#[test]
#[ignore = "starts processes"]
fn a_replica_follows_a_rename_and_answers_during_its_snapshot() {
    let (primary, replica) = (start(1, &[]), start(4, &[]));
    let [mut writer, mut reader] = [&primary, &replica].map(|server| connect(server.address()));
    fill(&mut writer, 0, "a");
    succeed(&mut writer, "CONFIG SET repl-diskless-sync-delay 0");
    let port = primary.address().port();
    succeed(&mut reader, &format!("REPLICAOF 127.0.0.1 {port}"));
    until("the replica has the key", || {
        ask(&mut reader, "EXISTS a") == Reply::Integer(1)
    });
    let at_cut = ask(&mut reader, "DEBUG DIGEST");
    begin_paused_snapshot(&mut reader);
    succeed(&mut writer, "RENAME a b");
    until("the key is renamed", || {
        assert_eq!(ask(&mut reader, "DBSIZE"), Reply::Integer(1));
        ask(&mut reader, "EXISTS b") == Reply::Integer(1)
    });
    let saved = count(&mut reader, "persistence", "current_save_keys_processed");
    assert_eq!(saved, 0);
    succeed(&mut reader, "DEBUG PAUSE-CRON 0");
    succeed(&mut reader, "REPLICAOF NO ONE");
    assert_eq!(digest_of_snapshot(&mut reader), at_cut);
}

/// Moves, borrows or changes one of the values. Many of the commands fail for a missing key or its type.
fn disturb(client: &mut Client, random: &mut Random) {
    let [one, other] = [(); 2].map(|()| format!("k{}", random.below(24)));
    let line = match random.below(12) {
        0..=3 => format!("RENAMENX {one} {other}"),
        4 => format!("EVAL redis.pcall('RENAMENX','{one}','{other}') 0"),
        5 => format!("MOVE {one} {}", random.below(2)),
        6 => format!("SELECT {}", random.below(2)),
        7 => format!("ZINTERCARD 2 {one} {other} LIMIT 1"),
        8 => format!("PEXPIRE {one} {}", 9_000_000 + random.below(1000)),
        _ => {
            let kind = random.below(KINDS.len() as u64) as usize;
            // A new key would take the name from the large values.
            if ask(client, &format!("EXISTS {one}")) == Reply::Integer(0) {
                return;
            }
            addition(kind, &one, random.below(2 * ELEMENTS))
        }
    };
    ask(client, &line);
}

fn filled(cores: u16, options: &[&str]) -> (Server, Client) {
    let server = start(cores, options);
    let mut client = connect(server.address());
    for kind in 0..KINDS.len() {
        fill(&mut client, kind, &format!("k{kind}"));
    }
    (server, client)
}

#[test]
#[ignore = "starts processes"]
fn snapshots_end_with_the_data_of_their_cuts_while_values_keep_moving() {
    let mut random = Random::new(crowd::number("FUZZ_SEED", 1));
    // The last server is over its limit from the start of the moves, and evicts nothing.
    for (cores, is_full) in [(1, false), (4, false), (16, false), (64, false), (4, true)] {
        let (_server, mut client) = filled(cores, &[]);
        if is_full {
            succeed(&mut client, "CONFIG SET maxmemory 8mb");
        }
        for round in 0..crowd::number("MOVING_ROUNDS", 6) {
            let at_cut = ask(&mut client, "DEBUG DIGEST");
            succeed(&mut client, "BGSAVE");
            let is_cancelled = round % 3 == 1;
            if is_cancelled {
                (0..random.below(100)).for_each(|_| disturb(&mut client, &mut random));
                ask(&mut client, "BGSAVE CANCEL");
            }
            while is_saving(&mut client) {
                (0..20).for_each(|_| disturb(&mut client, &mut random));
            }
            if !is_cancelled {
                let case = format!("round {round} on {cores} cores");
                assert_eq!(digest_of_snapshot(&mut client), at_cut, "{case}");
            }
        }
    }
}

#[test]
#[ignore = "starts processes"]
fn moves_and_loans_add_nothing_for_a_replica_that_does_not_read() {
    const SETS: usize = 400;
    let server = start(4, &["--repl-diskless-sync-delay", "0"]);
    let mut client = connect(server.address());
    // Each set is saved in a few pieces.
    let members = Vec::from_iter((0..2100).map(|number| format!("{number:x>60}"))).join(" ");
    succeed(&mut client, &format!("SADD s0 {members}"));
    for set in 1..SETS {
        succeed(&mut client, &format!("COPY s0 s{set}"));
    }
    let mut replica = connect(server.address());
    assert!(ask(&mut replica, "REPLCONF capa eof").is_ok());
    replica.queue("PSYNC ? -1").send().expect("the server runs");
    let saved = |client: &mut Client| count(client, "persistence", "current_save_keys_processed");
    until("the snapshot has begun", || saved(&mut client) > 0);
    for round in 0..10 {
        for set in 0..SETS {
            succeed(&mut client, &format!("SINTERCARD 2 s{set} other{round}"));
            succeed(&mut client, &format!("RENAME s{set} moved"));
            succeed(&mut client, &format!("RENAME moved s{set}"));
        }
    }
    let saved = saved(&mut client) as usize;
    assert!(is_saving(&mut client) && saved < SETS / 2, "{saved} sets");
}

#[test]
#[ignore = "starts processes"]
fn values_that_pass_through_a_database_do_not_all_begin() {
    const STRINGS: u64 = 100;
    let server = start(1, &[]);
    let mut client = connect(server.address());
    for key in 0..STRINGS {
        succeed(&mut client, &format!("SETRANGE s{key} 1200000 x"));
    }
    let at_cut = ask(&mut client, "DEBUG DIGEST");
    begin_paused_snapshot(&mut client);
    for key in 0..STRINGS {
        for line in ["SELECT 0", "MOVE % 1", "SELECT 1", "MOVE % 2"] {
            succeed(&mut client, &line.replace('%', &format!("s{key}")));
        }
    }
    // Each value that begins takes a buffer of more than 128 KiB.
    let bytes = count(&mut client, "memory", "mem_budget_snapshot");
    assert!((1..1 << 20).contains(&bytes), "{bytes} bytes");
    succeed(&mut client, "DEBUG PAUSE-CRON 0");
    assert_eq!(digest_of_snapshot(&mut client), at_cut);
}

#[test]
#[ignore = "starts processes"]
fn a_full_sync_is_whole_while_values_keep_moving() {
    let mut random = Random::new(crowd::number("FUZZ_SEED", 1));
    let (primary, mut writer) = filled(4, &["--repl-diskless-sync-delay", "0"]);
    let port = primary.address().port().to_string();
    let replica = start(2, &["--replicaof", "127.0.0.1", &port]);
    let mut reader = connect(replica.address());
    while ask(&mut writer, "WAIT 1 1") != Reply::Integer(1) {
        (0..100).for_each(|_| disturb(&mut writer, &mut random));
    }
    let expected = ask(&mut writer, "DEBUG DIGEST");
    until("the replica has the same data", || {
        ask(&mut reader, "DEBUG DIGEST") == expected
    });
    assert_eq!(count(&mut writer, "stats", "sync_full"), 1);
}
