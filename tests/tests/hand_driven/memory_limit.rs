//! Pipelines of short commands that add much data on other cores stop near `maxmemory`.

use config::Settings;
use config::catalogue;
use darter_tests::hand_driven::{ClientId, HandDriven};

const LIMIT: u64 = 12 << 20;
const SHARDS: u16 = 16;

/// Ways to add 100 KB to the key `#`.
const WRITES: [&str; 4] = [
    "SETBIT # 800000 1",
    "MULTI\r\nSETBIT # 800000 1\r\nEXEC",
    "EVAL \"redis.call('setbit', KEYS[1], 800000, 1)\" 1 #",
    "COPY model #",
];

fn settings() -> Settings {
    let mut settings = Settings::default();
    let parameter = catalogue::find(b"maxmemory").expect("the parameter exists");
    assert!(
        parameter
            .assign(&mut settings, &[LIMIT.to_string().as_bytes()])
            .is_ok()
    );
    settings
}

fn pipeline(write: &str, keys: usize) -> String {
    let line = |key: usize| write.replace('#', &key.to_string()) + "\r\n";
    (0..keys).map(line).collect()
}

fn data_bytes(server: &mut HandDriven, client: ClientId) -> u64 {
    server.count(client, "memory", "used_memory_data")
}

/// Runs a pipeline into the limit, and returns the size of the data. With `is_stalled`, its first commands wait for the locks
/// of a script, which waits for a core that does not get its processor.
fn fill(write: &str, is_stalled: bool) -> u64 {
    let mut server = HandDriven::under_load(SHARDS, settings(), 1);
    let [writer, operator] = [(); 2].map(|()| server.connect());
    server.ask(writer, "SETBIT model 800000 1");
    // The server has seen such commands before, so it lets many of them run at once.
    server.ask(writer, &pipeline(write, 30));
    let keys: Vec<String> = (0..30).map(|key| key.to_string()).collect();
    server.ask(operator, &format!("DEL {}", keys.join(" ")));
    if is_stalled {
        server.hang(Some(SHARDS - 1));
        assert_eq!(
            server.ask(operator, "EVAL \"redis.call('keys', '*')\" 0"),
            ""
        );
    }
    server.send(writer, pipeline(write, 400).as_bytes());
    server.settle();
    server.hang(None);
    server.settle();
    let bytes = data_bytes(&mut server, operator);
    assert!(bytes > LIMIT / 4 * 3, "{write}: only {bytes} bytes");
    bytes
}

#[test]
fn writes_stop_near_the_limit_even_if_they_have_waited_for_locks() {
    let mut too_much = Vec::new();
    for write in WRITES {
        for is_stalled in [false, true] {
            let bytes = fill(write, is_stalled);
            if bytes >= LIMIT / 2 * 3 {
                too_much.push(format!("{write:?}, stalled: {is_stalled}: {bytes} bytes"));
            }
        }
    }
    assert!(too_much.is_empty(), "{too_much:#?}");
}

/// With save points, FLUSHALL begins a snapshot, whose locks the next pipeline meets.
#[test]
fn a_pipeline_after_flushall_stops_near_the_limit() {
    let mut too_much = Vec::new();
    for seed in darter_tests::seeds::seeds(20) {
        let mut server = HandDriven::under_load(SHARDS, settings(), seed);
        let writer = server.connect();
        for round in 0..3 {
            server.ask(writer, &format!("FLUSHALL\r\n{}", pipeline(WRITES[0], 400)));
            let bytes = data_bytes(&mut server, writer);
            if bytes >= LIMIT / 2 * 3 {
                too_much.push(format!("SIM_SEED={seed}, round {round}: {bytes} bytes"));
            }
        }
    }
    assert!(too_much.is_empty(), "{too_much:#?}");
}

#[test]
fn small_commands_do_not_hide_the_growth_of_a_large_one_in_their_run() {
    let mut server = HandDriven::new(SHARDS, settings());
    let client = server.connect();
    let small = pipeline("SETBIT {a} # 1", 31);
    for lines in [
        small.repeat(20),
        small + "SETBIT {a}large 4000000 1",
        pipeline("SETBIT {a}# 4000000 1", 200),
    ] {
        server.send(client, crate::runs::as_arrays(&lines).as_bytes());
        server.settle();
        server.take_received(client);
    }
    let bytes = data_bytes(&mut server, client);
    assert!(bytes < LIMIT + LIMIT / 8, "{bytes}");
}

#[test]
fn the_data_of_a_transaction_evicts_only_if_it_stays() {
    let script = "EVAL \"redis.call('setrange', '#', 8000000, 'x') \
        for i = 1, 4 do redis.call('exists', 'a', 'b', 'c', 'd') end redis.call('LAST', '#')\"";
    let exec =
        "MULTI\r\nSETRANGE # 8000000 x\r\nSUNION e f g h\r\nSUNION e f g h\r\nLAST #\r\nEXEC";
    for lines in [
        format!("{script} 4 a b c d"),
        format!("{script} 0"),
        exec.into(),
    ] {
        let mut server = HandDriven::new(2, settings());
        let client = server.connect();
        server.ask(client, "CONFIG SET maxmemory-policy allkeys-lru");
        server.ask(client, &pipeline(WRITES[0], 60));
        for (last, key) in [("DEL", "a"), ("DEL", "b"), ("DEL", "c"), ("STRLEN", "d")] {
            server.hang(Some(1));
            server.ask(client, &lines.replace("LAST", last).replace('#', key));
            for _ in 0..10 {
                server.allow_one_tick(1);
                server.pass(20);
            }
            server.hang(None);
            server.pass(200);
            let has_all = server
                .ask(client, "INFO stats")
                .contains("\nevicted_keys:0\r");
            assert_eq!(has_all, last == "DEL", "{lines} with {last} {key}");
        }
    }
}
