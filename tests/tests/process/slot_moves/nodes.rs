//! A cluster of Darters for the tests of atomic moves.

use std::collections::BTreeSet;

use darter_tests::real::crowd::{ask, connect};
use darter_tests::real::filling::bytes;
use darter_tests::real::replicas::{until, until_linked, until_ok};
use darter_tests::real::{Client, Reply, Server, free_address};

pub(crate) struct Node {
    pub(crate) server: Server,
    pub(crate) client: Client,
    pub(crate) id: String,
    pub(crate) bus_port: u16,
}

pub(crate) fn text(reply: Reply) -> String {
    String::from_utf8(bytes(reply)).expect("UTF-8")
}

impl Node {
    pub(crate) fn start(shards: u16, options: &str) -> Node {
        let bus_port = free_address().port();
        let options = format!(
            "--cluster-enabled yes --cluster-port {bus_port} --enable-debug-command yes --repl-diskless-sync-delay 0 \
             --cluster-allow-replica-migration no {options}"
        );
        let words = options.split_whitespace().map(|it| it.trim_matches('\''));
        let server = Server::with_options(shards, &words.collect::<Vec<_>>());
        let mut node = Node {
            client: connect(server.address()),
            server,
            id: String::new(),
            bus_port,
        };
        node.until_says("PING", "PONG");
        node.id = text(ask(&mut node.client, "CLUSTER MYID"));
        node
    }

    pub(crate) fn say(&mut self, command: &str) -> String {
        ask(&mut self.client, command).to_string()
    }

    /// Runs commands that are separated by semicolons, and must not fail.
    pub(crate) fn run(&mut self, commands: &str) {
        for command in commands.split("; ") {
            let reply = ask(&mut self.client, command);
            assert!(!matches!(reply, Reply::Error(_)), "{command}: {reply}");
        }
    }

    pub(crate) fn script(&mut self, script: &str) {
        let replies = self
            .client
            .queue_words(&["EVAL", script, "1", "{b}"])
            .flush();
        assert_eq!(replies.expect("the server answers"), [Reply::Bulk(None)]);
    }

    pub(crate) fn until_says(&mut self, command: &str, part: &str) {
        until(&format!("{command} shows {part}"), || {
            self.say(command).contains(part)
        });
    }

    /// Waits until the node has this number of keys in the slot of `{b}`, hidden ones included.
    pub(crate) fn until_stores(&mut self, keys: usize) {
        until("the number of keys", || {
            self.say("CLUSTER COUNTKEYSINSLOT 3300") == keys.to_string()
        });
    }

    /// Begins to move the slots 3000 to 3999, among them that of `{b}`.
    pub(crate) fn begin_move(&mut self, target: &Node) {
        self.run(&format!(
            "CLUSTER MIGRATESLOTS SLOTSRANGE 3000 3999 NODE {}",
            target.id
        ));
    }

    /// As [`Node::begin_move`], and returns when the snapshot has begun. It takes until [`Node::outcome`].
    pub(crate) fn begin_slow_move(&mut self, target: &Node) {
        self.run("CONFIG SET rdb-key-save-delay 20000");
        self.begin_move(target);
        until("the snapshot", || {
            !self
                .say("INFO persistence")
                .contains("current_save_keys_total:0")
        });
    }

    /// State and message of the last move, once it has ended.
    pub(crate) fn outcome(&mut self) -> String {
        self.run("CONFIG SET rdb-key-save-delay 0");
        let mut outcome = String::new();
        until("the end of the move", || {
            let reports = ask(&mut self.client, "CLUSTER GETSLOTMIGRATIONS");
            let [state, message] =
                [17, 19].map(|at| text(reports.elements()[0].elements()[at].clone()));
            outcome = format!("{state} {message}").trim().to_owned();
            matches!(&state[..], "success" | "failed" | "cancelled")
        });
        outcome
    }

    pub(crate) fn move_to(&mut self, target: &Node) {
        self.begin_move(target);
        assert_eq!(self.outcome(), "success");
    }

    /// Starts the server again after it was killed.
    pub(crate) fn restart(&mut self) {
        self.server.restart();
        self.client = connect(self.server.address());
        self.until_says("CLUSTER INFO", "cluster_state:ok");
    }
}

/// Starts a node for each role: a range of slots, `replica N`, or nothing for an empty primary.
pub(crate) fn cluster<const N: usize>(roles: [&str; N], options: &str) -> [Node; N] {
    let mut nodes: [Node; N] = std::array::from_fn(|at| Node::start([3, 2, 1][at % 3], options));
    let meet = format!(
        "CLUSTER MEET 127.0.0.1 {} {}",
        nodes[0].server.address().port(),
        nodes[0].bus_port
    );
    let ids = nodes.each_ref().map(|node| node.id.clone());
    for (at, (node, role)) in nodes.iter_mut().zip(roles).enumerate() {
        node.run(&format!("CLUSTER SET-CONFIG-EPOCH {}; {meet}", at + 1));
        if let Some(primary) = role.strip_prefix("replica ") {
            let primary = &ids[primary.parse::<usize>().expect("a number")];
            node.until_says(&format!("CLUSTER REPLICATE {primary}"), "+OK");
            until_linked(&mut node.client);
        } else if !role.is_empty() {
            node.run(&format!("CLUSTER ADDSLOTSRANGE {role}"));
        }
    }
    until_whole(
        &mut nodes,
        roles.iter().filter(|it| it.starts_with("replica")).count(),
    );
    nodes
}

/// Waits until all nodes serve, and know each other in their roles.
pub(crate) fn until_whole(nodes: &mut [Node], replicas: usize) {
    let count = nodes.len();
    until_ok(|| {
        // A failover keeps the number of replicas, so the nodes must agree on who they are.
        let mut agreed = None;
        for node in &mut *nodes {
            let text = node.say("CLUSTER NODES");
            let counts =
                [" connected", "slave", "fail", "handshake"].map(|it| text.matches(it).count());
            let words: Vec<&str> = text.split(' ').collect();
            let of_replicas = words.windows(2).filter(|it| it[1].ends_with("slave"));
            let addresses: BTreeSet<String> = of_replicas.map(|it| it[0].to_owned()).collect();
            let info = node.say("INFO replication");
            // The cores of a former primary change their role later than the bus thread.
            let has_role = info.contains(if text.contains("myself,slave") {
                "master_link_status:up"
            } else {
                "role:master"
            });
            let agrees = *agreed.get_or_insert_with(|| addresses.clone()) == addresses;
            if counts != [count, replicas, 0, 0] || !agrees || !has_role {
                return Err(format!("all nodes are known\n{text}\n{info}"));
            }
        }
        Ok(())
    });
    for node in nodes {
        node.until_says("CLUSTER INFO", "cluster_state:ok");
    }
}
