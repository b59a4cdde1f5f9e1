//! The tools say only what they have proved: behind load balancers, on busy servers, after kills, and about points in time.
//!
//! Longer runs: `FUZZ_ROUNDS=1000 FUZZ_SEED=2`, and `CLUSTER_BACKUPS=200` for the `soak_` test.

mod balancer;
mod behind_balancers;
mod busy_source;
mod cluster_backups;
mod damaged_streams;
mod kills;
mod manual;
mod points_in_time;
mod secrets;
mod server_checks;

use std::fs::File;
use std::time::{SystemTime, UNIX_EPOCH};

use darter_tests::real::crowd::{ask, connect};
use darter_tests::real::replicas::until;
use darter_tests::real::{Client, Reply, Scene, Server, tool};
use persistence::snapshot::reader::{Record, SnapshotReader};

/// Starts a server with options that blanks separate, and connects when it has loaded its data.
fn start(options: &str) -> (Server, Client) {
    let options = format!("--repl-diskless-sync-delay 0 --enable-debug-command yes {options}");
    let server = Server::with_options(2, &options.split_whitespace().collect::<Vec<_>>());
    let client = loaded(&server);
    (server, client)
}

fn loaded(server: &Server) -> Client {
    let mut client = connect(server.address());
    until("the data is loaded", || {
        ask(&mut client, "DBSIZE").number().is_some()
    });
    client
}

/// Runs commands that are separated by semicolons, and must not fail.
fn run(client: &mut Client, commands: &str) {
    for command in commands.split("; ") {
        let reply = ask(client, command);
        assert!(!matches!(reply, Reply::Error(_)), "{command}: {reply}");
    }
}

/// Runs a tool with arguments that blanks separate.
fn darter(line: &str) -> (i32, String) {
    tool(&line.split_whitespace().collect::<Vec<_>>())
}

/// Runs a tool that must end with `status`, and must print `text`.
#[track_caller]
fn expect(line: &str, status: i32, text: &str) {
    let (found, said) = darter(line);
    assert!(
        found == status && said.contains(text),
        "{line}: status {found}, {said}"
    );
}

/// The keys in the snapshot of the only backup in a subdirectory, sorted.
fn keys_of_backup(scene: &Scene, folder: &str) -> Vec<String> {
    let [name] = &scene.names(folder)[..] else {
        panic!("{:?}", scene.names(folder));
    };
    let file =
        File::open(scene.path(&format!("{folder}/{name}/dump.rdb"))).expect("it has a snapshot");
    let size = file.metadata().expect("it is open").len();
    let mut reader = SnapshotReader::new(file, size, 16, true).expect("it is a snapshot");
    let mut keys = Vec::new();
    loop {
        match reader.next_record().expect("it is intact") {
            Record::Key(key) => keys.push(String::from_utf8_lossy(&key.key).into_owned()),
            Record::End => break,
            _ => {}
        }
    }
    keys.sort();
    keys
}

fn second() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.expect("the clock is past 1970").as_secs()
}

/// Waits for the end of the present second, and returns that second.
fn finish_second() -> u64 {
    let present = second();
    until("the next second", || second() > present);
    present
}
