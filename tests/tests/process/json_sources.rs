//! JSON writes that valkey-json and RedisJSON have recorded, in AOFs and from a scripted primary.
//!
//! A longer run: `FUZZ_ITERATIONS=200000`.

use std::fs;

use darter_tests::fuzz::recorded::stream;
use darter_tests::real::crowd::{ask, connect, number};
use darter_tests::real::filling::bytes;
use darter_tests::real::replicas::{assert_same, count, follow, info, until, until_linked};
use darter_tests::real::{Client, Scene, Server, run_to_end, tool};
use engine::random::Random;

use super::recorded_commands::Primary;

/// A document, writes to it, and the results in valkey-json, RedisJSON 2 and Darter.
const CASES: &str = r#"
{"tea":1} | DEL $.tea | {} {} gone
{"tea":1} | DEL $.tea; SET $.milk 2 | {"milk":2} {"milk":2} fails
[1,2] | DEL $[*]; ARRAPPEND $ 3 | [3] [3] fails
[{"n":1},{"n":2}] | SET $[?(@.n>1)].m 0 | [{"n":1},{"n":2,"m":0}] fails fails
[{"m":1},{},{"m":1}] | SET $[*].m 0 | [{"m":0},{"m":0},{"m":0}] [{"m":0},{},{"m":0}] [{"m":0},{},{"m":0}]
[{"n":1},{"n":2},{}] | DEL $[?(@.n!=1)] | [{"n":1},{}] [{"n":1}] [{"n":1}]
{"n":1} | NUMINCRBY $[?(@.n==1)].n 1 | {"n":2} {"n":1} {"n":1}
[[1,2],[1],0] | DEL $[?(@.*==1)] | fails [[1,2],0] [0]
{"n":1} | SET $.n[?(@<5)] 5 | {"n":5} {"n":5} fails
[1] | NUMINCRBY $[0,0] 1 | [2] [3] [3]
[3] | NUMMULTBY $[0] 2.0 | [6] [6.0] [6.0]
["a",true,1.5] | CLEAR $[*] | ["",false,0.0] ["a",true,0] ["a",true,0]
[1,2,3] | ARRTRIM $ -2 2 | [1,2,3] [2,3] [2,3]
[[1,2]] | DEL $[*][-3] | [[1,2]] [[2]] [[2]]
"#;
const LATE: i64 = 4_102_444_800_000;

/// An RDB file with these fields in its header, and these encoded keys.
fn rdb(magic: &str, fields: &[&str], keys: &[u8]) -> Vec<u8> {
    let mut file = magic.as_bytes().to_vec();
    for field in fields {
        file.push(0xfa);
        for text in field.split(' ') {
            file.extend([&[text.len() as u8], text.as_bytes()].concat());
        }
    }
    [&file, keys, b"\xff\0\0\0\0\0\0\0\0"].concat()
}

fn of_valkey() -> Vec<u8> {
    rdb("REDIS0011", &["valkey-ver 8.1.0"], b"")
}

/// Empty RDB files, each with its column of results.
fn sources() -> [(Vec<u8>, usize); 3] {
    [
        (of_valkey(), 0),
        (rdb("REDIS0012", &["redis-ver 7.4.2"], b""), 1),
        (rdb("REDIS0010", &["redis-ver 7.2.4"], b""), 2),
    ]
}

/// Document, writes and result of the cases that a source can record.
fn cases(column: usize) -> impl Iterator<Item = [&'static str; 3]> {
    CASES.trim().lines().filter_map(move |line| {
        let parts: Vec<&str> = line.split(" | ").collect();
        let result = parts[2].split(' ').nth(column).expect("a result");
        (result != "fails").then_some([parts[0], parts[1], result])
    })
}

/// The commands of all cases, for keys that begin with `prefix`.
fn writes(prefix: &str, column: usize) -> String {
    let mut lines =
        format!("JSON.SET {prefix} $ 1;PEXPIREAT {prefix} {LATE};JSON.SET {prefix} $ 2");
    for (key, [document, writes, _]) in cases(column).enumerate() {
        for write in format!("SET $ {document}; {writes}").split("; ") {
            lines += &format!(
                ";JSON.{}",
                write.replacen(' ', &format!(" {prefix}{key} "), 1)
            );
        }
    }
    lines
}

fn assert_results(client: &mut Client, prefix: &str, column: usize) {
    for (key, [_, writes, result]) in cases(column).enumerate() {
        let reply = ask(client, &format!("JSON.GET {prefix}{key}"));
        let found = if reply.is_null() {
            b"gone".to_vec()
        } else {
            bytes(reply)
        };
        assert_eq!(
            String::from_utf8_lossy(&found),
            result,
            "{writes}, column {column}"
        );
    }
    let expiry = ask(client, &format!("PEXPIRETIME {prefix}")).number();
    assert_eq!(expiry, Some(if column == 0 { -1 } else { LATE }));
}

fn write_as_client(client: &mut Client) {
    for line in writes("own", 2).split(';') {
        ask(client, line);
    }
}

fn loaded(server: &Server) -> Client {
    let mut client = connect(server.address());
    until("the data is loaded", || {
        ask(&mut client, "DBSIZE").number().is_some()
    });
    client
}

fn start(shards: u16, options: &[&str]) -> (Server, Client) {
    let usual = [
        "--appendonly",
        "yes",
        "--enable-debug-command",
        "yes",
        "--repl-diskless-sync-delay",
        "0",
    ];
    let server = Server::with_options(shards, &[&usual, options].concat());
    let client = loaded(&server);
    (server, client)
}

fn folder(name: &str, base: &[u8], lines: &str) -> Scene {
    let scene = Scene::new(name);
    fs::write(
        scene.path("appendonly.aof"),
        [base, &stream(lines)].concat(),
    )
    .expect("the file can be written");
    scene
}

#[test]
#[ignore = "starts processes"]
fn an_aof_keeps_its_meaning_when_darter_continues_it() {
    let adopted = (
        rdb("REDIS0011", &["valkey-ver 8.1.0", "aof-base 0"], b""),
        2,
    );
    for (base, column) in sources().into_iter().chain([adopted]) {
        let scene = folder("json-continued", &base, &writes("old", column));
        let (mut server, mut client) = start(3, &["--dir", &scene.path("")]);
        write_as_client(&mut client);
        server.kill();
        server.restart();
        assert_results(&mut loaded(&server), "old", column);
        assert_results(&mut loaded(&server), "own", 2);
    }
}

#[test]
#[ignore = "starts processes"]
fn a_stream_keeps_its_meaning_in_a_chain_and_after_a_promotion() {
    for (snapshot, column) in sources() {
        let ((mut middle, mut first), (_last, mut second)) = (
            start(16, &[]),
            start(2, &["--repl-diskless-load", "swapdb"]),
        );
        let mut primary = Primary::with_snapshot(&mut first, &snapshot);
        until_linked(&mut first);
        follow(&mut second, middle.address());
        ask(&mut second, "CLIENT KILL TYPE master");
        primary.confirm(&stream(&writes("old", column)));
        assert!(ask(&mut first, "REPLICAOF NO ONE").is_ok());
        write_as_client(&mut first);
        assert_same(&mut first, &mut second);
        assert_eq!(count(&mut first, "stats", "sync_full"), 1);
        middle.kill();
        middle.restart();
        assert_results(&mut loaded(&middle), "old", column);
        assert_results(&mut loaded(&middle), "own", 2);
    }
}

#[test]
#[ignore = "starts processes"]
fn a_recorded_backup_keeps_the_meaning_of_its_stream() {
    let ((server, mut client), scene) = (start(2, &[]), Scene::new("json-backup"));
    let mut primary = Primary::with_snapshot(&mut client, &of_valkey());
    until_linked(&mut client);
    let (backups, from) = (scene.path("backups"), server.address().to_string());
    std::thread::scope(|scope| {
        scope.spawn(|| {
            assert_eq!(
                tool(&["backup", &backups, "--from", &from, "--for", "200"]).0,
                0
            )
        });
        let mut await_tool = |text: &str| {
            until(text, || {
                info(&mut client, "replication", "slave0").contains(text)
            })
        };
        await_tool("online");
        let lines = stream(&writes("old", 0));
        primary.send(&lines);
        await_tool(&format!("offset={},", lines.len()));
        server.kill();
    });
    assert_eq!(
        tool(&["restore", &backups, "--into", &scene.path("data")]).0,
        0
    );
    let (_restored, mut client) = start(2, &["--dir", &scene.path("data")]);
    assert_results(&mut client, "old", 0);
}

#[test]
#[ignore = "starts processes"]
fn a_write_that_fails_or_is_uncertain_stops_a_replica_and_a_start() {
    let (_server, mut client) = start(2, &[]);
    for (lines, reason) in [
        ("JSON.SET missing $.a 1", "created at the root"),
        (
            r#"JSON.SET k $ [{"a":1},{}]; JSON.SET k $[*].a 2"#,
            "replaces one member and adds others",
        ),
        (
            "JSON.SET k $ [[[1],2]]; MULTI; JSON.ARRPOP k $..* 0; EXEC",
            "matches within each other",
        ),
    ] {
        let mut primary = Primary::with_snapshot(&mut client, &of_valkey());
        until_linked(&mut client);
        primary.send(&stream(lines));
        primary.await_close();
        assert!(
            info(&mut client, "replication", "master_refused_reason").contains(reason),
            "{lines}"
        );
        let scene = folder("json-refused", &of_valkey(), lines);
        let (status, said) = run_to_end(&["--appendonly", "yes", "--dir", &scene.path("")]);
        assert!(status == 1 && said.contains(reason), "{said}");
    }
}

#[test]
#[ignore = "starts processes"]
fn the_parameter_names_the_source_of_a_file_without_a_header() {
    let scene = folder("json-named", b"", &writes("old", 0));
    let (status, said) = run_to_end(&["--appendonly", "yes", "--dir", &scene.path("")]);
    assert!(status == 1 && said.contains("in json-source"), "{said}");
    let (_server, mut client) = start(
        2,
        &["--dir", &scene.path(""), "--json-source", "valkey-json"],
    );
    assert_results(&mut client, "old", 0);
}

#[test]
#[ignore = "starts processes"]
fn the_log_names_the_keys_with_rounded_numbers() {
    let key = b"\x07\x06stored\x81\x45\xe2\x52\x38\xdf\x91\x2c\x03\x05\x15250000000000000000001\0";
    let base = rdb("REDIS0011", &["valkey-ver 8.1.0"], key);
    let scene = folder(
        "json-rounded",
        &base,
        "JSON.MSET exact $ 0.10 written $ [250000000000000000001]",
    );
    assert!(
        tool(&["check", &scene.path("appendonly.aof")])
            .1
            .contains("long JSON numbers")
    );
    let _server = start(2, &["--dir", &scene.path(""), "--logfile", "log"]);
    let is_named = |key| {
        fs::read_to_string(scene.path("log"))
            .expect("a log")
            .contains(&format!("'{key}' are rounded"))
    };
    until("both keys are named", || {
        is_named("stored") && is_named("written")
    });
    assert!(!is_named("exact"));
}

/// `%` stands for a path, and `#` for a value.
const RANDOM_WRITES: &str = "SET k % #;SET k % # NX;SET k % [0.1] FPHA FP16;MSET k % # j $ # k % #;MERGE k % #;DEL k %;CLEAR k %;\
    TOGGLE k %;NUMINCRBY k % 2;NUMINCRBY k % 0.5;NUMMULTBY k % 2.0;NUMPOWBY k % 2;STRAPPEND k % #;ARRAPPEND k % # #;\
    ARRINSERT k % -1 #;ARRPOP k %;ARRPOP k % -9;ARRTRIM k % -2 -1;ARRTRIM k % 1 0";
const STEPS: &str =
    r#";;;;.a;.b;.a/b;["\"\\\n"];['].$'];[0];[-9];.*;.*;..*;..a;[0,0];[::-2];[?@!=1];[?@.*==1]"#;
const VALUES: &str = r#"1;1.5;true;"x";"\u0000";[];{"a":null};[1,[true,"y"],{"a":2}];{"a":[1,2,3],"b":{"a":1},"].$":[1,2]}"#;

#[test]
#[ignore = "starts processes"]
fn own_writes_are_logged_with_the_same_meaning_for_all_sources() {
    let (primary, mut writer) = start(3, &[]);
    let mut replicas = ["darter", "valkey-json", "redisjson-2"].map(|source| {
        let (server, mut client) = start(2, &["--json-source", source]);
        follow(&mut client, primary.address());
        (server, client)
    });
    let random = &mut Random::new(number("FUZZ_SEED", 1));
    let mut pick = |choices: &'static str| {
        let all: Vec<&str> = choices.split(';').collect();
        all[random.below(all.len() as u64) as usize]
    };
    // The effects of this write are larger than its document.
    writer.queue(&format!("JSON.SET wide $ [{}1]", "1,".repeat(999)));
    writer
        .queue(&format!("PEXPIREAT wide {LATE}"))
        .queue("JSON.NUMINCRBY wide $[*] 1");
    for key in 0..number("FUZZ_ITERATIONS", 2000) {
        let (first, second) = (pick(RANDOM_WRITES), pick(RANDOM_WRITES));
        for line in
            format!("JSON.SET k $ #;PEXPIREAT k {LATE};JSON.MERGE k $ #;JSON.{first};JSON.{second}")
                .split(';')
        {
            let words = line.split(' ').map(|word| match word {
                "k" | "j" => format!("{word}{key}"),
                "%" => format!("${}{}", pick(STEPS), pick(STEPS)),
                "#" => pick(VALUES).to_owned(),
                _ => word.to_owned(),
            });
            writer.queue_words(&words.collect::<Vec<_>>());
        }
        if key % 100 == 0 {
            writer.flush().expect("the server answers");
        }
    }
    writer.flush().expect("the server answers");
    for (_, client) in &mut replicas {
        assert_same(&mut writer, client);
        assert_eq!(count(client, "stats", "unexpected_error_replies"), 0);
    }
}

/// Other modules lack the option.
#[test]
#[ignore = "starts processes"]
fn the_format_of_a_reply_is_not_logged() {
    let scene = Scene::new("json-format");
    let (_server, mut client) = start(2, &["--dir", &scene.path(""), "--appendonly", "yes"]);
    let script = "redis.setresp(3) redis.call('JSON.SET', 'k', '$', '[1,2]', 'FORMAT', 'STRING') redis.call('JSON.ARRPOP', 'k', 'FORMAT', 'EXPAND')";
    client
        .queue_words(&["EVAL", script, "1", "k"])
        .queue("WAITAOF 1 0 0")
        .flush()
        .expect("the server answers");
    let logged = fs::read_to_string(scene.path("appendonlydir/appendonly.aof.1.incr.aof"))
        .expect("there is an AOF");
    assert!(
        logged.contains("JSON.ARRPOP") && !logged.contains("FORMAT"),
        "{logged}"
    );
}
