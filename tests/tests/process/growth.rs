//! Commands with many keys, long pipelines and generated scripts take memory in proportion to
//! their size, or up to a bound.

use darter_tests::real::crowd::{ask, connect};
use darter_tests::real::filling::bytes;
use darter_tests::real::replicas::count;
use darter_tests::real::{Client, Reply, Server};

/// Sends the queued commands, and returns the growth of the server's peak memory in MB.
fn growth(server: &Server, client: &mut Client) -> u64 {
    let before = server.peak_resident();
    for reply in client.flush().expect("the server answers") {
        assert!(!matches!(reply, Reply::Error(_)), "{reply}");
    }
    server.peak_resident().saturating_sub(before) >> 20
}

#[test]
#[ignore = "starts the server"]
fn a_command_is_not_copied_for_each_of_its_keys() {
    let each = |pattern: &str| -> String {
        (0..4000)
            .map(|key| pattern.replace('#', &key.to_string()))
            .collect()
    };
    let keys = each(" missing#");
    let server = Server::start(16);
    let mut client = connect(server.address());
    for line in [
        format!("MSETEX 4000 {} EX 600", each(" a# 1")),
        format!("MSETNX {}", each(" b# 1")),
        format!("JSON.MSET {}", each(" c# $ 1")),
        format!("JSON.MGET {} $", each(" c#")),
        format!("SUNION {keys}"),
        format!("ZUNIONSTORE sum 4000 {keys}"),
        format!("PFCOUNT {keys}"),
        format!("XREAD STREAMS {keys} {}", each(" 0")),
    ] {
        // The second command waits for the locks of the first, so it moves to another block.
        client.queue(&line).queue(&line);
        client.queue("MULTI").queue(&line).queue("EXEC");
        let grown = growth(&server, &mut client);
        assert!(grown < 50, "{grown} MB for {}", &line[..20]);
    }
    assert_eq!(ask(&mut client, "DBSIZE"), Reply::Integer(12_000));
}

#[test]
#[ignore = "starts the server"]
fn a_pipeline_is_read_only_as_fast_as_it_runs() {
    let value = "v".repeat(8000);
    for command in [
        "EVAL redis.call('set',KEYS[1],ARGV[1]) 1",
        "EVAL redis.call('set',KEYS[2],ARGV[1]) 2 other",
        "MSETNX other 1",
    ] {
        for backend in ["auto", "epoll"] {
            let server = Server::with_options(2, &["--io-backend", backend]);
            let mut client = connect(server.address());
            for number in 0..8000 {
                client.queue(&format!("{command} row{} {value}", number % 10));
            }
            let grown = growth(&server, &mut client);
            assert!(grown < 32, "{grown} MB for 64 MB of {command} on {backend}");
        }
    }
}

#[test]
#[ignore = "starts the server"]
fn generated_scripts_evict_only_unused_scripts_of_eval() {
    // The first reaches the limit of scripts, the second that of bytes.
    for (padding, each_round, most) in [(0, 200, 1000), (100_000, 20, 167)] {
        let server = Server::start(2);
        let client = &mut connect(server.address());
        let [loaded, used, unused] = ["return(1)", "return(2)", "return(3)"].map(|text| {
            ask(client, &format!("EVAL {text} 0"));
            let sha = ask(
                client,
                &format!("EVAL return(redis.sha1hex(ARGV[1])) 0 {text}"),
            );
            format!("EVALSHA {} 0", String::from_utf8_lossy(&bytes(sha)))
        });
        ask(client, "SCRIPT LOAD return(1)");
        let comment = "-".repeat(padding);
        for round in 0..20 {
            for number in 0..each_round {
                client.queue(&format!(
                    "EVAL return({round}+{number}){comment} 1 {number}"
                ));
            }
            client.flush().expect("the server answers");
            assert_eq!(ask(client, &used), Reply::Integer(2));
        }
        assert_eq!(ask(client, &loaded), Reply::Integer(1));
        assert!(ask(client, &unused).to_string().contains("NOSCRIPT"));
        let cached = count(client, "memory", "number_of_cached_scripts");
        assert!((most / 2..=most + 2).contains(&cached), "{cached}");
        assert_eq!(
            cached + count(client, "stats", "evicted_scripts"),
            4 + 20 * each_round
        );
    }
}
