//! Short runs of the scenarios with remote clients. They check that figures appear, never how fast a server is.
//!
//! They need `DARTER` or the release build, redis-server, `ip`, and permission to create network namespaces.

use std::path::Path;
use std::process::Command;

/// `load` with Darter and these options.
fn load(options: &str) -> Command {
    load_with("", options)
}

/// As [`load`], with options for Darter, too.
fn load_with(darter_options: &str, options: &str) -> Command {
    let program = Path::new(env!("CARGO_BIN_EXE_load"));
    let release = program.with_file_name("../release/darter");
    let darter = std::env::var("DARTER").unwrap_or_else(|_| release.display().to_string());
    let mut command = Command::new(program);
    let server = format!("darter={darter} {darter_options}");
    command.args(["--server", server.trim_end()]);
    command.args("--format markdown --rounds 1 --keys 100 --io-threads 1 --cores 2".split(' '));
    command.args(options.split(' '));
    command
}

fn output(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8(output.stdout).unwrap()
}

/// The numbers in the first row with this title.
fn figures(text: &str, title: &str) -> Vec<f64> {
    let row = text
        .lines()
        .find_map(|line| line.strip_prefix(&format!("| {title} |")));
    let words = row
        .unwrap_or_else(|| panic!("no {title} in {text}"))
        .split([' ', '|', '(', ')']);
    words
        .filter(|word| !word.is_empty())
        .map(|word| word.parse().unwrap())
        .collect()
}

#[test]
#[ignore = "starts servers"]
fn a_primary_with_file_and_replica_is_compared_with_its_peer() {
    let text = output(&mut load(
        "--scenario logged --seconds 0.02 --row script --row queue",
    ));
    for title in [
        "script on five random keys",
        "MULTI, SADD, LPUSH, EXEC, BRPOP",
    ] {
        let [peer, darter, ratio] = figures(&text, title)[..] else {
            panic!("{text}");
        };
        assert!((darter / peer / ratio - 1.0).abs() < 0.1, "{text}");
    }
    assert!(text.ends_with("skipped parts: 0\n"), "{text}");
}

#[test]
#[ignore = "starts servers"]
fn requests_with_tls_are_compared_with_the_peer() {
    let text = output(&mut load("--scenario tls --seconds 0.02 --row large"));
    assert_eq!(figures(&text, "GET and SET of 100 KB").len(), 3, "{text}");
}

#[test]
#[ignore = "starts servers"]
fn the_common_path_has_a_limit_and_latencies() {
    let text = output(&mut load(
        "--scenario limit --scenario latency --seconds 0.02",
    ))
    .replace(" / ", " ");
    assert_eq!(
        figures(&text, "GET and SET, no pipelines").len(),
        6,
        "{text}"
    );
    let [.., p50, p99, _] = figures(&text, "1000/s on 20")[..] else {
        panic!("{text}");
    };
    assert!(0.0 < p50 && p50 <= p99, "{text}");
}

#[test]
#[ignore = "starts servers"]
fn rates_include_memcached_and_a_server_with_its_own_flags() {
    let mut command = load("--scenario rates --seconds 0.02 --server memcached=memcached");
    let text = output(command.args(["--server", "own=redis-server --bind {host} --port {port}"]));
    let rates = figures(&text, "GET, 128 at a time");
    assert!(
        rates.len() == 3 && rates.iter().all(|rate| *rate > 0.0),
        "{text}"
    );
}

#[test]
#[ignore = "creates network namespaces"]
fn scenarios_without_their_tools_are_counted() {
    let text =
        output(load("--scenario applications --scenario scaling").env("PATH", "/nonexistent"));
    assert!(text.ends_with("skipped parts: 2\n"), "{text}");
}

#[test]
#[ignore = "starts servers and nutcracker"]
fn soak_forwarding_is_compared_with_twemproxy() {
    let text = output(&mut load("--scenario plain"));
    for name in ["darter", "twemproxy"] {
        assert_eq!(figures(&text, name).len(), 4, "{text}");
    }
}

#[test]
#[ignore = "starts servers under valgrind"]
fn soak_cache_lines_pass_only_between_several_shards() {
    // By itself the server takes the second core only if the machine has time for it.
    let scenario = "--scenario counts --seconds 1 --row getset16";
    let text = output(&mut load_with("--serving-cores 2", scenario));
    let count = |name| figures(&text, &format!("GET and SET, pipelines of 16: {name}"));
    let (lines, instructions) = (count("shared cache lines"), count("instructions"));
    assert!(lines[0] < 0.1 && lines[1] > 0.1, "{text}");
    assert!((500.0..50_000.0).contains(&instructions[0]), "{text}");
}

#[test]
#[ignore = "starts servers, and needs Sidekiq"]
fn soak_copies_of_a_recorded_queue_get_the_recorded_replies() {
    let text = output(&mut load(
        "--scenario saturated --seconds 0.1 --connections 4 --row sidekiq",
    ));
    assert_eq!(figures(&text, "Sidekiq, a job").len(), 3, "{text}");
}
