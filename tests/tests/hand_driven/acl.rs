//! ACL changes while clients of all cores use the affected users. When all requests are answered, each client must have exactly
//! the current permissions of its user: commands and ACL DRYRUN agree, no client has a deleted user, and no client keeps a
//! subscription that is no longer allowed.
//!
//! `ACL_SEEDS=1000` runs more seeds, and `FUZZ_SEED` sets the first.

use std::collections::BTreeMap;

use config::Settings;
use darter_tests::hand_driven::{ClientId, HandDriven};
use darter_tests::real::crowd::number;
use engine::random::Random;

const CORES: u16 = 3;
const CLIENTS: usize = 6;
const STEPS: usize = 60;

const USERS: [&str; 3] = ["ann", "bob", "cy"];
const KEYS: [&str; 4] = ["a", "b", "c", "list"];
const RULES: [&str; 14] = [
    "on",
    "off",
    "nopass",
    "allkeys",
    "resetkeys",
    "~a",
    "%R~b*",
    "+@all",
    "-@all",
    "+@read",
    "-blpop",
    "allchannels",
    "resetchannels",
    "(+get ~c)",
];

struct Game {
    server: HandDriven,
    /// Client of the default user, which has all permissions.
    admin: ClientId,
    /// Clients by their number in CLIENT LIST.
    clients: BTreeMap<u64, ClientId>,
    next: u64,
    random: Random,
}

impl Game {
    fn new(seed: u64) -> Self {
        let mut server = HandDriven::new(CORES, Settings::default());
        let admin = server.connect();
        let mut game = Game {
            server,
            admin,
            clients: BTreeMap::new(),
            next: 2,
            random: Random::new(seed),
        };
        game.replace_closed_clients();
        game
    }

    /// Replaces closed clients.
    fn replace_closed_clients(&mut self) {
        let server = &self.server;
        self.clients.retain(|_, client| server.is_open(*client));
        while self.clients.len() < CLIENTS {
            self.clients.insert(self.next, self.server.connect());
            self.next += 1;
        }
    }

    fn pick<'a>(&mut self, from: &[&'a str]) -> &'a str {
        from[self.random.next_u64() as usize % from.len()]
    }

    fn send(&mut self, client: ClientId, line: &str) {
        self.server.send(client, format!("{line}\r\n").as_bytes());
    }

    fn ask(&mut self, client: ClientId, line: &str) -> String {
        self.server.take_received(client);
        self.send(client, line);
        self.server.settle();
        self.server.take_text(client)
    }

    /// Sends a command from every client before any of them runs.
    fn step(&mut self) {
        let clients: Vec<ClientId> = self.clients.values().copied().collect();
        for client in clients {
            let (user, key) = (self.pick(&USERS), self.pick(&KEYS));
            let line = self.pick(&[
                "auth",
                "auth",
                "get",
                "set",
                "blpop",
                "exec",
                "subscribe",
                "reset",
            ]);
            let line = match line {
                "auth" => format!("auth {user} x"),
                "set" => format!("set {key} 1"),
                "blpop" => "blpop list 0".to_owned(),
                "exec" => format!("multi\r\nget {key}\r\nauth {user} x\r\nset {key} 1\r\nexec"),
                "subscribe" => format!("subscribe {key}"),
                other => format!("{other} {key}"),
            };
            self.send(client, &line);
        }
        let user = self.pick(&USERS);
        let rules: Vec<&str> = (0..3).map(|_| self.pick(&RULES)).collect();
        let line = match self.random.next_u64() % 8 {
            0 | 1 => format!("acl deluser {user}"),
            2 => "rpush list 1 2 3 4 5 6".to_owned(),
            3..=5 => format!("acl setuser {user} on nopass {}", rules.join(" ")),
            _ => format!("acl setuser {user} {}", rules.join(" ")),
        };
        self.send(self.admin, &line);
        self.server.settle();
    }

    /// User and number of subscriptions of each client, by its number.
    fn listed(&mut self) -> BTreeMap<u64, (String, String)> {
        let list = self.ask(self.admin, "client list");
        let field = |line: &str, name: &str| {
            let words = line.split(' ');
            let mut values = words.filter_map(|word| word.strip_prefix(name)?.strip_prefix('='));
            values.next().unwrap_or_default().to_owned()
        };
        let clients = list.lines().filter(|line| line.starts_with("id="));
        clients
            .map(|line| {
                let id = field(line, "id").parse().expect("the ID is a number");
                let waits = field(line, "flags").contains('b');
                let sub = if waits {
                    "waits".to_owned()
                } else {
                    field(line, "sub")
                };
                (id, (field(line, "user"), sub))
            })
            .collect()
    }

    fn may(&mut self, user: &str, command: &str) -> bool {
        let told = self.ask(self.admin, &format!("acl dryrun {user} {command}"));
        assert!(told == "+OK\r\n" || told.starts_with('$'), "{told}");
        told == "+OK\r\n"
    }

    fn check(&mut self) {
        let listed = self.listed();
        for (id, client) in self.clients.clone() {
            let Some((user, state)) = listed.get(&id) else {
                assert!(
                    !self.server.is_open(client),
                    "client {id} is open but not listed"
                );
                continue;
            };
            if state == "waits" {
                // As in Redis, a client that has lost its permission stays blocked until there is an element for it.
                if !self.may(user, "blpop list 0") {
                    self.server.take_received(client);
                    self.ask(self.admin, &format!("rpush list{}", " 1".repeat(CLIENTS)));
                    let told = self.server.take_text(client);
                    return assert!(told.starts_with("-NOPERM"), "{user} gets {told}");
                }
            } else if state != "0" {
                // A client that may no longer subscribe still receives messages of its subscriptions.
                let told = self.ask(self.admin, &format!("acl getuser {user}"));
                assert!(told.contains("&*"), "{user} listens");
            } else {
                for command in ["get a", "get b", "get c", "set b 1", "ping"] {
                    let refused = self.ask(client, command).starts_with("-NOPERM");
                    assert_eq!(refused, !self.may(user, command), "{user}: {command}");
                }
            }
        }
    }
}

#[test]
fn clients_have_the_current_permissions_of_their_users() {
    let (first, seeds) = (number("FUZZ_SEED", 1), number("ACL_SEEDS", 20));
    let (mut closed, mut denied) = (0, 0);
    for seed in first..first + seeds {
        let mut game = Game::new(seed);
        for _ in 0..STEPS {
            game.step();
            game.check();
            game.replace_closed_clients();
        }
        closed += game.next - 2 - CLIENTS as u64;
        let log = game.ask(game.admin, "acl log");
        denied += usize::from(log.contains("multi") || log.contains("toplevel"));
    }
    assert!(
        closed > seeds,
        "only {closed} clients were closed because their user changed"
    );
    assert!(denied > 0, "no command was denied");
}
