//! Atomic moves of slots between real servers. The slot of `{b}` moves; `{c}` stays on the source.
//!
//! `REAL_SECONDS`, `REAL_REST_MICROS` and `SIM_SEED` change the runs under writers and kills.

mod full_node;
pub(crate) mod nodes;
mod under_load;

use darter_tests::real::crowd::{ask, connect};
use darter_tests::real::replicas::{assert_same, count, until};
use darter_tests::real::{Scene, filling, tool};
use engine::random::Random;
use nodes::{Node, cluster, text};

const HALVES: [&str; 2] = ["0 8191", "8192 16383"];
/// Keys that make a slow move last.
const BALLAST: &str = "for i = 1, 3000 do redis.call('SET', '{b}' .. i, string.rep('x', 5000)) end";
const LONG_VALUES: &str = "
    local pad = string.rep('p', 100)
    for i = 1, 6000 do
        redis.call('HSET', '{b}hash', i, pad)
        redis.call('HSET', '{b}timed', i, pad)
        if i % 7 == 0 then redis.call('HPEXPIREAT', '{b}timed', 4000000000000 + i, 'FIELDS', 1, i) end
        redis.call('SADD', '{b}set', pad .. i)
        redis.call('ZADD', '{b}zset', i / 7, pad .. i)
        redis.call('RPUSH', '{b}list', pad .. i, i)
        redis.call('XADD', '{b}stream', i .. '-1', 'f', pad)
    end
    redis.call('JSON.SET', '{b}json', '$', '[' .. string.rep('1234,', 100000) .. '1]')";

/// The data of a node, with what DEBUG DIGEST leaves out.
fn contents(node: &mut Node) -> [String; 6] {
    [
        "DEBUG DIGEST",
        "PEXPIRETIME {b}set",
        "PEXPIRETIME {b}small",
        "HPEXPIRETIME {b}timed FIELDS 3 7 8 5999",
        "HPEXPIRETIME {b}small FIELDS 2 a b",
        "XINFO STREAM {b}stream FULL",
    ]
    .map(|it| node.say(it))
}

#[test]
#[ignore = "needs the binary"]
fn values_of_all_types_and_sizes_reach_the_target_its_file_and_its_replica() {
    let roles = [HALVES[0], HALVES[1], "replica 0", "replica 1"];
    let [mut source, mut target, mut old_replica, mut replica] = cluster(roles, "--appendonly yes");
    let mut random = Random::new(1);
    (0..300).for_each(|it| {
        filling::fill(
            &mut source.client,
            format!("{{b}}k{it}").as_bytes(),
            &mut random,
        )
    });
    source.script(LONG_VALUES);
    source.run(
        "SETRANGE {b}string 3000000 end; ZADD {b}zset inf top -inf bottom 1e-300 tiny; EXPIRE {b}set 9999; HSET {b}small a 1 b 2; \
         HEXPIRE {b}small 999 FIELDS 1 a; EXPIRE {b}small 9999; XGROUP CREATE {b}stream g 0; \
         XREADGROUP GROUP g c COUNT 5 STREAMS {b}stream >; XDEL {b}stream 2-1 6000-1; BF.RESERVE {b}bloom 0.001 1000000; BF.ADD {b}bloom a",
    );
    let before = contents(&mut source);
    source.move_to(&target);
    assert_eq!(contents(&mut target), before);
    assert_eq!(replica.say("DEBUG DIGEST"), before[0]);
    assert!(source.say("GET {b}string").starts_with("-MOVED 3300"));
    let folder = text(ask(&mut target.client, "CONFIG GET dir").elements()[1].clone());
    let log = std::fs::read(format!("{folder}/appendonlydir/appendonly.aof.1.incr.aof"))
        .expect("the file exists");
    let log = String::from_utf8_lossy(&log);
    for name in ["APPEND", "HSET", "SADD", "ZADD", "RPUSH", "XADD"] {
        assert!(log.matches(name).count() > 10, "no pieces with {name}");
    }
    old_replica.until_stores(0);
    target.server.kill();
    target.restart();
    assert_eq!(contents(&mut target), before);

    // The same values change while they move back.
    assert_same(&mut target.client, &mut replica.client);
    target.begin_slow_move(&source);
    target.run(
        "HDEL {b}hash 1; HINCRBY {b}hash n 5; LPOP {b}list 3; SPOP {b}set 9; APPEND {b}string more; RENAME {b}k1 {b}renamed; \
         ZUNIONSTORE {b}union 1 {b}zset; XACK {b}stream g 1-1; JSON.ARRAPPEND {b}json $ 2; DEL {b}k2; PFADD {b}hll a; PFCOUNT {b}hll",
    );
    let before = contents(&mut target);
    assert_eq!(target.outcome(), "success");
    assert_eq!(contents(&mut source), before);
}

#[test]
#[ignore = "needs the binary"]
fn a_copy_is_hidden_and_disappears_if_the_move_does_not_end() {
    let [mut source, mut target, mut replica] =
        cluster([HALVES[0], HALVES[1], "replica 1"], "--appendonly yes");
    source.script(BALLAST);
    target.run("SET {a} own");
    for end in ["cancelled", "flushed", "failed"] {
        source.begin_slow_move(&target);
        for node in [&mut target, &mut replica] {
            until("the first keys", || {
                node.say("CLUSTER COUNTKEYSINSLOT 3300") != "0"
            });
            let seen =
                ["DBSIZE", "KEYS *", "RANDOMKEY", "SCAN 0 COUNT 9999"].map(|it| node.say(it));
            assert_eq!(seen.join(" "), r#"1 ["{a}"] "{a}" ["0", ["{a}"]]"#);
        }
        assert_eq!(
            source.say("CLUSTER SETSLOT 3300 STABLE"),
            "-ERR I am already migrating slot 3300."
        );
        match end {
            "cancelled" => source.run("CLUSTER CANCELSLOTMIGRATIONS"),
            "flushed" => target.run("FLUSHALL; SET {a} own"),
            _ => {
                target.server.kill();
                target.restart();
            }
        }
        let outcome = source.outcome();
        assert!(outcome.contains(end), "{outcome}");
        target.until_stores(0);
        replica.until_stores(0);
        assert!(!target.say("CLUSTER NODES").contains("-<-"));
        assert_eq!(source.say("DBSIZE"), "3000");
    }
    replica.server.kill();
    source.begin_move(&target);
    assert!(
        source
            .outcome()
            .contains(&format!("The replica {} is down", replica.id))
    );
}

#[test]
#[ignore = "needs the binary"]
fn a_move_beyond_a_limit_fails_with_its_reason() {
    let [mut source, mut target] = cluster(HALVES, "");
    source.script(BALLAST);
    let limit = ask(&mut target.client, "CONFIG GET maxmemory").elements()[1].clone();
    target.run("CONFIG SET maxmemory 1");
    source.begin_move(&target);
    assert!(source.outcome().contains("OOM"));
    target.run(&format!("CONFIG SET maxmemory {}", text(limit)));

    let limit = [
        "CONFIG",
        "SET",
        "client-output-buffer-limit",
        "replica 1mb 0 0",
    ];
    filling::settle(source.client.queue_words(&limit));
    source.begin_slow_move(&target);
    source.script(BALLAST);
    assert!(source.outcome().contains("client-output-buffer-limit"));

    source.until_says("INFO persistence", "current_save_keys_total:0");
    source.begin_slow_move(&target);
    source.run("FLUSHDB");
    assert!(source.outcome().contains("FLUSHDB"));
    target.until_stores(0);
}

#[test]
#[ignore = "needs the binary"]
fn writes_across_slots_and_renewed_expiries_arrive() {
    let [mut source, mut target] = cluster(HALVES, "--cluster-cross-slot yes");
    source.script(BALLAST);
    source.run("RPUSH {c}list a b; MSET {b}gone 1 {c}new 5 {b}deleted 1; SET {b}renewed v EX 4; SET {c}clock v EX 4");
    source.begin_slow_move(&target);
    source.run(
        "PERSIST {b}renewed; MSET {c}x 1 {b}x 2; DEL {c}x {b}deleted; RENAME {b}gone {c}gone; RENAME {c}new {b}new; INCR {b}new; \
         COPY {b}new {b}copy; LMOVE {c}list {b}list LEFT LEFT",
    );
    source.until_says("EXISTS {c}clock", "0");
    assert_eq!(source.outcome(), "success");
    let values = target.say("MGET {b}renewed {b}x {b}deleted {b}gone {b}new {b}copy");
    assert_eq!(values, r#"["v", "2", (nil), (nil), "6", "6"]"#);
    assert_eq!(target.say("LRANGE {b}list 0 -1"), r#"["a"]"#);
    assert_eq!(source.say("DBSIZE"), "2");
}

#[test]
#[ignore = "needs the binary"]
fn waiting_clients_are_redirected_and_an_old_snapshot_brings_no_key_back() {
    let [mut source, target] = cluster(HALVES, "");
    source.run("SET {b} old; SAVE");
    let [mut blocked, mut subscriber, mut caching] =
        [(); 3].map(|()| connect(source.server.address()));
    blocked.queue("BLPOP {b}list 0").send().expect("it is sent");
    ask(&mut subscriber, "SSUBSCRIBE {b}");
    filling::settle(
        caching
            .queue("HELLO 3")
            .queue("CLIENT TRACKING ON")
            .queue("GET {b}missing"),
    );
    source.until_says("INFO clients", "blocked_clients:1");
    source.move_to(&target);
    assert!(
        blocked
            .read()
            .expect("a reply")
            .to_string()
            .starts_with("-MOVED 3300")
    );
    assert!(
        subscriber
            .read()
            .expect("a message")
            .to_string()
            .contains("sunsubscribe")
    );
    assert_eq!(
        caching.read().expect("a message").to_string(),
        r#">["invalidate", (null)]"#
    );
    source.server.kill();
    source.restart();
    source.until_stores(0);
    assert!(!source.say("CLUSTER NODES").contains("-<-"));
}

#[test]
#[ignore = "needs the binary"]
fn wrong_commands_and_data_are_refused() {
    let [mut source, mut target] = cluster(HALVES, "");
    for (words, error) in [
        ("SLOTSRANGE 1 2 NODE", "syntax error"),
        ("SLOTSRANGE 1 NODE TO", "No end slot"),
        ("SLOTSRANGE 1 16384 NODE TO", "out of range"),
        ("SLOTSRANGE 1 5 5 6 NODE TO", "overlap"),
        ("SLOTSRANGE 1 2 NODE x", "Invalid node name"),
        ("SLOTSRANGE 1 2 NODE SELF", "can not be this node"),
        (
            "SLOTSRANGE 1 2 NODE TO SLOTSRANGE 8191 8192 NODE TO",
            "not served",
        ),
        (
            "SLOTSRANGE 1 2 NODE TO SLOTSRANGE 2 3 NODE TO",
            "already migrating slot 2",
        ),
    ] {
        let reply = source.say(&format!(
            "CLUSTER MIGRATESLOTS {}",
            words.replace("TO", &target.id).replace("SELF", &source.id)
        ));
        assert!(reply.contains(error), "{words}: {reply}");
    }
    assert_eq!(
        source.say("CLUSTER CANCELSLOTMIGRATIONS"),
        "-ERR No migrations ongoing"
    );
    assert_eq!(source.say("CLUSTER GETSLOTMIGRATIONS"), "[]");
    assert!(
        target
            .say(&format!("CLUSTER IMPORTSLOTS {} 0 x", source.id))
            .contains("No such move")
    );

    // The source sends nothing while another snapshot runs.
    source.script(BALLAST);
    source.run("CONFIG SET rdb-key-save-delay 100000; BGSAVE");
    for (offset, data) in [
        ("1", ""),
        ("0", "x"),
        ("0", "*1\r\n$8\r\nFLUSHALL\r\n"),
        ("0", "*2\r\n$4\r\nINCR\r\n$1\r\na\r\n"),
    ] {
        source.begin_move(&target);
        target.until_says("CLUSTER GETSLOTMIGRATIONS", "receiving-snapshot");
        let name = text(
            ask(&mut target.client, "CLUSTER GETSLOTMIGRATIONS").elements()[0].elements()[1]
                .clone(),
        );
        let replies = target
            .client
            .queue_words(&["CLUSTER", "IMPORTSLOTS", &name, offset, data])
            .flush();
        assert!(
            replies.expect("a reply")[0]
                .to_string()
                .starts_with("-ERR The data")
        );
        until("the failure", || {
            ask(&mut source.client, "CLUSTER GETSLOTMIGRATIONS").elements()[0]
                .to_string()
                .contains("The data")
        });
    }
}

#[test]
#[ignore = "needs the binary"]
fn the_tools_rebalance_and_drain_a_cluster_with_passwords() {
    let mut nodes = cluster(["0 16383", "", ""], "");
    nodes[0].run("DEBUG POPULATE 3000");
    let (scene, address) = (
        Scene::new("slot-moves"),
        nodes[0].server.address().to_string(),
    );
    let password = scene.path("password");
    std::fs::write(&password, "secret").expect("the file is written");
    let expect = |words: &str, status, part: &str| {
        let words = format!("cluster {words} {address} --password-file {password} --retries 0");
        let (found, output) = tool(&words.split(' ').collect::<Vec<_>>());
        assert!(
            found == status && output.contains(part),
            "{words}: {found}, {output}"
        );
    };
    let sizes = |nodes: &mut [Node; 3]| {
        nodes
            .each_mut()
            .map(|it| it.say("DBSIZE").parse::<usize>().expect("a number"))
    };
    nodes
        .iter_mut()
        .for_each(|it| it.run("CONFIG SET requirepass secret; AUTH secret"));
    expect("rebalance --dry-run", 0, "10922 slots would move");
    expect("rebalance", 1, "NOAUTH It needs a password. Set masterauth");
    assert_eq!(sizes(&mut nodes), [3000, 0, 0]);

    let login = "ACL SETUSER mover on >word +cluster|importslots; CONFIG SET masteruser mover masterauth word";
    nodes.iter_mut().for_each(|it| it.run(login));
    expect("rebalance", 0, "10922 slots moved");
    assert!(sizes(&mut nodes).iter().all(|it| it.abs_diff(1000) < 100));
    expect("rebalance --dry-run", 0, "0 slots would move");
    expect("drain --slots-per-move 5000", 0, "5462 slots moved");
    let [_, one, other] = sizes(&mut nodes);
    assert_eq!(one + other, 3000);
    nodes[0].run("CLUSTER RESET");
}

#[test]
#[ignore = "needs the binary"]
fn a_drained_group_follows_its_target_and_can_be_drained_again() {
    let [mut source, target, mut replica] = cluster(
        ["0 99", "100 16383", "replica 0"],
        "--cluster-allow-replica-migration yes",
    );
    let address = source.server.address().to_string();
    for expected in ["100 slots moved", "is a replica"] {
        let (status, output) = tool(&["cluster", "drain", &address]);
        assert!(status == 0 && output.contains(expected), "{output}");
        for node in [&mut source, &mut replica] {
            node.until_says("CLUSTER NODES", &format!("myself,slave {}", target.id));
        }
    }
}

#[test]
#[ignore = "needs the binary"]
fn more_than_fits_into_memory_moves_between_tiers() {
    let [mut source, mut target] =
        cluster(HALVES, "--tier-dir . --tier-always no --maxmemory 64mb");
    for key in 0..2000 {
        source.run(&format!("SETRANGE {{b}}{key} 50000 {key}"));
    }
    source.move_to(&target);
    assert_eq!(target.say("DBSIZE"), "2000");
    for key in (0..2000).step_by(99) {
        assert_eq!(
            target.say(&format!("GETRANGE {{b}}{key} 50000 -1")),
            format!("\"{key}\"")
        );
    }
}

#[test]
#[ignore = "needs the binary"]
fn queues_that_are_cold_in_pieces_move_between_tiers() {
    let [mut source, mut target] = cluster(
        HALVES,
        "--tier-dir . --tier-always no --maxmemory 24mb --rdbcompression no",
    );
    let filler = filling::incompressible_text(49_995, 1);
    for job in 1..=600 {
        let text = format!("{job:05}{filler}");
        source.run(&format!("RPUSH {{b}}list {text}"));
        source.run(&format!("XADD {{b}}stream {job} job {text}"));
        source.run(&format!("ARINSERT {{b}}array {text}"));
    }
    source.run("CMS.INITBYDIM {b}sketch 2000000 2");
    source.run("CMS.INCRBY {b}sketch item 7");
    source.run("XGROUP CREATE {b}stream workers 0");
    source.run("XREADGROUP GROUP workers me COUNT 3 STREAMS {b}stream >");
    let questions = [
        "LLEN {b}list",
        "LINDEX {b}list 100",
        "XLEN {b}stream",
        "XRANGE {b}stream 100 100",
        "ARNEXT {b}array",
        "ARGET {b}array 100",
        "CMS.QUERY {b}sketch item other",
        "XINFO GROUPS {b}stream",
    ];
    let answers = questions.map(|it| source.say(it));
    source.move_to(&target);
    assert!(questions.map(|it| target.say(it)) == answers);
}

#[test]
#[ignore = "needs the binary"]
fn a_full_cache_evicts_its_own_keys_for_the_copy() {
    let [mut source, mut target] = cluster(
        HALVES,
        "--maxmemory-policy allkeys-random --tier-always no --tier-dir ''",
    );
    source.script(BALLAST);
    target.run("DEBUG POPULATE 6000 {a} 5000");
    let used = count(&mut target.client, "memory", "used_memory");
    target.run(&format!("CONFIG SET maxmemory {used}"));
    source.move_to(&target);
    let evicted = count(&mut target.client, "stats", "evicted_keys");
    // The moved keys may be evicted once they are the target's.
    let kept: u64 = target
        .say("CLUSTER COUNTKEYSINSLOT 3300")
        .parse()
        .expect("a number");
    assert!(
        evicted > 2000 && kept > 2900,
        "{evicted} evicted, {kept} kept"
    );
}
