//! A fuzzing episode: two clients send pipelines of random commands to a new server.
//!
//! Checks:
//! - Each command gets one complete reply, and no connection is closed.
//! - At the end DBSIZE equals the number of keys that KEYS lists, and all of them exist.
//! - The number of shards does not affect the data.

use config::Settings;
use config::topic::security::Allowed;
use engine::random::Random;
use engine::resp::elements::{array_elements, bulk, integer};
use engine::resp::reply::{Protocol, ReplyWriter};

use super::scripts::{Scripts, user_command};
use super::{Lines, whole_elements};
use crate::hand_driven::with_cold_values;
use crate::hand_driven::{ClientId, HandDriven};

/// Number of commands of an episode.
const COMMANDS: u64 = 600;
/// Number of databases that are used and compared.
const DATABASES: usize = 2;

/// Statistics of an episode.
#[derive(Clone, Copy, Debug, Default)]
pub struct Figures {
    /// Number of commands sent to all servers.
    pub commands: u64,
    /// Number of error replies.
    pub errors: u64,
    /// Number of keys at the end.
    pub keys: u64,
}

/// Runs the episode of `seed` on servers with 1 and 3 shards, and compares their data.
///
/// # Panics
/// If a check fails or a server panics. The last commands are printed.
pub fn digests_agree(seed: u64) -> Figures {
    let mut one = Episode::new(seed, 1);
    let mut three = Episode::new(seed, 3);
    one.play();
    three.play();
    assert_eq!(
        one.digest(),
        three.digest(),
        "seed {seed}: servers of 1 and 3 shards hold different data"
    );
    Figures {
        commands: one.figures.commands + three.figures.commands,
        errors: one.figures.errors + three.figures.errors,
        keys: one.figures.keys + three.figures.keys,
    }
}

/// As [`digests_agree`], but with scripts, run by a user with all permissions and by one with random permissions.
///
/// # Panics
/// As [`digests_agree`].
pub fn scripts_agree(seed: u64) -> Figures {
    let mut figures = Figures::default();
    let digests = [1, 3].map(|shards| {
        let mut episode = Episode::new(seed, shards);
        episode.play_scripts();
        figures.commands += episode.figures.commands;
        figures.errors += episode.figures.errors;
        figures.keys += episode.figures.keys;
        episode.digest()
    });
    assert_eq!(
        digests[0], digests[1],
        "seed {seed}: servers of 1 and 3 shards hold different data"
    );
    figures
}

/// Runs the episode of `seed` with values in memory and with cold ones, and compares the data, also after a snapshot.
///
/// # Panics
/// As [`digests_agree`].
pub fn cold_values_agree(seed: u64) -> Figures {
    let [mut hot, mut cold] =
        [Settings::default(), with_cold_values(Settings::default())].map(|settings| {
            let mut episode = Episode::with(seed, 1 + (seed % 3) as u16, settings);
            if seed.is_multiple_of(2) {
                episode.play_scripts();
            }
            episode.play();
            episode
        });

    assert_eq!(hot.digest(), cold.digest(), "seed {seed}");
    let client = cold.server.connect();
    assert_eq!(cold.server.ask(client, "DEBUG RELOAD"), "+OK\r\n");
    assert_eq!(
        hot.digest(),
        cold.digest(),
        "seed {seed}, after the snapshot"
    );
    let keys = cold.server.tier_figures().keys;
    cold.server.ask(client, "FLUSHALL");
    cold.server.pass(100);
    assert_eq!(
        cold.server.tier_figures().live_bytes,
        0,
        "seed {seed}: a record has outlived its key"
    );
    Figures {
        keys,
        ..cold.figures
    }
}

struct Episode {
    seed: u64,
    shards: u16,
    server: HandDriven,
    lines: Lines,
    figures: Figures,
    /// Last pipeline, printed after a failure.
    sent: Vec<Vec<Vec<u8>>>,
}

impl Episode {
    fn new(seed: u64, shards: u16) -> Self {
        Episode::with(seed, shards, Settings::default())
    }

    fn with(seed: u64, shards: u16, mut settings: Settings) -> Self {
        settings.security.enable_debug_command = Allowed::Yes;
        // Limits a value to 1 MiB, also when a command sets a bit far behind its end.
        settings.memory.proto_max_bulk_len = 1 << 20;
        Episode {
            seed,
            shards,
            server: HandDriven::under_load(shards, settings, seed),
            lines: Lines::new(),
            figures: Figures::default(),
            sent: Vec::new(),
        }
    }

    fn play(&mut self) {
        let mut random = Random::new(self.seed);
        let clients = [self.server.connect(), self.server.connect()];
        while self.figures.commands < COMMANDS {
            let client = clients[random.below(2) as usize];
            self.sent = (0..1 + random.below(8))
                .map(|_| self.lines.line(&mut random))
                .collect();
            self.exchange(client);
            if random.below(8) == 0 {
                self.server.pass(random.below(300) as i64);
            }
        }
        // Expired keys are deleted in the background.
        (0..20).for_each(|_| self.server.pass(100));
        self.check_counts();
    }

    fn play_scripts(&mut self) {
        let mut random = Random::new(self.seed);
        let scripts = Scripts::new();
        let (master, user) = (self.server.connect(), self.server.connect());
        while self.figures.commands < COMMANDS / 4 {
            if random.below(8) == 0 {
                self.sent = vec![user_command(&mut random)];
                self.exchange(master);
                self.sent = vec![vec![b"AUTH".to_vec(), b"u".to_vec(), b"x".to_vec()]];
                self.exchange(user);
            }
            let client = [master, user][random.below(2) as usize];
            self.sent = (0..1 + random.below(4))
                .map(|_| scripts.command(&mut random))
                .collect();
            self.exchange(client);
            if random.below(8) == 0 {
                self.server.pass(random.below(300) as i64);
            }
        }
        (0..20).for_each(|_| self.server.pass(100));
        self.check_counts();
    }

    fn exchange(&mut self, client: ClientId) {
        let guard = PrintUnlessForgotten(self);
        let received = guard.0.ask_all_of_it(client);
        let open = guard.0.server.is_open(client);
        let elements = whole_elements(&received);
        assert!(
            open && elements.is_ok_and(|elements| elements.count == guard.0.sent.len()),
            "open: {open}, {elements:?} in {}",
            received.escape_ascii()
        );
        std::mem::forget(guard);
        self.figures.commands += self.sent.len() as u64;
        self.figures.errors += elements.map_or(0, |elements| elements.errors as u64);
    }

    fn ask_all_of_it(&mut self, client: ClientId) -> Vec<u8> {
        let mut bytes = Vec::new();
        for words in &self.sent {
            let mut writer = ReplyWriter::new(&mut bytes, Protocol::Resp2);
            writer.array(words.len());
            words.iter().for_each(|word| writer.bulk(word));
        }
        self.server.send(client, &bytes);
        self.server.settle();
        self.server.take_received(client)
    }

    fn ask(&mut self, client: ClientId, words: &[&[u8]]) -> Vec<u8> {
        self.sent = vec![words.iter().map(|word| word.to_vec()).collect()];
        self.ask_all_of_it(client)
    }

    fn check_counts(&mut self) {
        let client = self.server.connect();
        for database in 0..DATABASES {
            self.ask(client, &[b"SELECT", database.to_string().as_bytes()]);
            let size = self.ask(client, &[b"DBSIZE"]);
            let listed = self.ask(client, &[b"KEYS", b"*"]);
            let keys: Vec<&[u8]> = array_elements(&listed)
                .into_iter()
                .filter_map(bulk)
                .collect();
            let found = keys.len() as i64;
            assert_eq!(
                integer(&size),
                Some(found),
                "seed {}, {} shards: DBSIZE",
                self.seed,
                self.shards
            );
            self.figures.keys += keys.len() as u64;
            if !keys.is_empty() {
                let words: Vec<&[u8]> = std::iter::once(&b"EXISTS"[..]).chain(keys).collect();
                let exist = integer(&self.ask(client, &words));
                assert_eq!(
                    exist,
                    Some(found),
                    "seed {}, {} shards: EXISTS",
                    self.seed,
                    self.shards
                );
            }
        }
    }

    fn digest(&mut self) -> Vec<u8> {
        let client = self.server.connect();
        self.ask(client, &[b"DEBUG", b"DIGEST"])
    }
}

/// Prints the last commands when it is dropped by a panic.
struct PrintUnlessForgotten<'e>(&'e mut Episode);

impl Drop for PrintUnlessForgotten<'_> {
    #[allow(
        clippy::print_stderr,
        reason = "a panic is under way; nobody else will tell"
    )]
    fn drop(&mut self) {
        let (seed, shards) = (self.0.seed, self.0.shards);
        eprintln!("seed {seed}, {shards} shards, in one of these:");
        for words in &self.0.sent {
            let words: Vec<String> = words
                .iter()
                .map(|word| format!("\"{}\"", word.escape_ascii()))
                .collect();
            eprintln!("  {}", words.join(" "));
        }
    }
}
