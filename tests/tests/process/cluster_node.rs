//! Darters as nodes of a cluster: redirections, slots that move under clients, primaries that return without data, channels, and the emulated cluster.

use std::collections::BTreeSet;
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};

use darter_tests::real::crowd::{SetOnPanic, ask, connect, flush};
use darter_tests::real::filling::bytes;
use darter_tests::real::replicas::{count, info, until, until_linked};
use darter_tests::real::{Client, Reply, Server, free_address};

/// Slot of the hash tag `{b}`, which the first node of a [`Pair`] owns. `{c}` is there, too; `{a}` is on the second.
const SLOT: u16 = 3300;

struct Node {
    server: Server,
    client: Client,
    id: String,
    bus_port: u16,
}

impl Node {
    fn start(shards: u16) -> Node {
        Node::by(|options| Server::with_options(shards, options))
    }

    fn redis() -> Node {
        Node::by(Server::redis)
    }

    fn by(start: impl FnOnce(&[&str]) -> Server) -> Node {
        let bus_port = free_address().port();
        let options = [
            "--cluster-enabled",
            "yes",
            "--cluster-port",
            &bus_port.to_string(),
            "--enable-debug-command",
            "yes",
            "--repl-diskless-sync-delay",
            "0",
        ];
        let server = start(&options);
        let mut client = connect(server.address());
        let id = text(ask(&mut client, "CLUSTER MYID"));
        Node {
            server,
            client,
            id,
            bus_port,
        }
    }

    fn address(&self) -> SocketAddr {
        self.server.address()
    }

    fn say(&mut self, command: &str) -> String {
        ask(&mut self.client, command).to_string()
    }

    fn order(&mut self, command: &str) {
        assert_eq!(self.say(command), "+OK", "{command}");
    }

    /// Sends the commands, which are separated by semicolons, in one pipeline. Returns their replies in the same way.
    fn say_all(&mut self, commands: &str) -> String {
        commands
            .split("; ")
            .for_each(|command| _ = self.client.queue(command));
        let replies = flush(&mut self.client);
        replies
            .iter()
            .map(Reply::to_string)
            .collect::<Vec<_>>()
            .join("; ")
    }

    fn meet(&mut self, other: &Node) {
        self.order(&format!(
            "CLUSTER MEET 127.0.0.1 {} {}",
            other.address().port(),
            other.bus_port
        ));
    }

    fn until_ok(&mut self) {
        until("the cluster is ok", || {
            self.say("CLUSTER INFO").contains("cluster_state:ok")
        });
    }

    /// Makes this node a replica, and waits until both sides know it.
    fn replicate(&mut self, primary: &mut Node) {
        self.meet(primary);
        until("the nodes know each other", || {
            self.say(&format!("CLUSTER REPLICATE {}", primary.id)) == "+OK"
        });
        until_linked(&mut self.client);
        until("the primary knows its replica", || {
            primary.say("CLUSTER NODES").contains(" slave ")
        });
        // As in Redis, the snapshot of a full sync counts as running for a moment after the replica has loaded it.
        until("the primary has ended its snapshot", || {
            info(&mut primary.client, "persistence", "rdb_bgsave_in_progress") == "0"
        });
    }

    /// Kills the server, and starts it with the same files.
    fn crash(&mut self) {
        self.server.kill();
        self.server.restart();
        self.client = connect(self.address());
    }

    fn until_blocked(&mut self) {
        until("a client is blocked", || {
            count(&mut self.client, "clients", "blocked_clients") == 1
        });
    }
}

/// Two primaries with half of the slots each.
struct Pair(Node, Node);

impl Pair {
    fn start() -> Pair {
        let (mut first, mut second) = (Node::start(3), Node::start(2));
        first.order("CLUSTER ADDSLOTSRANGE 0 8191");
        second.order("CLUSTER ADDSLOTSRANGE 8192 16383");
        first.order("CLUSTER SET-CONFIG-EPOCH 1");
        second.order("CLUSTER SET-CONFIG-EPOCH 2");
        first.meet(&second);
        first.until_ok();
        second.until_ok();
        Pair(first, second)
    }

    fn open_slot(&mut self) {
        self.1
            .order(&format!("CLUSTER SETSLOT {SLOT} IMPORTING {}", self.0.id));
        self.0
            .order(&format!("CLUSTER SETSLOT {SLOT} MIGRATING {}", self.1.id));
    }

    fn migrate(&mut self, key: &str) -> String {
        let port = self.1.address().port();
        self.0
            .say(&format!("MIGRATE 127.0.0.1 {port} {key} 0 30000"))
    }
}

fn text(reply: Reply) -> String {
    String::from_utf8(bytes(reply)).expect("UTF-8")
}

/// Starts a node that owns all slots.
fn single(shards: u16) -> Node {
    let mut node = Node::start(shards);
    node.order("CLUSTER ADDSLOTSRANGE 0 16383");
    node.until_ok();
    node
}

/// Runs a command as a cluster client does, beginning at `home`.
fn follow(clients: &mut [(SocketAddr, Client)], home: &mut usize, command: &str) -> Reply {
    let (mut at, mut asks) = (*home, false);
    loop {
        let client = &mut clients[at].1;
        if asks {
            client.queue("ASKING");
        }
        let reply = flush(client.queue(command))
            .pop()
            .expect("there is a reply");
        let Reply::Error(line) = &reply else {
            return reply;
        };
        let target = clients
            .iter()
            .position(|(address, _)| line.ends_with(&format!(" {address}")));
        at = target.unwrap_or_else(|| panic!("{command}: {line}"));
        asks = line.starts_with("ASK ");
        if !asks {
            *home = at;
        }
    }
}

#[test]
#[ignore = "starts processes"]
fn commands_for_other_nodes_are_redirected() {
    let Pair(mut node, other) = Pair::start();
    let moved = format!("-MOVED 15495 {}", other.address());
    let cross = "-CROSSSLOT Keys in request don't hash to the same slot";
    let failed = "-EXECABORT Transaction discarded because of previous errors.";
    assert_eq!(
        node.say_all("SET b 1; GET a; MGET b c"),
        format!("+OK; {moved}; {cross}")
    );
    assert_eq!(
        node.say_all("MULTI; GET a; EXEC"),
        format!("+OK; {moved}; {failed}")
    );
    assert_eq!(
        node.say_all("MULTI; GET b; GET c; EXEC; GET b"),
        format!("+OK; +QUEUED; +QUEUED; {cross}; \"1\"")
    );
    assert_eq!(
        node.say("SELECT 1"),
        "-ERR SELECT is not allowed in cluster mode"
    );
    assert_eq!(
        node.say("SORT b BY x*"),
        "-ERR BY option of SORT denied in Cluster mode when keys formed by the pattern may be in different slots."
    );
    assert_eq!(
        node.say_all("RPUSH {b}list 7; SET {b}7 seven; SORT {b}list BY nosort GET {b}*"),
        "1; +OK; [\"seven\"]"
    );
    let refused = node.say("EVAL return(redis.call('get','a')) 0");
    assert!(refused.contains("non local key"), "{refused}");

    node.order("CONFIG SET cluster-cross-slot yes");
    assert_eq!(node.say("MGET b c"), "[\"1\", (nil)]");
    assert_eq!(
        node.say("MGET b a"),
        "-CROSSSLOT Keys in request don't hash to the same node"
    );
}

#[test]
#[ignore = "starts processes"]
fn an_open_slot_serves_each_key_where_it_is() {
    let mut pair = Pair::start();
    pair.0.order("MSET {b}stays 1 {b}leaves 2");
    pair.open_slot();
    assert_eq!(pair.migrate("{b}leaves"), "+OK");
    let Pair(mut source, mut target) = pair;
    let ask = format!("-ASK {SLOT} {}", target.address());
    let moved = format!("-MOVED {SLOT} {}", source.address());
    let again = "-TRYAGAIN Multiple keys request during rehashing of slot";
    let both = "MGET {b}stays {b}leaves";
    let replies = source.say_all(&format!(
        "INCR {{b}}stays; GET {{b}}leaves; SET {{b}}new 1; {both}; GET {{b}}stays"
    ));
    assert_eq!(replies, format!("2; {ask}; {ask}; {again}; \"2\""));
    let replies = target.say_all(&format!(
        "ASKING; GET {{b}}leaves; GET {{b}}leaves; ASKING; {both}"
    ));
    assert_eq!(replies, format!("+OK; \"2\"; {moved}; +OK; {again}"));
    let replies =
        target.say_all("ASKING; MULTI; SET {b}leaves 3; GET {b}leaves; EXEC; GET {b}leaves");
    assert_eq!(
        replies,
        format!("+OK; +OK; +QUEUED; +QUEUED; [+OK, \"3\"]; {moved}")
    );
    let refused = source.say("EVAL return(redis.call('incr','{b}leaves')) 1 {b}stays");
    assert!(refused.contains("non local key"), "{refused}");
}

#[test]
#[ignore = "starts processes"]
fn a_lost_slot_takes_its_keys_and_clients_along() {
    let Pair(mut node, mut other) = Pair::start();
    (0..3000).for_each(|number| _ = node.client.queue(&format!("SET {{b}}{number} 1")));
    flush(node.client.queue("SET c 1"));
    let (mut waiter, mut subscriber) = (connect(node.address()), connect(node.address()));
    ask(&mut subscriber, "HELLO 3");
    ask(&mut subscriber, "SSUBSCRIBE {b}news");
    waiter
        .queue("BLPOP {b}list 0")
        .send()
        .expect("it is connected");
    node.until_blocked();

    other.order(&format!("CLUSTER SETSLOT {SLOT} IMPORTING {}", node.id));
    other.order(&format!("CLUSTER SETSLOT {SLOT} NODE {}", other.id));
    assert_eq!(
        flush(&mut waiter)[0].to_string(),
        format!("-MOVED {SLOT} {}", other.address())
    );
    assert_eq!(ask(&mut waiter, "PING").to_string(), "+PONG");
    until("the keys are deleted", || node.say("DBSIZE") == "1");
    assert_eq!(
        ask(&mut subscriber, "PING").to_string(),
        ">[\"sunsubscribe\", \"{b}news\", 0]"
    );
}

/// The lists are often empty, so that their keys vanish and return while the slot moves. A key that came to exist on both nodes
/// would make MIGRATE fail, or lose elements.
#[test]
#[ignore = "starts processes"]
fn no_write_is_lost_while_a_slot_moves() {
    let mut pair = Pair::start();
    (0..300).for_each(|number| _ = pair.0.client.queue(&format!("RPUSH {{b}}{number} x")));
    flush(&mut pair.0.client);
    let (addresses, is_done) = ([pair.0.address(), pair.1.address()], AtomicBool::new(false));
    let work = |is_pushing: bool| {
        let mut clients = addresses.map(|address| (address, connect(address)));
        let (mut home, mut added) = (0, 0_i64);
        for number in (0..300)
            .cycle()
            .take_while(|_| !is_done.load(Ordering::Relaxed))
        {
            let command = if is_pushing {
                format!("RPUSH {{b}}{number} x")
            } else {
                format!("LPOP {{b}}{number}")
            };
            let reply = follow(&mut clients, &mut home, &command);
            added += if is_pushing {
                1
            } else {
                -i64::from(!reply.is_null())
            };
        }
        added
    };
    pair.open_slot();
    let (added, failure) = std::thread::scope(|scope| {
        let _stop = SetOnPanic(&is_done);
        let workers = [true, false, true, false, false]
            .map(|is_pushing| scope.spawn(move || work(is_pushing)));
        let failure = move_keys(&mut pair).err();
        is_done.store(true, Ordering::Relaxed);
        let added = workers.map(|worker| worker.join().expect("no client gets an error"));
        (added.iter().sum::<i64>(), failure)
    });
    assert_eq!((failure, pair.0.say("DBSIZE").as_str()), (None, "0"));
    (0..300).for_each(|number| _ = pair.1.client.queue(&format!("LLEN {{b}}{number}")));
    let left: i64 = flush(&mut pair.1.client)
        .iter()
        .filter_map(Reply::number)
        .sum();
    assert_eq!(left, 300 + added);
}

/// Moves all keys of the open slot, and closes it. Returns the first unexpected reply as an error.
fn move_keys(pair: &mut Pair) -> Result<(), String> {
    let check = |reply: String| {
        matches!(&*reply, "+OK" | "+NOKEY")
            .then_some(())
            .ok_or(reply)
    };
    while let [key] = ask(
        &mut pair.0.client,
        &format!("CLUSTER GETKEYSINSLOT {SLOT} 1"),
    )
    .elements()
    {
        check(pair.migrate(&text(key.clone())))?;
    }
    let close = format!("CLUSTER SETSLOT {SLOT} NODE {}", pair.1.id);
    check(pair.1.say(&close))?;
    check(pair.0.say(&close))
}

#[test]
#[ignore = "starts processes"]
fn a_manual_failover_loses_no_write() {
    let (mut primary, mut replica) = (single(3), Node::start(2));
    replica.replicate(&mut primary);
    replica.until_ok();
    let moved = format!("-MOVED {SLOT} {}", primary.address());
    assert_eq!(
        replica.say_all("GET b; READONLY; GET b; DEL b"),
        format!("{moved}; +OK; (nil); {moved}")
    );

    let mut clients =
        [primary.address(), replica.address()].map(|address| (address, connect(address)));
    let (mut home, mut written) = (0, 0);
    until("the replica takes the writes", || {
        written += 1;
        assert_eq!(
            follow(&mut clients, &mut home, "INCR b").number(),
            Some(written)
        );
        if written == 5 {
            replica.order("CLUSTER FAILOVER");
        }
        home == 1
    });
    until("the former primary follows", || {
        primary.say_all("READONLY; GET b") == format!("+OK; \"{written}\"")
    });
}

#[test]
#[ignore = "starts processes"]
fn a_blocked_consumer_follows_its_stream() {
    let mut pair = Pair::start();
    let mut consumers = ["b", "{b}2"].map(|key| {
        pair.0.order(&format!("XGROUP CREATE {key} g $ MKSTREAM"));
        let mut client = connect(pair.0.address());
        let read = format!("XREADGROUP GROUP g one BLOCK 0 STREAMS {key} >");
        client.queue(&read).send().expect("it is connected");
        client
    });
    until("both are blocked", || {
        count(&mut pair.0.client, "clients", "blocked_clients") == 2
    });
    assert_eq!(pair.0.say("DEL {b}2"), "1");
    assert!(
        flush(&mut consumers[1])[0]
            .to_string()
            .starts_with("-NOGROUP")
    );
    pair.open_slot();
    assert_eq!(pair.migrate("b"), "+OK");
    let redirection = format!("-ASK {SLOT} {}", pair.1.address());
    assert_eq!(flush(&mut consumers[0])[0].to_string(), redirection);
}

/// A primary of all slots with the keys `b` and `c`, and its replica. Only `b` is in the primary's snapshot, if it has one.
fn group(mut primary: Node, mut replica: Node, saves: bool) -> (Node, Node) {
    primary.order("CLUSTER ADDSLOTSRANGE 0 16383");
    replica.replicate(&mut primary);
    primary.until_ok();
    primary.order("SET b 1");
    if saves {
        primary.order("SAVE");
    }
    assert_eq!(
        primary.say_all("SET c 2; WAIT 1 0; CLUSTER SAVECONFIG"),
        "+OK; 1; +OK"
    );
    (primary, replica)
}

/// Restarts the primary of a [`group`]. Its replica must take over, and give it the keys back.
fn assert_takeover((mut primary, mut replica): (Node, Node)) {
    primary.crash();
    until("the replica serves", || {
        replica.say("SET {b}new 3") == "+OK"
    });
    assert_eq!(replica.say_all("GET b; GET c"), "\"1\"; \"2\"");
    until("the former primary has the keys", || {
        primary.say("DBSIZE") == "3"
    });
}

#[test]
#[ignore = "starts processes"]
fn a_replica_replaces_a_primary_that_returns_empty_but_follows_flushall() {
    let (mut primary, mut replica) = group(Node::start(2), Node::start(3), false);
    // The replica misses FLUSHALL in the stream, and gets its result in a snapshot.
    replica.server.freeze();
    let replies = primary.say_all("CLIENT KILL TYPE replica; DEBUG CHANGE-REPL-ID; FLUSHALL");
    assert_eq!(replies, "1; +OK; +OK");
    replica.server.thaw();
    until("the replica is empty", || replica.say("DBSIZE") == "0");
    assert_eq!(primary.say_all("SET b 1; SET c 2; WAIT 1 0"), "+OK; +OK; 1");
    assert_takeover((primary, replica));
}

#[test]
#[ignore = "starts processes"]
fn a_replica_replaces_a_redis_that_returns_with_an_older_snapshot() {
    assert_takeover(group(Node::redis(), Node::start(2), true));
}

#[test]
#[ignore = "starts processes"]
fn a_redis_replaces_a_primary_that_returns_with_an_older_snapshot() {
    assert_takeover(group(Node::start(2), Node::redis(), true));
}

#[test]
#[ignore = "starts processes"]
fn a_replica_that_is_reset_and_added_again_copies_a_restarted_primary() {
    let (mut primary, mut replica) = group(Node::start(2), Node::start(2), true);
    primary.order("SAVE");
    primary.crash();
    primary.until_ok();
    until_linked(&mut replica.client);
    replica.order("CLUSTER RESET");
    let version = info(&mut replica.client, "replication", "data_version");
    assert!(version.starts_with("has_data=0"), "{version}");
    replica.replicate(&mut primary);
    assert_eq!([primary.say("DBSIZE"), replica.say("DBSIZE")], ["2", "2"]);
}

#[test]
#[ignore = "starts processes"]
fn a_replica_that_was_down_copies_a_redis_that_returns_empty() {
    let (mut primary, mut replica) = group(Node::redis(), Node::start(2), false);
    replica.order("SAVE");
    replica.server.kill();
    assert_eq!(primary.say_all("DEL b; DEL c"), "1; 1");
    primary.crash();
    replica.crash();
    until_linked(&mut replica.client);
    assert_eq!(replica.say("DBSIZE"), "0");
}

#[test]
#[ignore = "starts processes"]
fn a_replica_that_never_stands_reports_no_failure_of_a_redis_that_returns_empty() {
    let (mut primary, mut replica) = group(Node::redis(), Node::start(2), false);
    replica.order("CONFIG SET cluster-replica-no-failover yes");
    primary.crash();
    until("the replica has tried twice", || {
        let calls = primary.say("INFO commandstats");
        calls.contains("cluster|myid") && !calls.contains("cluster|myid:calls=1,")
    });
    assert!(
        !primary
            .say("CLUSTER INFO")
            .contains("messages_fail_received")
    );
    assert_eq!(replica.say("DBSIZE"), "2");
}

#[test]
#[ignore = "starts processes"]
fn a_replica_does_not_copy_a_stranger_at_its_primarys_address() {
    let (primary, mut replica) = group(Node::start(1), Node::start(2), false);
    let (port, bus_port) = (
        primary.address().port().to_string(),
        primary.bus_port.to_string(),
    );
    let address = primary.address();
    drop(primary);
    let node = ["--cluster-enabled", "yes", "--cluster-port", &bus_port];
    for options in [&[][..], &node] {
        until("the port is free", || TcpStream::connect(address).is_err());
        let stranger = Server::redis(options);
        let mut client = connect(stranger.address());
        // Its bus keeps the port of the options, and its clients' port becomes the former primary's.
        ask(&mut client, &format!("CONFIG SET port {port}"));
        until("the replica has tried twice", || {
            let calls = info(&mut client, "commandstats", "cmdstat_replconf");
            let calls = calls
                .split([',', '='])
                .nth(1)
                .and_then(|it| it.parse().ok());
            calls.is_some_and(|calls: u32| calls > 3)
        });
        assert_eq!(count(&mut client, "stats", "sync_full"), 0);
    }
    assert_eq!(replica.say("DBSIZE"), "2");
}

#[test]
#[ignore = "starts processes"]
fn a_replica_that_may_only_replicate_gets_its_data() {
    let (mut primary, mut replica) = (Node::start(1), Node::start(1));
    primary.order("ACL SETUSER copier on >secret +psync +replconf +ping");
    replica.order("CONFIG SET masteruser copier masterauth secret");
    replica.replicate(&mut primary);
}

#[test]
#[ignore = "starts processes"]
fn a_busy_core_does_not_make_a_node_look_failed() {
    let Pair(mut node, mut other) = Pair::start();
    for node in [&mut node, &mut other] {
        node.order("CONFIG SET cluster-node-timeout 1000");
    }
    let mut busy = connect(node.address());
    busy.queue("EVAL while(1)do(tostring)(1)end 1 b")
        .send()
        .expect("it is connected");
    let pongs = |other: &mut Node| {
        let info = text(ask(&mut other.client, "CLUSTER INFO"));
        let mut fields = info.lines().filter_map(|line| line.split_once(':'));
        let pongs = fields.find(|(name, _)| *name == "cluster_stats_messages_pong_received");
        pongs
            .and_then(|(_, count)| count.parse::<u32>().ok())
            .expect("the field is a number")
    };
    let before = pongs(&mut other);
    until("the node has answered for more than a timeout", || {
        assert!(!other.say("CLUSTER NODES").contains("fail?"));
        pongs(&mut other) > before + 5
    });
}

/// More than fits into the queues between the cores and the bus, so the publisher is held if it is the faster one.
#[test]
#[ignore = "starts processes"]
fn a_flood_of_messages_reaches_another_node_in_order() {
    const MESSAGES: usize = 10_000;
    let Pair(mut node, other) = Pair::start();
    let mut subscriber = connect(other.address());
    ask(&mut subscriber, "SUBSCRIBE news");
    until("both links are there", || {
        ask(&mut node.client, "CLUSTER LINKS").elements().len() == 2
            && !node.say("CLUSTER NODES").contains("disconnected")
    });
    (0..MESSAGES).for_each(|number| _ = node.client.queue(&format!("PUBLISH news {number}")));
    flush(&mut node.client);
    for number in 0..MESSAGES {
        let message = subscriber.read().expect("a message arrives").to_string();
        assert_eq!(message, format!("[\"message\", \"news\", \"{number}\"]"));
    }
}

#[test]
#[ignore = "starts processes"]
fn messages_stay_with_their_sender_while_a_slow_script_holds_back_a_full_queue() {
    // In MiB. That is more than the queues and the buffers of the sockets hold together.
    const MESSAGES: usize = 80;
    let Pair(mut sender, mut node) = Pair::start();
    let [mut subscriber, mut slow] = [(); 2].map(|()| connect(node.address()));
    ask(&mut subscriber, "SUBSCRIBE news");
    until("both links are there", || {
        ask(&mut sender.client, "CLUSTER LINKS").elements().len() == 2
            && !sender.say("CLUSTER NODES").contains("disconnected")
    });
    sender.order("CONFIG SET cluster-node-timeout 600000 cluster-link-sendbuf-limit 1gb");
    node.order("CONFIG SET cluster-node-timeout 600000 busy-reply-threshold 10");
    flush(node.client.queue_words(&[
        "CONFIG",
        "SET",
        "client-output-buffer-limit",
        "pubsub 0 0 0",
    ]));
    // The transaction can only end if the waiting bus answers it.
    slow.queue("MULTI")
        .queue_words(&["EVAL", "while true do end", "0"]);
    slow.queue("CLUSTER NODES")
        .queue("EXEC")
        .send()
        .expect("it is connected");
    until("the script is slow", || {
        node.say("PING").starts_with("-BUSY")
    });

    let padding = "x".repeat(1 << 20);
    for number in 0..MESSAGES {
        sender.say(&format!("PUBLISH news {number}{padding}"));
    }
    // No event shows that a node does not read.
    std::thread::sleep(std::time::Duration::from_secs(2));
    let unsent = count(&mut sender.client, "memory", "mem_cluster_links");
    assert!(unsent > 8 << 20, "{unsent}");
    node.order("SCRIPT KILL");
    for number in 0..MESSAGES {
        let message = subscriber.read().expect("a message arrives");
        assert!(text(message.elements()[2].clone()) == format!("{number}{padding}"));
    }
}

#[test]
#[ignore = "starts processes"]
fn a_slot_without_an_owner_has_the_errors_of_redis() {
    let mut node = single(2);
    node.order("CONFIG SET cluster-require-full-coverage yes");
    let mut waiter = connect(node.address());
    waiter.queue("BLPOP b 0").send().expect("it is connected");
    node.until_blocked();
    node.order(&format!("CLUSTER DELSLOTS {SLOT}"));
    let refusal = waiter.read().expect("the wait ends").to_string();
    assert_eq!(refusal, "-CLUSTERDOWN The cluster is down");
    assert_eq!(node.say("GET b"), "-CLUSTERDOWN Hash slot not served");
    until("scripts know of the loss", || {
        node.say("EVAL return(redis.call('get','b')) 0")
            .starts_with("-ERR Script attempted to access a slot not served")
    });
}

#[test]
#[ignore = "starts processes"]
fn scan_finds_all_keys_of_striped_shards() {
    let mut node = single(7);
    let keys: BTreeSet<String> = (0..3000).map(|number| format!("key{number}")).collect();
    keys.iter()
        .for_each(|key| _ = node.client.queue(&format!("SET {key} 1")));
    flush(&mut node.client);
    for wanted in [3, 100_000] {
        let (mut cursor, mut found) = ("0".to_owned(), Vec::new());
        loop {
            let step = ask(&mut node.client, &format!("SCAN {cursor} COUNT {wanted}"));
            found.extend(step.elements()[1].elements().iter().cloned().map(text));
            cursor = text(step.elements()[0].clone());
            if cursor == "0" {
                break;
            }
        }
        found.sort();
        assert!(found.iter().eq(&keys), "{} keys", found.len());
    }
}

#[test]
#[ignore = "starts processes"]
fn a_restarted_node_keeps_its_id_and_takes_unowned_slots_with_keys() {
    let mut node = single(2);
    let replies = node.say_all(&format!(
        "SET b 1; SAVE; CLUSTER DELSLOTS {SLOT}; CLUSTER SAVECONFIG"
    ));
    assert_eq!(replies, "+OK; +OK; +OK; +OK");
    node.crash();
    node.until_ok();
    assert_eq!(
        node.say_all("CLUSTER MYID; GET b"),
        format!("\"{}\"; \"1\"", node.id)
    );
}

/// The script holds all locks, and the change of role that it causes needs them, too.
#[test]
#[ignore = "starts processes"]
fn a_script_may_change_the_role_of_its_node() {
    let (primary, mut node) = (single(1), Node::start(2));
    node.meet(&primary);
    until("the nodes know each other", || {
        node.say("CLUSTER NODES").contains(&primary.id)
    });
    node.order(&format!(
        "EVAL return(redis.call('cluster','replicate','{}')) 0",
        primary.id
    ));
    until("it is a replica", || {
        info(&mut node.client, "replication", "role") == "slave"
    });
}

#[test]
#[ignore = "starts processes"]
fn an_emulated_cluster_has_one_node_without_restrictions() {
    let server = Server::with_options(3, &["--cluster-emulated", "yes"]);
    let mut client = connect(server.address());
    assert_eq!(info(&mut client, "cluster", "cluster_enabled"), "1");
    let mut say = |command: &str| ask(&mut client, command).to_string();
    let (id, port) = (say("CLUSTER MYID"), server.address().port());
    assert_eq!(
        say("CLUSTER SLOTS"),
        format!("[[0, 16383, [\"127.0.0.1\", {port}, {id}, []]]]")
    );
    for command in ["READONLY", "MSET a 1 b 2", "SELECT 1", "SELECT 0"] {
        assert_eq!(say(command), "+OK", "{command}");
    }
    assert_eq!(say(&format!("CLUSTER GETKEYSINSLOT {SLOT} 5")), "[\"b\"]");
    assert!(say("CLUSTER MEET 127.0.0.1 1").starts_with("-ERR This is a cluster of one node"));
}
