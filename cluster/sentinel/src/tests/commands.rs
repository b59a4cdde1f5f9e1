//! Replies to clients, compared with those of redis-sentinel 7.2.

use super::*;

#[test]
fn errors_are_those_of_redis() {
    let mut world = World::new(&[]);
    world.run(200);
    let errors = [
        (
            "SENTINEL foo",
            "ERR unknown subcommand 'foo'. Try SENTINEL HELP.",
        ),
        (
            "SENTINEL",
            "ERR wrong number of arguments for 'sentinel' command",
        ),
        (
            "SENTINEL MASTERS x",
            "ERR wrong number of arguments for 'sentinel|masters' command",
        ),
        (
            "SENTINEL INFO-CACHE",
            "ERR wrong number of arguments for 'sentinel|info-cache' command",
        ),
        ("SENTINEL MASTER x", "ERR No such master with that name"),
        ("SENTINEL CKQUORUM x", "ERR No such master with that name"),
        ("SENTINEL MONITOR a 127.0.0.1 x 1", "ERR Invalid port"),
        ("SENTINEL MONITOR a 127.0.0.1 1 x", "ERR Invalid quorum"),
        (
            "SENTINEL MONITOR a 127.0.0.1 1 0",
            "ERR Quorum must be 1 or greater.",
        ),
        (
            "SENTINEL MONITOR a nohost 1 1",
            "ERR Invalid IP address or hostname specified",
        ),
        (
            "SENTINEL MONITOR a 127.0.0.1 70000 1",
            "ERR Invalid port number.",
        ),
        (
            "SENTINEL MONITOR m 127.0.0.1 1 1",
            "ERR Duplicate master name.",
        ),
        (
            "SENTINEL SET m quorum",
            "ERR wrong number of arguments for 'sentinel|set' command",
        ),
        (
            "SENTINEL SET m quorum 0",
            "ERR Invalid argument '0' for SENTINEL SET 'quorum'",
        ),
        (
            "SENTINEL SET m foo 1",
            "ERR Unknown option or number of arguments for SENTINEL SET 'foo'",
        ),
        (
            "SENTINEL SET m rename-command a",
            "ERR Unknown option or number of arguments for SENTINEL SET 'rename-command'",
        ),
        (
            "SENTINEL CONFIG SET foo 1",
            "ERR Invalid argument 'foo' to SENTINEL CONFIG SET",
        ),
        (
            "SENTINEL CONFIG SET announce-port x",
            "ERR Invalid value 'x' to SENTINEL CONFIG SET 'announce-port'",
        ),
        (
            "SENTINEL CONFIG SET loglevel foo",
            "ERR Invalid value 'foo' to SENTINEL CONFIG SET 'loglevel'",
        ),
        (
            "SENTINEL CONFIG SET announce-port 1 announce-port 2",
            "ERR Duplicate argument 'announce-port' to SENTINEL CONFIG SET",
        ),
        (
            "SENTINEL CONFIG SET announce-port 1 announce-ip",
            "ERR Missing argument 'announce-ip' value",
        ),
        (
            "SENTINEL DEBUG foo 1",
            "ERR Unknown option or number of arguments for SENTINEL DEBUG 'foo'",
        ),
        (
            "SENTINEL DEBUG info-period 0",
            "ERR Invalid argument '0' for SENTINEL DEBUG 'info-period'",
        ),
        (
            "SENTINEL IS-MASTER-DOWN-BY-ADDR 127.0.0.1 1 x *",
            "ERR value is not an integer or out of range",
        ),
        (
            "SENTINEL SIMULATE-FAILURE foo",
            "ERR Unknown failure simulation specified",
        ),
        (
            "PUBLISH foo bar",
            "ERR Only HELLO messages are accepted by Sentinel instances.",
        ),
    ];
    for (command, error) in errors {
        assert_eq!(world.text(command), format!("-{error}"), "{command}");
    }
    let denied = world.text("SENTINEL SET m notification-script /x");
    assert!(
        denied.starts_with("-ERR Reconfiguration of scripts path is denied for security reasons.")
    );
}

#[test]
fn unknown_groups_have_no_address() {
    let mut world = World::new(&[]);
    assert_eq!(world.text("SENTINEL GET-MASTER-ADDR-BY-NAME x"), "*-1");
    assert_eq!(
        world.text("SENTINEL GET-MASTER-ADDR-BY-NAME m"),
        "*2 $9 127.0.0.1 $1 1"
    );
    assert_eq!(
        world.text("SENTINEL GET-PRIMARY-ADDR-BY-NAME m"),
        "*2 $9 127.0.0.1 $1 1"
    );
    assert_eq!(world.text("SENTINEL MYID"), format!("$40 {ID}"));
}

#[test]
fn instances_have_the_fields_of_redis_in_order() {
    let mut world = World::with_sentinels(&[]);
    let mut names = |command: &str| {
        let reply = world.ask(command).expect("a reply");
        let Value::Array(all) = &reply else {
            panic!("{reply:?}")
        };
        let Value::Map(fields) = &all[0] else {
            panic!("{reply:?}")
        };
        let name = |(name, _): &(Value, Value)| {
            String::from_utf8_lossy(name.text().expect("text")).into_owned()
        };
        fields.iter().map(name).collect::<Vec<_>>().join(" ")
    };
    let common = "name ip port runid flags link-pending-commands link-refcount last-ping-sent last-ok-ping-reply \
        last-ping-reply down-after-milliseconds";
    let server = format!("{common} info-refresh role-reported role-reported-time");
    assert_eq!(
        names("SENTINEL MASTERS"),
        format!(
            "{server} config-epoch num-slaves num-other-sentinels quorum failover-timeout parallel-syncs"
        )
    );
    assert_eq!(
        names("SENTINEL REPLICAS m"),
        format!(
            "{server} master-link-down-time master-link-status master-host master-port slave-priority slave-repl-offset \
             replica-announced"
        )
    );
    assert_eq!(
        names("SENTINEL SENTINELS m"),
        format!("{common} last-hello-message voted-leader voted-leader-epoch")
    );
}

#[test]
fn groups_are_added_changed_and_removed() {
    let mut world = World::new(&["deny-scripts-reconfig no"]);
    world.text("SENTINEL DEBUG default-down-after 4000");
    assert_eq!(world.text("SENTINEL MONITOR n 127.0.0.1 2 1"), "+OK");
    assert!(world.has_event("+monitor master n 127.0.0.1 2 quorum 1"));
    assert_eq!(
        world.field("SENTINEL MASTER n", "down-after-milliseconds"),
        "4000"
    );
    assert_eq!(
        world.text("SENTINEL SET n quorum 5 auth-pass secret notification-script /n"),
        "+OK"
    );
    assert!(world.has_event("+set master n 127.0.0.1 2 auth-pass ******"));
    assert_eq!(
        world.field("SENTINEL MASTER n", "notification-script"),
        "/n"
    );
    for line in [
        "monitor n 127.0.0.1 2 5",
        "auth-pass n secret",
        "notification-script n /n",
    ] {
        assert!(world.file.contains(&line.to_owned()), "{line}");
    }
    // Options before an invalid one stay in effect.
    assert!(
        world
            .text("SENTINEL SET n quorum 3 foo 1")
            .starts_with("-ERR Unknown option")
    );
    assert!(world.file.contains(&"monitor n 127.0.0.1 2 3".to_owned()));
    assert_eq!(world.text("SENTINEL REMOVE n"), "+OK");
    assert!(world.has_event("-monitor master n 127.0.0.1 2"));
    assert!(!world.file.iter().any(|line| line.contains(" n ")));
}

#[test]
fn changes_are_confirmed_after_they_are_saved() {
    let mut world = World::new(&[]);
    world.run(100);
    world.disk = Disk::Full;
    let error = "-ERR Failed to save config file. Check server logs.";
    assert_eq!(world.text("SENTINEL SET m quorum 7"), error);
    assert_eq!(world.text("SENTINEL FLUSHCONFIG"), error);
    assert_eq!(world.field("SENTINEL MASTER m", "quorum"), "7");
    world.disk = Disk::Hangs;
    assert_eq!(world.ask("SENTINEL SET m quorum 8"), None);
}

#[test]
fn a_changed_password_opens_new_connections() {
    let mut world = World::new(&[]);
    world.run(200);
    let old: Vec<LinkId> = world.lines.keys().copied().collect();
    world.text("SENTINEL SET m auth-pass secret");
    world.run(1100);
    assert!(old.iter().all(|link| !world.lines.contains_key(link)));
    assert!(world.fake(PRIMARY).got("AUTH secret"));
}

#[test]
fn renamed_commands_are_used() {
    let mut world = World::new(&[]);
    world.text("SENTINEL SET m rename-command PUBLISH SPREAD");
    world.run(500);
    assert!(world.fake(PRIMARY).got("SPREAD __sentinel__:hello"));
    world.text("SENTINEL SET m rename-command publish PUBLISH");
    world.run(3000);
    assert!(world.fake(PRIMARY).got("PUBLISH __sentinel__:hello"));
}

#[test]
fn a_reset_forgets_replicas_and_sentinels() {
    let mut world = World::with_sentinels(&[]);
    assert_eq!(world.text("SENTINEL RESET x*"), ":0");
    assert_eq!(world.text("SENTINEL RESET *"), ":1");
    assert!(world.has_event("+reset-master master m 127.0.0.1 1"));
    assert_eq!(world.text("SENTINEL REPLICAS m"), "*0");
    assert_eq!(world.text("SENTINEL SENTINELS m"), "*0");
    assert!(world.lines.is_empty());
    world.run(2000);
    assert_eq!(world.field("SENTINEL MASTER m", "num-slaves"), "2");
}

#[test]
fn quorum_and_majority_are_checked() {
    let mut world = World::with_sentinels(&["down-after-milliseconds m 1000"]);
    let ok = "+OK 3 usable Sentinels. Quorum and failover authorization can be reached";
    assert_eq!(world.text("SENTINEL CKQUORUM m"), ok);
    SENTINELS.iter().for_each(|port| world.kill(*port));
    world.run(3000);
    let both = "-NOQUORUM 1 usable Sentinels. Not enough available Sentinels to reach the specified quorum for this master. \
        Not enough available Sentinels to reach the majority and authorize a failover";
    assert_eq!(world.text("SENTINEL CKQUORUM m"), both);
}

#[test]
fn parameters_are_listed_by_patterns() {
    let mut world = World::new(&[]);
    assert_eq!(
        world.text("SENTINEL CONFIG SET announce-port 1234 resolve-hostnames yes"),
        "+OK"
    );
    let reply = world.text("SENTINEL CONFIG GET announce* announce-port");
    assert_eq!(
        reply,
        "*6 $18 announce-hostnames $2 no $11 announce-ip $0  $13 announce-port $4 1234"
    );
    world.text("SENTINEL CONFIG SET loglevel Debug");
    assert!(
        world
            .other
            .contains(&Action::SetLogLevel("debug".to_owned()))
    );
    assert_eq!(
        world.text("SENTINEL CONFIG GET LOG*"),
        "*2 $8 loglevel $5 debug"
    );
    world.text("SENTINEL DEBUG info-period 8888");
    assert!(
        world
            .text("SENTINEL DEBUG")
            .starts_with("*26 $11 INFO-PERIOD $4 8888 $11 PING-PERIOD")
    );
}

#[test]
fn host_names_are_looked_up_first() {
    let mut world = World::new(&["resolve-hostnames yes", "announce-hostnames yes"]);
    assert_eq!(world.ask("SENTINEL MONITOR n Redis-7 2 1"), None);
    let name = "redis-7".to_owned();
    assert!(
        world
            .other
            .contains(&Action::Resolve { name: name.clone() })
    );
    let result = Ok(vec![IpAddr::V4(Ipv4Addr::LOCALHOST)]);
    world.send(Event::Resolved { name, result });
    assert_eq!(world.replies[&0], Value::status("OK"));
    assert_eq!(
        world.text("SENTINEL GET-MASTER-ADDR-BY-NAME n"),
        "*2 $7 Redis-7 $1 2"
    );
    world.text("SENTINEL CONFIG SET announce-hostnames no");
    assert_eq!(
        world.text("SENTINEL GET-MASTER-ADDR-BY-NAME n"),
        "*2 $9 127.0.0.1 $1 2"
    );
    assert_eq!(world.ask("SENTINEL MONITOR o nowhere 2 1"), None);
    let (name, result) = ("nowhere".to_owned(), Err("no such name".to_owned()));
    world.send(Event::Resolved { name, result });
    let error = Value::error("ERR Invalid IP address or hostname specified");
    assert_eq!(world.replies.values().next_back(), Some(&error));
}

#[test]
fn scripts_run_are_repeated_and_end() {
    let mut world = World::new(&["notification-script m /n"]);
    world.run(100);
    let (script, words) = world.scripts.remove(0);
    assert_eq!(words, ["/n", "+monitor", "master m 127.0.0.1 1 quorum 2"]);
    world.send(Event::ScriptStarted { script, pid: 77 });
    let pending = world.text("SENTINEL PENDING-SCRIPTS");
    assert!(
        pending.contains("$7 running $3 pid $2 77 $8 run-time"),
        "{pending}"
    );
    assert!(
        world
            .sentinel
            .info()
            .contains("sentinel_running_scripts:1\r\n")
    );
    let end = ScriptEnd::Exited {
        code: 1,
        last_line: "busy".to_owned(),
    };
    world.send(Event::ScriptEnded { script, end });
    assert!(
        world
            .text("SENTINEL PENDING-SCRIPTS")
            .contains("$9 scheduled $3 pid $1 0 $9 run-delay $5 30000")
    );
    world.run(30_100);
    let (script, _) = world.scripts.remove(0);
    world.run(61_000);
    assert!(world.other.contains(&Action::KillScript { script }));
    assert!(world.has_event("-script-timeout /n 0"));
    let end = ScriptEnd::Killed {
        signal: 9,
        last_line: String::new(),
    };
    world.send(Event::ScriptEnded { script, end });
    world.run(60_100);
    let (script, _) = world.scripts.remove(0);
    let end = ScriptEnd::NotStarted {
        why: "no #! line".to_owned(),
    };
    world.send(Event::ScriptEnded { script, end });
    assert!(world.has_event("-script-error /n 0 2"));
    assert!(world.log.iter().any(|line| line.contains("no #! line")));
    assert_eq!(world.text("SENTINEL PENDING-SCRIPTS"), "*0");
}

#[test]
fn the_last_info_is_returned() {
    let mut world = World::new(&[]);
    world.run(1500);
    let reply = world.ask("SENTINEL INFO-CACHE m x").expect("a reply");
    let Value::Array(fields) = &reply else {
        panic!("{reply:?}")
    };
    let [name, Value::Array(servers)] = &fields[..] else {
        panic!("{reply:?}")
    };
    assert_eq!((name, servers.len()), (&Value::bulk("m"), 3));
    let info = world.sentinel.info();
    assert!(
        info.contains("master0:name=m,status=ok,address=127.0.0.1:1,slaves=2,sentinels=1\r\n"),
        "{info}"
    );
}
