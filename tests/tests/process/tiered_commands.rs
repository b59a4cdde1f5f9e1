//! With `tier-max-load`, no command loads much of a list or stream that is ten times as large as `maxmemory`.

use darter_tests::real::filling::bytes;
use darter_tests::real::replicas::until;
use darter_tests::real::{Client, Reply, Server};
use engine::random::Random;

use crate::budgets::assert_within_formula;
use crate::tiering::{KEYS, ask, connect, for_each, job_text, options, tier};

/// One case a line, with `;` between its commands. `!` marks a command that is refused. Every tenth element is `often`.
const LIST_CASES: &str = "
    LPUSH k a; RPUSH k a; LPUSHX k a; RPUSHX k a; LLEN k; LINDEX k 20000; LSET k 20000 a; LTRIM k 20000 20100
    LPOP k 100; RPOP k 100; BLPOP k 0; BRPOP k 0; LMPOP 1 k LEFT; BLMPOP 0 1 k RIGHT; LRANGE k 20000 20100
    LMOVE k k LEFT RIGHT; BLMOVE k to LEFT RIGHT 0; RPOPLPUSH k to; BRPOPLPUSH k to 0
    LMOVEM k k LEFT RIGHT COUNT 100 OBO; BLMOVEM k to RIGHT LEFT 0 EXACTLY 100 BULK; !LMOVEM k to LEFT LEFT COUNT 40000 BULK
    LINSERT k BEFORE missing a; LPOS k missing; LREM k 0 missing
    LPOS k often RANK -20; LREM k 20 often; !LREM k 0 often; !LPOS k often COUNT 0
    !LRANGE k 0 -1; !LPOP k 40000; !RPOP k 40000; !LMPOP 1 k LEFT COUNT 40000; !BLMPOP 0 2 none k LEFT COUNT 40000
    !SORT k ALPHA LIMIT 0 1; !SORT k BY weight* STORE to; !SORT_RO k ALPHA; !EVAL redis.call('lrange',KEYS[1],0,-1) 1 k";

/// The group `done` has read all entries. `MANY` stands for every twentieth id.
const STREAM_CASES: &str = "
    XLEN k; XRANGE k 20000 + COUNT 99; XREVRANGE k 20000 - COUNT 99; XREAD COUNT 99 STREAMS k 20000; XINFO STREAM k FULL
    XREAD MAXCOUNT 99 STREAMS k 20000; XREAD MAXSIZE 100000 STREAMS k 20000
    XDEL k 20000-1; XDELEX k IDS 1 20100-1; XACKDEL k done IDS 1 20200-1; XSETID k 99999; XCFGSET k IDMP-DURATION 9
    XTRIM k MAXLEN 30000; XTRIM k MINID 20000 ACKED; XTRIM k MAXLEN 10000 DELREF; XADD k ACKED MAXLEN 9 * job a
    XCLAIM k done me 0 5-1 FORCE; XPENDING k done; XTRIM k MAXLEN 9 ACKED; XAUTOCLAIM k done me 0 0; XACK k done 5-1
    XIDMPRECORD k producer token 20000-1; XNACK k done FAIL IDS 1 20000-1 FORCE
    XGROUP CREATE k new 0; XREADGROUP GROUP new me COUNT 99 STREAMS k >; !XREADGROUP GROUP new me STREAMS k >
    !XRANGE k - +; !XREVRANGE k + -; !XREAD STREAMS k 0; !XINFO STREAM k FULL COUNT 0; !XDEL k MANY; XCLAIM k done me 0 MANY FORCE JUSTID";

const COMMON_CASES: &str = "
    MEMORY USAGE k; OBJECT REFCOUNT k; EXPIRE k 999; RENAME k renamed; MOVE renamed 1
    !DUMP k; DEBUG DIGEST-VALUE k; DEL k";

/// Runs each case on a copy of the key `queue`. The cases must name all commands of the ACL category.
fn run_cases(server: &Server, category: &str, cases: &str) {
    let client = &mut connect(server);
    for command in ask(client, &format!("ACL CAT {category}")).elements() {
        let name = String::from_utf8_lossy(&bytes(command.clone())).to_uppercase();
        assert!(
            cases
                .split([' ', '!'])
                .any(|word| Some(word) == name.split('|').next()),
            "no case has {name}"
        );
    }
    let many: String = (0..10 * KEYS)
        .step_by(20)
        .map(|id| format!(" {id}-1"))
        .collect();
    for case in cases
        .lines()
        .chain(COMMON_CASES.lines())
        .filter(|line| !line.is_empty())
    {
        assert_eq!(ask(client, "COPY queue k REPLACE"), Reply::Integer(1));
        for command in case.split(';').map(str::trim) {
            let reply = ask(
                client,
                &command.trim_start_matches('!').replace(" MANY", &many),
            );
            let error = matches!(reply, Reply::Error(_)).then(|| reply.to_string());
            let is_refused = error.as_ref().map(|line| line.contains("tier-max-load"));
            assert_eq!(
                is_refused,
                command.starts_with('!').then_some(true),
                "{command}: {error:?}"
            );
        }
        assert_within_formula(server, &[]);
    }
}

#[test]
#[ignore = "starts the server"]
fn each_command_of_lists_keeps_to_the_memory() {
    let server = Server::with_options(2, &options(&["--tier-max-load", "25%"]));
    for_each(&mut connect(&server), 0..10 * KEYS, |job| {
        format!(
            "RPUSH queue {}{}",
            job_text(job),
            if job % 9 == 0 { " often" } else { "" }
        )
    });
    run_cases(&server, "list", LIST_CASES);
    let client = &mut connect(&server);
    assert!(ask(client, "CONFIG SET tier-max-load 0").is_ok());
    assert_eq!(ask(client, "LRANGE queue 0 9999").elements().len(), 10_000);
}

#[test]
#[ignore = "starts the server"]
fn each_command_of_streams_keeps_to_the_memory() {
    let server = Server::with_options(2, &options(&["--tier-max-load", "25%"]));
    let client = &mut connect(&server);
    for_each(client, 0..10 * KEYS, |job| {
        format!("XADD queue {job}-1 job {}", job_text(job))
    });
    assert!(ask(client, "XGROUP CREATE queue done $").is_ok());
    run_cases(&server, "stream", STREAM_CASES);
}

/// Commands for a stream of 90 entries with runs of pending ones, and perhaps a deleted one.
fn random_stream(random: &mut Random) -> Vec<String> {
    let mut commands = vec!["DEL k".to_owned()];
    commands.extend((1..=90).map(|id| format!("XADD k {id} job a")));
    commands.push("XGROUP CREATE k group 0".to_owned());
    commands.push(format!(
        "XREADGROUP GROUP group me COUNT {} STREAMS k >",
        60 + random.below(60)
    ));
    let mut is_acknowledged = true;
    for id in 1..=90 {
        is_acknowledged ^= random.below(12) == 0;
        if is_acknowledged {
            commands.push(format!("XACK k group {id}"));
        }
    }
    commands.push(format!("XDEL k {}", 1 + random.below(200)));
    commands
}

#[test]
#[ignore = "starts the server"]
fn trims_that_regard_groups_remove_the_same_entries_of_cold_nodes() {
    let small = ["--stream-node-max-entries", "3"];
    let servers = [
        Server::with_options(1, &small),
        Server::with_options(
            1,
            &options(&[&small[..], &["--tier-always", "yes"]].concat()),
        ),
    ];
    let [hot, cold] = &mut servers.each_ref().map(connect);
    let run = |client: &mut Client, commands: &[String]| {
        for_each(client, 0..commands.len() as u64, |at| {
            commands[at as usize].clone()
        })
    };
    let mut random = Random::new(1);
    for _ in 0..150 {
        let written = tier(cold, "written_bytes");
        let commands = random_stream(&mut random);
        assert_eq!(run(hot, &commands), run(cold, &commands));
        until("nodes are cold", || tier(cold, "written_bytes") > written);
        let mut pick = |words: [&'static str; 2]| words[random.below(2) as usize];
        let trim = format!(
            "XTRIM k {} {} {} {}",
            pick(["ACKED", "DELREF"]),
            pick(["MAXLEN", "MINID"]),
            pick(["=", "~"]),
            random.below(100)
        );
        let commands = [
            &trim,
            "XLEN k",
            "XADD k 99 job a",
            "XPENDING k group",
            "XRANGE k - +",
        ]
        .map(str::to_owned);
        assert_eq!(run(hot, &commands), run(cold, &commands), "{trim}");
    }
}

#[test]
#[ignore = "starts the server"]
fn migrate_does_not_take_a_refused_value_for_a_missing_key() {
    let source = Server::with_options(
        1,
        &options(&["--tier-always", "yes", "--tier-max-load", "64kb"]),
    );
    let target = Server::with_options(1, &[]);
    let client = &mut connect(&source);
    for_each(client, 0..2000, |job| {
        format!("RPUSH queue {}", job_text(job))
    });
    until("nodes are cold", || {
        tier(client, "written_bytes") > 512 << 10
    });
    let reply = ask(
        client,
        &format!("MIGRATE 127.0.0.1 {} queue 0 5000", target.address().port()),
    );
    assert!(reply.to_string().contains("tier-max-load"), "{reply}");
}
