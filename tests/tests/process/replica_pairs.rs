//! The real binary and redis-server 7.0.15 in all combinations of primary and replica, under random writes. After short
//! interruptions, killed replicas and restarted primaries a partial resync must suffice, after long interruptions a full one,
//! and the data must be equal. Writes confirmed by WAIT must survive the loss of the primary.
//!
//! `DARTER` names the binary (default: the one beside this test), `REAL_SECONDS` sets the duration of the writes before the
//! primary is killed.
//!
//! A longer run: `REAL_ROUNDS=20`.

use std::net::SocketAddr;
use std::ops::RangeBounds;
use std::time::{Duration, Instant};

use darter_tests::real::crowd::{ask, connect, flush, number};
use darter_tests::real::replicas::{assert_same, count, follow, info, until, until_linked};
use darter_tests::real::writers::Writers;
use darter_tests::real::{Client, Reply, Server};

const OPTIONS: &[&str] = &[
    "--enable-debug-command",
    "yes",
    "--repl-backlog-size",
    "64mb",
    "--repl-diskless-sync-delay",
    "0",
    // SAVE would be refused during an automatic snapshot.
    "--save",
    "",
];

fn start(is_redis: bool, options: &[&str]) -> Server {
    let options = [OPTIONS, options].concat();
    match is_redis {
        true => Server::redis(&options),
        false => Server::with_options(3, &options),
    }
}

fn start_replica(is_redis: bool, of: &Server) -> Server {
    let port = of.address().port().to_string();
    start(is_redis, &["--replicaof", "127.0.0.1", &port])
}

/// A primary and its replica, with a client for each.
struct Pair {
    /// True for redis-server: primary, replica.
    is_redis: [bool; 2],
    primary: Server,
    replica: Server,
    at_primary: Client,
    at_replica: Client,
}

impl Pair {
    fn start(is_redis: [bool; 2]) -> Self {
        let primary = start(is_redis[0], &[]);
        let replica = start_replica(is_redis[1], &primary);
        let (at_primary, mut at_replica) = (connect(primary.address()), connect(replica.address()));
        until_linked(&mut at_replica);
        Pair {
            is_redis,
            primary,
            replica,
            at_primary,
            at_replica,
        }
    }

    fn assert_syncs(&mut self, full: impl RangeBounds<u64>, partial: u64, when: &str) {
        let counts = ["sync_full", "sync_partial_ok"];
        let counts = counts.map(|name| count(&mut self.at_primary, "stats", name));
        let is_so = full.contains(&counts[0]) && counts[1] >= partial;
        let is_redis = self.is_redis;
        assert!(
            is_so,
            "{counts:?} synchronisations {when}, redis-server: {is_redis:?}"
        );
    }

    fn cut_short(&mut self) {
        for _ in 0..3 {
            ask(&mut self.at_primary, "CLIENT KILL TYPE replica");
            std::thread::sleep(Duration::from_millis(200));
            until_linked(&mut self.at_replica);
        }
        self.assert_syncs(1..=1, 3, "after short cuts");
    }

    /// Kills the replica, which restarts with its saved data and gets the rest.
    fn kill_replica(&mut self) {
        let saved = ask(&mut self.at_replica, "SAVE");
        assert!(saved.is_ok(), "{saved}, redis-server: {:?}", self.is_redis);
        std::thread::sleep(Duration::from_millis(100));
        self.replica.kill();
        self.replica.restart();
        self.at_replica = connect(self.replica.address());
        until_linked(&mut self.at_replica);
        self.assert_syncs(1..=1, 4, "after the replica was killed");
    }

    /// Interrupts the connection for longer than the backlog covers.
    fn cut_long(&mut self) {
        ask(&mut self.at_primary, "CONFIG SET repl-backlog-size 16kb");
        ask(&mut self.at_replica, "REPLICAOF 127.0.0.1 1");
        let offset = |client: &mut Client| count(client, "replication", "master_repl_offset");
        let before = offset(&mut self.at_primary);
        until("much is written", || {
            offset(&mut self.at_primary) > before + (1 << 20)
        });
        follow(&mut self.at_replica, self.primary.address());
        // FLUSHALL aborts a snapshot in progress, as in Redis, so another one may follow.
        self.assert_syncs(2.., 4, "after a long cut");
        ask(&mut self.at_primary, "CONFIG SET repl-backlog-size 64mb");
    }

    /// Saves the primary's data and restarts it. The replica continues with a partial resync.
    fn restart_primary(&mut self) {
        // For redis-server, a key that expires meanwhile would require a full resync.
        ask(&mut self.at_primary, "FLUSHALL");
        self.write_little("kept");
        assert_same(&mut self.at_primary, &mut self.at_replica);
        let _ = self.at_primary.ask("SHUTDOWN SAVE");
        self.primary.restart();
        self.at_primary = connect(self.primary.address());
        until("the replica is back", || {
            info(&mut self.at_primary, "replication", "connected_slaves") == "1"
        });
        until_linked(&mut self.at_replica);
        self.write_little("restarted");
        assert_same(&mut self.at_primary, &mut self.at_replica);
        self.assert_syncs(0..=0, 1, "after the primary was restarted");
    }

    /// Swaps the roles.
    fn swap_roles(&mut self) {
        assert!(ask(&mut self.at_replica, "REPLICAOF NO ONE").is_ok());
        let before = count(&mut self.at_replica, "stats", "sync_full");
        self.at_primary = std::mem::replace(&mut self.at_replica, connect(self.primary.address()));
        self.write_little("promoted");
        follow(&mut self.at_replica, self.replica.address());
        assert_same(&mut self.at_primary, &mut self.at_replica);
        self.assert_syncs(before..=before, 1, "after a promotion");
    }

    fn write_little(&mut self, name: &str) {
        for number in 0..100 {
            ask(&mut self.at_primary, &format!("RPUSH {name}{number} a b c"));
            ask(&mut self.at_primary, &format!("INCR n{number}"));
        }
    }
}

#[test]
#[ignore = "starts processes"]
fn all_pairs_survive_interruptions_restarts_and_role_changes() {
    for is_redis in [[false, false], [false, true], [true, false], [true, true]] {
        let mut pair = Pair::start(is_redis);
        let writers = Writers::start(pair.primary.address(), 2);
        pair.cut_short();
        pair.kill_replica();
        pair.cut_long();
        assert!(writers.stop() > 100);
        assert_same(&mut pair.at_primary, &mut pair.at_replica);
        pair.restart_primary();
        pair.swap_roles();
    }
}

/// Writes numbered keys until the server has ended, each one after a replica has the previous one. Returns the number of the
/// last confirmed key.
fn write_and_wait(address: SocketAddr, name: u64) -> u64 {
    let mut client = connect(address);
    for number in 1.. {
        client.queue(&format!("SET {name}.{number} x"));
        client.queue("WAIT 1 0");
        match client.flush() {
            Ok(replies) if replies[1].number() >= Some(1) => {}
            _ => return number - 1,
        }
    }
    0
}

/// With many writers, a WAIT must not confirm the writes of another client instead.
#[test]
#[ignore = "starts processes"]
fn writes_confirmed_by_wait_are_on_a_replica() {
    const WRITERS: u64 = 4;
    let primary = start(false, &[]);
    let replicas = [false, false].map(|is_redis| start_replica(is_redis, &primary));
    let addresses = replicas.each_ref().map(Server::address);
    for address in addresses {
        until_linked(&mut connect(address));
    }
    let address = primary.address();
    let end = Instant::now() + Duration::from_secs(number("REAL_SECONDS", 1));
    let write = |name: u64| {
        let (mut client, mut replicas) = (connect(address), addresses.map(connect));
        let mut number = 0;
        while Instant::now() < end {
            number += 1;
            let key = format!("{name}.{number}");
            client.queue(&format!("SET {key} x"));
            client.queue("WAIT 1 0");
            let replies = client.flush().expect("the primary answers");
            let confirmed = replies[1].number();
            let count = |it: &mut Client| ask(it, &format!("EXISTS {key}")).number();
            let there: Option<i64> = replicas.iter_mut().map(count).sum();
            assert!(
                there >= confirmed,
                "{key} is {there:?}, but WAIT confirmed {confirmed:?}"
            );
        }
        number
    };
    let written: u64 = std::thread::scope(|scope| {
        let writers: Vec<_> = (0..WRITERS)
            .map(|name| scope.spawn(move || write(name)))
            .collect();
        let writers = writers.into_iter();
        writers
            .map(|it| it.join().expect("no writer panicked"))
            .sum()
    });
    assert!(written > 100);
}

#[test]
#[ignore = "starts processes"]
fn writes_confirmed_by_wait_survive_the_primary() {
    const WRITERS: u64 = 4;
    for round in 0..number("REAL_ROUNDS", 3) {
        let primary = start(false, &[]);
        let replicas = [false, false].map(|is_redis| start_replica(is_redis, &primary));
        let mut clients = [
            connect(replicas[0].address()),
            connect(replicas[1].address()),
        ];
        clients.iter_mut().for_each(until_linked);
        let address = primary.address();
        let end = Instant::now() + Duration::from_secs(number("REAL_SECONDS", 1));
        let confirmed: Vec<u64> = std::thread::scope(|scope| {
            let write = |name| scope.spawn(move || write_and_wait(address, name));
            let writers: Vec<_> = (0..WRITERS).map(write).collect();
            std::thread::sleep(end.saturating_duration_since(Instant::now()));
            primary.kill();
            let writers = writers.into_iter();
            writers
                .map(|writer| writer.join().expect("no writer panicked"))
                .collect()
        });
        let offsets = clients.each_mut().map(|client| {
            until("the link is down", || {
                info(client, "replication", "master_link_status") == "down"
            });
            count(client, "replication", "slave_repl_offset")
        });
        let first = usize::from(offsets[1] > offsets[0]);
        assert!(ask(&mut clients[first], "REPLICAOF NO ONE").is_ok());
        for (name, confirmed) in confirmed.into_iter().enumerate() {
            assert!(confirmed > 0, "round {round}: WAIT confirmed no write");
            assert_prefix(&mut clients[first], name, confirmed);
        }
        follow(&mut clients[1 - first], replicas[first].address());
        let [one, other] = &mut clients;
        assert_same(one, other);
        let snapshots = count(&mut clients[first], "stats", "sync_full");
        assert_eq!(snapshots, 0, "round {round}");
    }
}

/// Checks that all confirmed keys exist, and none without its predecessor.
fn assert_prefix(client: &mut Client, name: usize, confirmed: u64) {
    let mut is_there = |number: u64| ask(client, &format!("EXISTS {name}.{number}")).number();
    for number in 1..=confirmed {
        assert_eq!(is_there(number), Some(1), "{name}.{number} of {confirmed}");
    }
    // A writer waits for each key, so at most one more was written.
    assert_eq!(is_there(confirmed + 2), Some(0));
}

#[test]
#[ignore = "starts the server"]
fn the_offset_in_info_counts_all_acknowledged_writes() {
    let mut pair = Pair::start([false, false]);
    let mut last = count(&mut pair.at_primary, "replication", "master_repl_offset");
    for key in 0..1000 {
        assert!(ask(&mut pair.at_primary, &format!("SET {key} value")).is_ok());
        let offset = count(&mut pair.at_primary, "replication", "master_repl_offset");
        assert!(
            offset > last,
            "the offset is still {last} after write {key}"
        );
        last = offset;
    }
}

#[test]
#[ignore = "starts servers"]
fn a_replica_applies_transactions_if_exec_is_renamed() {
    let primary = start(false, &[]);
    let replica = start(false, &["--rename-command", "EXEC", "COMMIT"]);
    let (mut at_primary, mut at_replica) = (connect(primary.address()), connect(replica.address()));
    follow(&mut at_replica, primary.address());
    for line in ["MULTI", "SET a 1", "SET b 2", "EXEC"] {
        ask(&mut at_primary, line);
    }
    until("the transaction has arrived", || {
        ask(&mut at_replica, "DBSIZE").number() == Some(2)
    });
}

#[test]
#[ignore = "starts processes"]
fn a_failover_that_is_aborted_at_once_leaves_no_pause() {
    let primary = Server::with_options(1, OPTIONS);
    let replica = start_replica(false, &primary);
    until_linked(&mut connect(replica.address()));
    replica.freeze();
    let mut client = connect(primary.address());
    for _ in 0..5 {
        assert!(ask(&mut client, "SET before 1").is_ok());
        ask_together(&primary, &["FAILOVER", "FAILOVER ABORT"]);
        ask(&mut client, "FAILOVER ABORT");
        assert!(ask(&mut client, "SET after 1").is_ok());
    }
}

/// Runs `commands` as one transaction, and returns their replies.
fn transact(client: &mut Client, commands: &[&str]) -> Vec<Reply> {
    client.queue("MULTI");
    for command in commands {
        client.queue(command);
    }
    client.queue("EXEC");
    flush(client)[commands.len() + 1].elements().to_vec()
}

/// DEBUG RELOAD gives the replica the time to take over before the transaction ends.
#[test]
#[ignore = "starts processes"]
fn a_write_that_is_queued_behind_failover_reaches_the_new_primary() {
    let mut pair = Pair::start([false, false]);
    let mut client = connect(pair.primary.address());
    assert!(ask(&mut client, "DEBUG POPULATE 20000").is_ok());
    let commands = ["INCRBY k 70", "FAILOVER", "DEBUG RELOAD", "INCRBY k 7"];
    let ok = || Reply::Simple("OK".to_owned());
    assert_eq!(
        transact(&mut client, &commands),
        [Reply::Integer(70), ok(), ok(), Reply::Integer(77)]
    );
    until("the replica has taken over", || {
        info(&mut pair.at_replica, "replication", "role") == "master"
    });
    assert_eq!(ask(&mut pair.at_replica, "MGET k").numbers(), [Some(77)]);
}

#[test]
#[ignore = "starts processes"]
fn a_write_that_is_queued_behind_a_promotion_reaches_the_replicas() {
    let mut pair = Pair::start([false, false]);
    let last = start_replica(false, &pair.replica);
    let mut at_last = connect(last.address());
    until_linked(&mut at_last);
    assert!(ask(&mut pair.at_replica, "CONFIG SET replica-read-only no").is_ok());
    let commands = ["EXISTS k", "REPLICAOF NO ONE", "ROLE", "INCR k"];
    let replies = transact(&mut pair.at_replica, &commands);
    assert_eq!(replies[0], Reply::Integer(0));
    assert!(replies[1].is_ok());
    assert_eq!(
        replies[2].elements()[0],
        Reply::Bulk(Some(b"master".into()))
    );
    until("the write has arrived", || {
        ask(&mut at_last, "GET k").number() == Some(1)
    });
}

/// The transactions have no locks while they reload, so the failover can begin before their writes.
#[test]
#[ignore = "starts processes"]
fn a_failover_loses_no_write_that_is_queued_behind_a_reload() {
    for _ in 0..4 {
        let mut pair = Pair::start([false, false]);
        let address = pair.primary.address();
        let write_until_refused = || {
            let (mut client, mut highest) = (connect(address), 0);
            loop {
                for command in ["MULTI", "DEBUG RELOAD", "INCR n", "EXEC"] {
                    client.queue(command);
                }
                match &flush(&mut client)[3] {
                    Reply::Error(_) => return highest,
                    replies => highest = replies.numbers()[1].unwrap_or(highest),
                }
            }
        };
        let acknowledged = std::thread::scope(|scope| {
            let writers = [(); 3].map(|()| scope.spawn(write_until_refused));
            until("the writers have begun", || {
                ask(&mut pair.at_replica, "GET n").number() > Some(3)
            });
            let mut operator = connect(address);
            until("the failover has begun", || {
                ask(&mut operator, "FAILOVER").is_ok()
            });
            writers.map(|writer| writer.join().expect("a writer ends"))
        });
        let highest = acknowledged.into_iter().max();
        assert_eq!(ask(&mut pair.at_replica, "GET n").number(), highest);
    }
}

#[test]
#[ignore = "starts processes"]
fn a_transaction_that_no_order_keeps_whole_is_refused() {
    let server = Server::with_options(2, OPTIONS);
    let mut client = connect(server.address());
    assert!(ask(&mut client, "SAVE").is_ok());
    let mut assert_refused = |commands: &[&str]| {
        commands
            .iter()
            .for_each(|command| _ = client.queue(command));
        let reply = format!("{:?}", flush(client.queue("EXEC")).last());
        assert!(reply.contains("would divide it"), "{commands:?}: {reply}");
        assert_eq!(ask(&mut client, "DBSIZE").number(), Some(0));
    };
    assert_refused(&["MULTI", "SET a 1", "DEBUG RELOAD NOSAVE", "SET b 1"]);
    assert_refused(&["MULTI", "SET a 1", "DEBUG RELOAD", "HELLO 3", "SET b 1"]);
    assert_refused(&["WATCH a", "MULTI", "DEBUG LOADAOF", "SET a 1"]);
    let demotion = "REPLICAOF 127.0.0.1 1";
    assert_refused(&["MULTI", "GET a", demotion, "EVAL return 0"]);
    assert_refused(&["MULTI", "SET a 1", demotion, "WAIT 0 0", "SET b 1"]);
    assert_refused(&["MULTI", demotion, "GET a", "REPLICAOF NO ONE", "SET b 1"]);
    transact(&mut client, &["SET a 1", "DEBUG RELOAD NOSAVE"]);
    transact(&mut client, &["DEBUG RELOAD NOSAVE", "SET b 1"]);
    assert_eq!(ask(&mut client, "MGET a b").numbers(), [None, Some(1)]);
}

/// A primary that has got no reply asks again. After a refusal it would stay a primary beside its successor.
#[test]
#[ignore = "starts processes"]
fn the_request_of_a_failover_can_be_repeated() {
    let mut pair = Pair::start([false, false]);
    pair.primary.freeze();
    let id = info(&mut pair.at_replica, "replication", "master_replid");
    let next_byte = count(&mut pair.at_replica, "replication", "master_repl_offset") + 1;
    let request = |id: &str| {
        let command = format!("PSYNC {id} {next_byte} FAILOVER");
        format!("{:?}", ask(&mut connect(pair.replica.address()), &command))
    };
    for reply in [request(&id), request(&id)] {
        assert!(reply.contains("CONTINUE"), "{reply}");
    }
    let reply = request(&"0".repeat(40));
    assert!(reply.contains("can't be sent to a master"), "{reply}");
}

/// The other replicas need the backlog to follow it.
#[test]
#[ignore = "starts processes"]
fn the_lifetime_of_the_backlog_counts_from_a_promotion() {
    let lifetime = Duration::from_secs(2);
    let mut pair = Pair::start([false, false]);
    let setting = format!("CONFIG SET repl-backlog-ttl {}", lifetime.as_secs());
    assert!(ask(&mut pair.at_replica, &setting).is_ok());
    std::thread::sleep(lifetime);
    let promoted = Instant::now();
    assert!(ask(&mut pair.at_replica, "REPLICAOF NO ONE").is_ok());
    until("the backlog is freed", || {
        count(&mut pair.at_replica, "replication", "repl_backlog_active") == 0
    });
    // The server's own clock advances in steps.
    assert!(promoted.elapsed() > lifetime * 3 / 4);
}

/// Lets the commands arrive at the same moment, each from its own client, and awaits the replies.
fn ask_together(server: &Server, commands: &[&str]) {
    let mut clients = Vec::from_iter(commands.iter().map(|_| connect(server.address())));
    for client in &mut clients {
        ask(client, "PING");
    }
    server.freeze();
    for (client, command) in clients.iter_mut().zip(commands) {
        client.queue(command).send().expect("it is connected");
    }
    server.thaw();
    for client in &mut clients {
        client.read().expect("the server replies");
    }
}

#[test]
#[ignore = "starts processes"]
fn overlapping_changes_of_role_leave_one_link() {
    let [primary, other, replica] = [(); 3].map(|()| Server::with_options(1, OPTIONS));
    let [wanted, detour] =
        [&primary, &other].map(|server| format!("REPLICAOF 127.0.0.1 {}", server.address().port()));
    let (mut at_primary, mut at_replica) = (connect(primary.address()), connect(replica.address()));
    for first in [detour.as_str(), "REPLICAOF NO ONE", detour.as_str()] {
        ask_together(&replica, &[first, wanted.as_str()]);
        ask(&mut at_replica, &wanted);
        until_linked(&mut at_replica);
        ask(&mut at_primary, "INCR counter");
        assert_same(&mut at_primary, &mut at_replica);
        until("only this client and one link remain", || {
            let clients = ask(&mut at_primary, "CLIENT LIST").to_string();
            clients.matches(" laddr=").count() == 2
        });
    }
}

#[test]
#[ignore = "starts the servers"]
fn an_idle_replica_has_all_acknowledged_writes_of_a_killed_primary() {
    const WRITES: i64 = 300;
    for round in 0..number("REAL_ROUNDS", 4) {
        let serving = if round % 4 == 3 { "1" } else { "16" };
        let primary = Server::with_options(16, &[OPTIONS, &["--serving-cores", serving]].concat());
        let replica = start_replica(false, &primary);
        let mut clients = [(); 3].map(|()| connect(primary.address()));
        let mut at_replica = connect(replica.address());
        until_linked(&mut at_replica);
        ask(&mut clients[0], "SET ready 1");
        assert_eq!(ask(&mut clients[0], "WAIT 1 0").number(), Some(1));
        for write in 0..WRITES as usize {
            let command = match write % 5 {
                0 => format!(
                    "EVAL redis.call('incr',KEYS[1]) 2 counter{} other",
                    write % 7
                ),
                _ => format!("INCR counter{}", write % 7),
            };
            ask(&mut clients[(write + round as usize) % 3], &command);
        }
        // This is more than the window of a replica that is behind.
        let long = "x".repeat(1000);
        let mut words = vec!["MSET".to_owned()];
        words.extend((0..200).flat_map(|key| [format!("long{key}"), long.clone()]));
        let replies = clients[0].queue_words(&words).flush();
        primary.kill();
        assert!(replies.expect("it was answered")[0].is_ok());
        until("the link is down", || {
            info(&mut at_replica, "replication", "master_link_status") == "down"
        });
        assert_eq!(ask(&mut at_replica, "EXISTS long199").number(), Some(1));
        let counts = (0..7).map(|key| ask(&mut at_replica, &format!("GET counter{key}")));
        let sum: i64 = counts.filter_map(|count| count.number()).sum();
        assert_eq!(sum, WRITES, "round {round}");
    }
}

#[test]
#[ignore = "starts the servers"]
fn an_idle_replica_has_the_writes_of_scripts_that_have_replied_with_errors() {
    const WRITES: i64 = 30;
    const LIMITER: &str = "EVAL return{err=tostring(redis.call('incr',KEYS[1]))} 1 requests";
    for round in 0..number("REAL_ROUNDS", 4) {
        let primary = Server::with_options(16, &[OPTIONS, &["--serving-cores", "16"]].concat());
        let replica = start_replica(false, &primary);
        let mut client = connect(primary.address());
        let mut at_replica = connect(replica.address());
        until_linked(&mut at_replica);
        ask(&mut client, "SET ready 1");
        assert_eq!(ask(&mut client, "WAIT 1 0").number(), Some(1));
        for _ in 0..WRITES {
            assert!(ask(&mut client, LIMITER).to_string().starts_with('-'));
        }
        primary.kill();
        until("the link is down", || {
            info(&mut at_replica, "replication", "master_link_status") == "down"
        });
        let requests = ask(&mut at_replica, "GET requests").number();
        assert_eq!(requests, Some(WRITES), "round {round}");
    }
}
