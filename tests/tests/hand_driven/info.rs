//! INFO on a server with several cores: the counters of all cores are added up, and CONFIG RESETSTAT resets them on all cores.

use config::Settings;
use darter_tests::hand_driven::{ClientId, HandDriven};

const CORES: u16 = 3;

struct Server {
    cores: HandDriven,
    client: ClientId,
}

impl Server {
    fn start() -> Self {
        let mut cores = HandDriven::new(CORES, Settings::default());
        let client = cores.connect();
        Server { cores, client }
    }

    /// Sends command lines without quotes, and returns all replies.
    fn ask(&mut self, lines: &[&str]) -> String {
        self.cores
            .send(self.client, (lines.join("\r\n") + "\r\n").as_bytes());
        self.cores.settle();
        self.cores.take_text(self.client)
    }

    /// Value of a field of INFO.
    fn info(&mut self, section: &str, name: &str) -> Option<String> {
        let text = self.ask(&[&format!("INFO {section}")]);
        let prefix = format!("{name}:");
        text.lines()
            .find_map(|line| line.strip_prefix(&prefix))
            .map(str::to_owned)
    }

    fn number(&mut self, section: &str, name: &str) -> i64 {
        let value = self
            .info(section, name)
            .unwrap_or_else(|| panic!("{section} has {name}"));
        value
            .parse()
            .unwrap_or_else(|_| panic!("{name} is not a number: {value}"))
    }
}

/// Creates the keys `1` to `60`, which are spread over all cores.
fn fill(server: &mut Server) {
    let sets: Vec<String> = (1..=60)
        .map(|key| format!("SET {key} value PX 100000"))
        .collect();
    let sets: Vec<&str> = sets.iter().map(String::as_str).collect();
    server.ask(&sets);
}

#[test]
fn keys_of_all_cores_count() {
    let mut server = Server::start();
    assert_eq!(server.info("keyspace", "db0"), None);
    fill(&mut server);
    server.ask(&["PERSIST 1", "SELECT 3", "SET a 1"]);
    let line = server
        .info("keyspace", "db0")
        .expect("the database is not empty");
    let mean = line
        .strip_prefix("keys=60,expires=59,avg_ttl=")
        .and_then(|rest| rest.strip_suffix(",subexpiry=0"))
        .expect("the line has the expected form");
    assert!(
        (90_000..=100_000).contains(&mean.parse::<i64>().expect("the mean is a number")),
        "{line}"
    );
    assert_eq!(
        server.info("keyspace", "db3").as_deref(),
        Some("keys=1,expires=0,avg_ttl=0,subexpiry=0")
    );
    let held: Vec<String> = (0..CORES)
        .filter_map(|core| server.info("cores", &format!("core{core}")))
        .collect();
    assert_eq!(held.len(), usize::from(CORES));
    assert!(
        held.iter().all(|line| !line.starts_with("keys=0,")),
        "{held:?}"
    );
}

#[test]
fn hits_and_changes_of_all_cores_are_added() {
    let mut server = Server::start();
    fill(&mut server);
    let gets: Vec<String> = (31..=90).map(|key| format!("GET {key}")).collect();
    server.ask(&gets.iter().map(String::as_str).collect::<Vec<_>>());
    assert_eq!(
        [
            server.number("stats", "keyspace_hits"),
            server.number("stats", "keyspace_misses")
        ],
        [30, 30]
    );
    assert_eq!(
        server.number("persistence", "rdb_changes_since_last_save"),
        60
    );
    assert!(server.number("stats", "total_commands_processed") >= 120);
    assert_eq!(server.number("clients", "connected_clients"), 1);
}

#[test]
fn commands_and_errors_are_counted_on_every_core() {
    let mut server = Server::start();
    server.ask(&[
        "SET a 1",
        "SET b word",
        "SET",
        "INCR b",
        "NOPE",
        "MGET a b c d",
        "DEBUG SLEEP 0",
    ]);
    server.ask(&["MULTI", "SET a 2", "INCR b", "SELECT 99", "EXEC"]);
    let counts = |line: Option<String>| {
        let line = line.expect("the command was called");
        let numbers = line.split(',').filter(|part| !part.starts_with("usec"));
        numbers.collect::<Vec<_>>().join(",")
    };
    for (command, expected) in [
        ("set", "calls=3,rejected_calls=1,failed_calls=0"),
        ("incr", "calls=2,rejected_calls=0,failed_calls=2"),
        ("mget", "calls=1,rejected_calls=0,failed_calls=0"),
        ("select", "calls=1,rejected_calls=0,failed_calls=1"),
        ("exec", "calls=1,rejected_calls=0,failed_calls=0"),
        // Refused because it is disabled, and counted under the name of the container command.
        ("debug", "calls=0,rejected_calls=1,failed_calls=0"),
    ] {
        let line = server.info("commandstats", &format!("cmdstat_{command}"));
        assert_eq!(counts(line), expected, "{command}");
    }
    assert_eq!(
        server.info("errorstats", "errorstat_ERR").as_deref(),
        Some("count=6")
    );
    assert_eq!(server.number("stats", "total_error_replies"), 6);
    for command in ["set", "incr", "mget", "select"] {
        let name = format!("latency_percentiles_usec_{command}");
        let line = server
            .info("latencystats", &name)
            .expect("the command has latencies");
        assert!(
            line.starts_with("p50=") && line.contains(",p99=") && line.contains(",p99.9="),
            "{line}"
        );
    }
}

#[test]
fn all_counters_are_reset() {
    let mut server = Server::start();
    fill(&mut server);
    server.ask(&["GET 1", "GET x", "NOPE", "CONFIG RESETSTAT"]);
    assert_eq!(server.number("stats", "keyspace_hits"), 0);
    assert_eq!(server.number("stats", "keyspace_misses"), 0);
    assert_eq!(server.number("stats", "total_error_replies"), 0);
    assert_eq!(server.info("commandstats", "cmdstat_set"), None);
    assert_eq!(
        server.info("latencystats", "latency_percentiles_usec_set"),
        None
    );
    assert_eq!(server.info("errorstats", "errorstat_ERR"), None);
    assert_eq!(
        server.number("persistence", "rdb_changes_since_last_save"),
        60,
        "CONFIG RESETSTAT must keep this number"
    );
}

#[test]
fn the_error_codes_of_scripts_break_no_line_and_hide_no_oom() {
    let mut server = Server::start();
    let fail = "EVAL \"return redis.error_reply(ARGV[1] .. ' failed')\" 0";
    for number in 0..130 {
        server.ask(&[&format!("{fail} job:{number}")]);
    }
    server.ask(&["CONFIG SET maxmemory 1", "SET a 1"]);
    for name in ["errorstat_job_0", "errorstat_OOM"] {
        assert_eq!(server.info("errorstats", name).as_deref(), Some("count=1"));
    }
}

#[test]
fn there_are_no_percentiles_when_tracking_is_off() {
    let mut server = Server::start();
    server.ask(&[
        "CONFIG SET latency-tracking no",
        "CONFIG RESETSTAT",
        "SET a 1",
        "SET b 1",
        "SET c 1",
    ]);
    let line = server
        .info("commandstats", "cmdstat_set")
        .expect("the command has statistics");
    assert!(line.starts_with("calls=3,"), "{line}");
    assert_eq!(
        server.info("latencystats", "latency_percentiles_usec_set"),
        None
    );
}

#[test]
fn info_in_a_transaction_includes_its_earlier_writes() {
    let mut server = Server::start();
    fill(&mut server);
    let replies = server.ask(&["MULTI", "SET one more", "INFO keyspace", "DEL 2", "EXEC"]);
    assert!(replies.contains("db0:keys=61,expires=60,"), "{replies}");
    assert!(
        replies.ends_with(":1\r\n") && replies.contains("*3\r\n+OK\r\n"),
        "{replies}"
    );
}

#[test]
fn expired_keys_that_still_exist_are_reported() {
    let mut server = Server::start();
    fill(&mut server);
    let overdue = |server: &mut Server| server.info("stats", "expired_stale_perc");
    assert_eq!(overdue(&mut server).as_deref(), Some("0.00"));
    // No key expires while writes are paused.
    server.ask(&["CLIENT PAUSE 1000000 WRITE"]);
    server.cores.pass(200_000);
    assert_eq!(overdue(&mut server).as_deref(), Some("100.00"));
}

/// Scripts poll LASTSAVE to learn that a BGSAVE has ended.
#[test]
fn the_time_of_the_last_save_changes_only_with_a_save() {
    let mut server = Server::start();
    let first = server.ask(&["LASTSAVE"]);
    server.cores.set_clock(500);
    for _ in 0..4 {
        server.cores.pass(300);
        assert_eq!(server.ask(&["LASTSAVE"]), first);
    }
}

#[test]
fn a_scan_is_logged_with_the_size_of_its_reply() {
    let mut server = Server::start();
    fill(&mut server);
    server.ask(&["CONFIG SET commandlog-reply-larger-than 100"]);
    let bytes = server.ask(&["SCAN 0 COUNT 1000"]).len();
    let log = server.ask(&["COMMANDLOG GET 1 large-reply"]);
    assert!(log.contains(&format!(":{bytes}\r\n")), "{bytes}: {log}");
}

#[test]
fn commands_of_an_aborted_transaction_are_no_calls() {
    let mut server = Server::start();
    for other in [
        "GET a",
        "DBSIZE",
        "SELECT 0",
        "CONFIG GET hz",
        "EVAL return 0",
    ] {
        server.ask(&["CONFIG RESETSTAT"]);
        for between in ["SET a 1", "GET a", "UNWATCH"] {
            server.ask(&["WATCH a", between, "MULTI", "INCR a", other, "EXEC"]);
        }
        let line = server
            .info("commandstats", "cmdstat_incr")
            .unwrap_or_default();
        assert!(line.starts_with("calls=2,"), "{other}: {line}");
    }
}

#[test]
fn the_slow_log_hides_the_names_of_users() {
    let mut server = Server::start();
    server.ask(&["CONFIG SET slowlog-log-slower-than 0"]);
    server.ask(&["ACL GETUSER ann", "ACL DELUSER ann bob"]);
    let log = server.ask(&["SLOWLOG GET"]);
    assert_eq!(log.matches("(redacted)").count(), 3, "{log}");
}
