//! The state as lines of a file.

use super::*;
use proptest::prelude::*;

fn read(lines: &[&str]) -> Result<World, ConfigFault> {
    let setup = setup(lines);
    Sentinel::new(setup.clone(), SteadyMillis(0)).map(|_| World::of(setup))
}

/// Writes the state of a Sentinel with these lines.
fn rewritten(lines: &[&str]) -> Vec<String> {
    let mut world = read(lines).expect("valid lines");
    assert_eq!(world.text("SENTINEL FLUSHCONFIG"), "+OK");
    world.file
}

#[test]
fn a_state_is_read_back() {
    let known = format!("known-sentinel m 10.0.0.9 26379 {HIGH}");
    let lines = [
        &format!("myid {ID}"),
        "deny-scripts-reconfig no",
        "resolve-hostnames yes",
        "announce-hostnames yes",
        "monitor m redis-0.ns 6379 2",
        "down-after-milliseconds m 5000",
        "failover-timeout m 60000",
        "parallel-syncs m 3",
        "master-reboot-down-after-period m 7",
        "notification-script m \"/a script\"",
        "client-reconfig-script m /b",
        "auth-pass m \"a \\\"b\\\" \\xff\"",
        "auth-user m me",
        "config-epoch m 5",
        "leader-epoch m 6",
        "known-replica m redis-1.ns 6379",
        "known-replica m 10.0.0.3 6379",
        &known,
        "rename-command m CONFIG GUESSME",
        "current-epoch 7",
        "announce-ip sentinel-0.ns",
        "announce-port 5",
        "sentinel-user u",
        "sentinel-pass p",
    ];
    assert_eq!(rewritten(&lines), lines);
}

#[test]
fn defaults_are_written_only_if_they_had_a_line() {
    let id = format!("myid {ID}");
    let written = rewritten(&[&id, "monitor m 10.0.0.1 1 2", "parallel-syncs m 1"]);
    let expected = [
        id.as_str(),
        "monitor m 10.0.0.1 1 2",
        "parallel-syncs m 1",
        "config-epoch m 0",
        "leader-epoch m 0",
        "current-epoch 0",
    ];
    assert_eq!(written, expected);
}

#[test]
fn repeated_lines_are_merged_with_a_warning() {
    let id = format!("myid {ID}");
    let lines = [
        id.as_str(),
        "known-replica m 10.0.0.2 1",
        "known-slave m 10.0.0.2 1",
        "monitor m 10.0.0.1 1 2",
    ];
    let mut world = read(&lines).expect("valid lines");
    assert_eq!(world.field("SENTINEL MASTER m", "num-slaves"), "1");
    assert!(world.log.iter().any(|line| line.contains("repeated line")));
}

#[test]
fn the_spelling_of_valkey_is_read() {
    let written = rewritten(&[
        "monitor m 10.0.0.1 1 2",
        "primary-reboot-down-after-period m 7",
    ]);
    assert!(written.contains(&"master-reboot-down-after-period m 7".to_owned()));
}

#[test]
fn a_bad_line_is_reported_with_its_number() {
    let faults = [
        ("monitor m 10.0.0.1 1 0", "Quorum must be 1 or greater."),
        ("monitor m 10.0.0.1 70000 1", "Invalid port number."),
        ("monitor m nohost 1 1", "Can't resolve instance hostname."),
        ("monitor a 10.0.0.1 2 1", "Duplicate master name."),
        (
            "monitor m",
            "Unrecognized sentinel configuration statement.",
        ),
        (
            "down-after-milliseconds m 5",
            "No such master with specified name.",
        ),
        (
            "down-after-milliseconds a 0",
            "negative or zero time parameter.",
        ),
        ("failover-timeout a x", "negative or zero time parameter."),
        ("myid 123", "Malformed Sentinel id in myid option."),
        (
            "resolve-hostnames maybe",
            "Please specify yes or no for the resolve-hostnames option.",
        ),
        ("config-epoch a -1", "Invalid epoch."),
        ("foo a 1", "Unrecognized sentinel configuration statement."),
        ("foo", "Unrecognized sentinel configuration statement."),
    ];
    for (line, why) in faults {
        let fault = read(&["monitor a 10.0.0.1 1 1", "parallel-syncs a 1", line]).err();
        let expected = ConfigFault {
            line: 2,
            why: why.to_owned(),
        };
        assert_eq!(fault, Some(expected), "{line}");
    }
    let mut scripts = setup(&["monitor a 10.0.0.1 1 1", "notification-script a /x"]);
    scripts.is_executable = |_| false;
    let fault = Sentinel::new(scripts, SteadyMillis(0)).expect_err("no such script");
    assert_eq!(fault.line, 1);
}

fn host() -> impl Strategy<Value = String> {
    prop_oneof!["10\\.0\\.0\\.[1-9]", "redis-[0-9]", Just("::1".to_owned())]
}

/// Valid lines in any order, with repetitions.
fn line() -> impl Strategy<Value = String> {
    let group = "[mn]";
    prop_oneof![
        (group, host(), 1..9u16)
            .prop_map(|(m, host, port)| format!("known-replica {m} {host} {port}")),
        (group, host(), 1..9u16, "[0-9a-f]{40}")
            .prop_map(|(m, host, port, id)| format!("known-sentinel {m} {host} {port} {id}")),
        (group, 1..99_999i64).prop_map(|(m, time)| format!("down-after-milliseconds {m} {time}")),
        (group, 0..99u64).prop_map(|(m, epoch)| format!("config-epoch {m} {epoch}")),
        (group, 0..99u64).prop_map(|(m, epoch)| format!("leader-epoch {m} {epoch}")),
        (group, "[a-z\"\\\\ #]{1,9}").prop_map(|(m, word)| {
            let word = word.replace('\\', "\\\\").replace('"', "\\\"");
            format!("auth-pass {m} \"{word}\"")
        }),
        (0..9u16).prop_map(|port| format!("announce-port {port}")),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn a_state_that_was_written_is_read_and_written_again(lines in prop::collection::vec(line(), 0..20)) {
        let id = format!("myid {ID}");
        let mut all = vec![id.as_str(), "resolve-hostnames yes", "monitor m a 1 1", "monitor n b 1 1"];
        all.extend(lines.iter().map(String::as_str));
        let written = rewritten(&all);
        let again: Vec<&str> = written.iter().map(String::as_str).collect();
        prop_assert_eq!(&rewritten(&again), &written);
    }

    #[test]
    fn any_words_can_be_read(lines in prop::collection::vec(prop::collection::vec(any::<Vec<u8>>(), 0..6), 0..6)) {
        let lines = lines.into_iter().enumerate().collect();
        let _ = Sentinel::new(Setup { lines, ..Setup::default() }, SteadyMillis(0));
    }

    #[test]
    fn any_values_of_known_lines_can_be_read(name in 0..22usize, words in prop::collection::vec("[m0-9a.-]{0,9}", 0..5)) {
        let names = [
            "monitor", "myid", "current-epoch", "config-epoch", "leader-epoch", "known-replica", "known-sentinel", "announce-ip",
            "announce-port", "auth-pass", "auth-user", "rename-command", "parallel-syncs", "failover-timeout", "sentinel-user",
            "sentinel-pass", "deny-scripts-reconfig", "resolve-hostnames", "announce-hostnames", "notification-script",
            "client-reconfig-script", "master-reboot-down-after-period",
        ];
        let mut line = vec![names[name].as_bytes().to_vec()];
        line.extend(words.into_iter().map(String::into_bytes));
        let mut setup = setup(&["monitor m 10.0.0.1 1 1"]);
        setup.lines.push((1, line));
        let _ = Sentinel::new(setup, SteadyMillis(0));
    }
}

/// After a restart without the primary, no server would name them again.
#[test]
fn replicas_and_sentinels_are_saved_as_soon_as_they_are_found() {
    let mut world = World::new(&[]);
    let known = |world: &World| {
        world
            .file
            .iter()
            .filter(|it| it.starts_with("known-"))
            .count()
    };
    while world.field("SENTINEL MASTER m", "num-slaves") != "2" {
        world.run(1);
    }
    assert_eq!(known(&world), 2);
    world.hello(SENTINELS[0], LOW, 0, PRIMARY, 0);
    assert_eq!(known(&world), 3);
}
