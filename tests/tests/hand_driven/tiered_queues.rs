//! Lists and streams that are cold in tiny pieces. In a debug build, a command that touches a piece
//! without having named it panics.

use config::Settings;
use config::topic::security::Allowed;
use darter_tests::hand_driven::{ClientId, HandDriven, with_cold_values};
use darter_tests::instructions::with_counter;
use darter_tests::memory_tier::Health;
use darter_tests::seeds::number;
use engine::random::Random;

pub(crate) struct Scene {
    pub(crate) server: HandDriven,
    client: ClientId,
    /// A second client, for commands that wait.
    pub(crate) other: ClientId,
}

impl Scene {
    /// A server with two elements in each node.
    pub(crate) fn new(shards: u16, mut settings: Settings) -> Scene {
        settings.security.enable_debug_command = Allowed::Yes;
        let mut server = HandDriven::new(shards, settings);
        let mut scene = Scene {
            client: server.connect(),
            other: server.connect(),
            server,
        };
        assert_eq!(
            scene.ask("CONFIG SET list-max-listpack-size 2 stream-node-max-entries 2"),
            "+OK"
        );
        scene
    }

    /// A server with the numbers from 1 to 200 in the list `l` and the stream `s`.
    fn with_queues() -> Scene {
        let mut scene = Scene::new(3, with_cold_values(Settings::default()));
        scene.ask("EVAL \"for i = 1, 200 do redis.call('RPUSH', KEYS[1], i) redis.call('XADD', KEYS[2], i, 'f', i) end\" 2 l s");
        scene.server.pass(2000);
        let figures = scene.server.tier_figures();
        assert!(figures.keys == 0 && figures.written_bytes > 0);
        scene
    }

    /// Sends commands, separated by semicolons. Returns the replies on one line.
    pub(crate) fn ask(&mut self, commands: &str) -> String {
        let requests = commands.replace("; ", "\r\n") + "\r\n";
        self.server.send(self.client, requests.as_bytes());
        self.server.settle();
        let replies = self.server.take_received(self.client);
        let replies = String::from_utf8_lossy(&replies);
        let lines: Vec<_> = replies
            .lines()
            .filter(|line| !line.starts_with('$') || *line == "$-1")
            .collect();
        lines.join(" ")
    }

    /// Number of pieces that the commands read.
    pub(crate) fn reads_of(&mut self, commands: &str) -> u64 {
        let (before, replies) = (self.server.tier_figures().reads, self.ask(commands));
        assert!(!replies.contains("ERR"), "{replies}");
        self.server.tier_figures().reads - before
    }
}

#[test]
fn commands_read_only_the_pieces_that_they_touch() {
    let mut scene = Scene::with_queues();
    for commands in [
        "RPUSH l a b c; LPUSH l a b c; LLEN l; LINDEX l -1; MEMORY USAGE l; MGET l s",
        "XADD s MAXLEN 999 * f v; XLEN s; XGROUP CREATE s g 0; XACK s g 99; XINFO STREAM s",
        "RENAME l a; RENAME a b; RENAME b c; COPY c l; MOVE c 1; COPY s t",
    ] {
        assert_eq!(scene.reads_of(commands), 0, "{commands}");
    }
    for command in [
        "LRANGE l 99 101",
        "XRANGE s 99 + COUNT 2",
        "XDEL s 50",
        "LTRIM l 50 -50",
    ] {
        assert!((1..=2).contains(&scene.reads_of(command)), "{command}");
    }
    assert_eq!(
        scene.reads_of("DEL l; UNLINK s; PEXPIRE t 1; SELECT 1; FLUSHDB ASYNC"),
        0
    );
    (0..3).for_each(|_| scene.server.pass(1000));
    assert_eq!(scene.server.tier_figures().live_bytes, 0);
}

#[test]
fn a_piece_on_a_hanging_disk_delays_only_its_key() {
    let mut scene = Scene::with_queues();
    scene.server.hold_reads(true);
    assert_eq!(scene.server.ask(scene.other, "LPOP l 150"), "");
    assert_eq!(scene.ask("SET {l}a 1; XLEN s"), "+OK :200");
    scene.server.pass(5100);
    assert!(scene.server.take_text(scene.other).starts_with("-IOERR"));
    scene.server.hold_reads(false);
    assert_eq!(scene.ask("LPOP l 3"), "*3 1 2 3");
}

#[test]
fn an_unreadable_piece_fails_snapshots_and_blocked_clients() {
    let mut scene = Scene::with_queues();
    assert_eq!(
        scene.server.ask(scene.other, "BLMPOP 0 1 m LEFT COUNT 99"),
        ""
    );
    let digest = scene.ask("DEBUG DIGEST");
    scene.server.set_health(Health::Unreadable);
    assert_eq!(scene.ask("RENAME l m; RENAME m l"), "+OK +OK");
    assert!(scene.server.take_text(scene.other).starts_with("-IOERR"));
    assert!(scene.ask("DEBUG DIGEST").starts_with("-IOERR"));
    assert!(scene.ask("SAVE").starts_with("-ERR"));
    scene.server.set_health(Health::Sound);
    assert_eq!(
        scene.ask("DEBUG RELOAD; DEBUG DIGEST"),
        format!("+OK {digest}")
    );
}

#[test]
fn compaction_moves_the_pieces_of_a_list_on_another_shard() {
    let mut scene = Scene::with_queues();
    let digests = scene.ask("DEBUG DIGEST-VALUE l l l");
    scene.ask("COPY l a; COPY l b; RENAME l c");
    // Each of these leaves a segment that is nearly empty.
    for key in 0..20 {
        scene.ask(&format!("SET {{l}}{key} {}", "x".repeat(4000)));
        scene.server.pass(2000);
    }
    assert!(scene.server.tier_figures().compacted_bytes > 0);
    assert_eq!(scene.ask("DEBUG DIGEST-VALUE a b c"), digests);
}

/// Patterns of commands. `a|b` is a choice; see [`Dice::word`] for the letters.
const COMMANDS: &[&str] = &[
    "LPUSH|RPUSH L E E E E E E E E E E E E",
    "LPUSH|RPUSH L E E E E E E E",
    "LPOP|RPOP L",
    "LPOP|RPOP L N",
    "LMOVE L L LEFT|RIGHT LEFT|RIGHT",
    "RPOPLPUSH L L",
    "LMPOP 2 L L LEFT|RIGHT COUNT N",
    "LINDEX L X",
    "LSET L X E",
    "LRANGE L X X",
    "LTRIM L N -1|-2|-9|60",
    "LINSERT L BEFORE|AFTER E E",
    "LREM L 0|1|-1|2 E",
    "LPOS L E RANK 1|2|-1 COUNT 0|1|2 MAXLEN 0|21",
    "SORT L ALPHA",
    "SORT L ALPHA LIMIT 0 40 STORE L",
    "COPY L L REPLACE",
    "RENAME L L",
    "DUMP L|S",
    "OBJECT ENCODING L",
    "XADD S MAXLEN =|~ 20|40|60 A f E",
    "XTRIM S KEEPREF|DELREF|ACKED MAXLEN =|~ 25|50",
    "XTRIM S KEEPREF|DELREF|ACKED MINID =|~ I",
    "XADD S KEEPREF|DELREF|ACKED MAXLEN ~ N LIMIT 3|8 A f E",
    "XRANGE S I|- I|+ COUNT N|99",
    "XREVRANGE S I|+ I|- COUNT N|99",
    "XREAD COUNT N STREAMS S S I|+ I|0",
    "XDEL S I I I I I I",
    "XDELEX S DELREF|ACKED IDS 2 I I",
    "XACKDEL S g IDS 3 I I I",
    "XACK S g|h I I I",
    "XGROUP CREATE|SETID S g|h 0|I",
    "XREADGROUP GROUP g|h c COUNT N STREAMS S S >|I >|0",
    "XREADGROUP GROUP g c COUNT N CLAIM 0 STREAMS S S > >",
    "XCLAIM S g d 0 I I I FORCE",
    "XAUTOCLAIM S g d 0 I|0 COUNT 1|3",
    "XNACK S g FAIL IDS 2 I I FORCE",
    "XIDMPRECORD S p E I",
    "XINFO STREAM S",
    "XINFO STREAM S FULL COUNT N",
    "XSETID S A",
    "COPY S S REPLACE",
];
const BLOCKING: &[&str] = &[
    "BLPOP|BRPOP L L 0",
    "BLMPOP 0 2 L L LEFT|RIGHT COUNT N",
    "BLMOVE L L LEFT|RIGHT LEFT 0",
    "BRPOPLPUSH L L 0",
    "XREAD BLOCK 0 STREAMS S $|I",
    "XREADGROUP GROUP g|h c BLOCK 0 COUNT N STREAMS S >",
];

struct Dice {
    random: Random,
    last_id: u64,
}

impl Dice {
    fn pick<'a>(&mut self, all: &[&'a str]) -> &'a str {
        all[self.random.below(all.len() as u64) as usize]
    }

    fn word(&mut self, choices: &str) -> String {
        match self.pick(&choices.split('|').collect::<Vec<_>>()) {
            "L" => self.word("a|b|{a}c"),
            "S" => self.word("s|{a}t"),
            "E" if self.random.below(30) == 0 => "long".repeat(30),
            "E" => self.random.below(40).to_string(),
            "N" => self.random.below(9).to_string(),
            "X" => (self.random.below(80) as i64 - 40).to_string(),
            "I" => self
                .last_id
                .saturating_sub(self.random.below(120))
                .to_string(),
            "A" => {
                self.last_id += 1;
                self.last_id.to_string()
            }
            word => word.to_owned(),
        }
    }

    fn command(&mut self, patterns: &[&str]) -> String {
        let words: Vec<_> = self
            .pick(patterns)
            .split(' ')
            .map(|word| self.word(word))
            .collect();
        words.join(" ")
    }

    /// Four commands in a transaction or script.
    fn unit(&mut self) -> String {
        let commands = [(); 4].map(|()| self.command(COMMANDS));
        let calls = commands
            .each_ref()
            .map(|it| format!("redis.pcall('{}')", it.replace(' ', "','")));
        match self.pick(&["MULTI", "1 a", "5 a b {a}c s {a}t"]) {
            "MULTI" => format!("MULTI; {}; EXEC", commands.join("; ")),
            keys => format!("EVAL \"return {{{}}}\" {keys}", calls.join(",")),
        }
    }
}

#[test]
fn random_commands_are_answered_as_without_a_tier() {
    let (mut reads, mut failures) = (0, 0);
    for seed in 0..number("PIECE_SEEDS").unwrap_or(2) {
        let mut dice = Dice {
            random: Random::new(seed),
            last_id: 0,
        };
        let [mut hot, mut cold] = [Settings::default(), with_cold_values(Settings::default())]
            .map(|settings| Scene::new([1, 3][seed as usize % 2], settings));
        let mut is_blocked = false;
        for step in 0..1000 {
            let kind = dice.random.below(8);
            let commands = match kind {
                _ if step == 0 => "DEBUG QUICKLIST-PACKED-THRESHOLD 100".to_owned(),
                _ if step % 250 == 249 => "DEBUG RELOAD; DEBUG DIGEST".to_owned(),
                0 => [(); 12]
                    .map(|()| dice.command(&["XADD S A f E"]))
                    .join("; "),
                1 | 2 => dice.unit(),
                _ => dice.command(COMMANDS),
            };
            if kind == 3 && !is_blocked && !commands.starts_with("DEBUG") {
                cold.server.set_health(Health::Corrupt);
            }
            let replies = cold.ask(&commands);
            cold.server.set_health(Health::Sound);
            match kind == 3 && replies.starts_with("-IOERR") {
                true => failures += 1,
                false => assert_eq!(replies, hot.ask(&commands), "seed {seed}: {commands}"),
            }
            let blocking = (kind == 4 && !is_blocked).then(|| dice.command(BLOCKING));
            let [expected, served] = [&mut hot, &mut cold].map(|scene| match &blocking {
                Some(command) => scene.server.ask(scene.other, command),
                None => scene.server.take_text(scene.other),
            });
            assert_eq!(served, expected, "seed {seed}: {commands}, {blocking:?}");
            is_blocked = (is_blocked || blocking.is_some()) && served.is_empty();
        }
        reads += cold.server.tier_figures().reads;
        cold.ask("FLUSHALL");
        cold.server.pass(1000);
        assert_eq!(cold.server.tier_figures().live_bytes, 0, "seed {seed}");
    }
    assert!(
        reads > 2000 && failures > 25,
        "{reads} reads, {failures} failures"
    );
}

#[test]
fn searches_in_copies_of_a_list_do_not_displace_each_other() {
    const COPIES: u64 = 12;
    let mut scene = Scene::with_queues();
    let alone = scene.reads_of("LPOS l absent");
    for copy in 0..COPIES {
        assert_eq!(scene.ask(&format!("COPY l {{l}}{copy}")), ":1");
    }
    let before = scene.server.tier_figures().reads;
    scene.server.hold_reads(true);
    let mut clients = Vec::new();
    for copy in 0..COPIES {
        let client = scene.server.connect();
        let search = format!("LREM {{l}}{copy} 1 absent{copy}");
        assert_eq!(scene.server.ask(client, &search), "");
        clients.push(client);
    }
    scene.server.hold_reads(false);
    for client in clients {
        assert_eq!(scene.server.take_text(client).trim_end(), ":0");
    }
    assert!(scene.server.tier_figures().reads - before <= 2 * COPIES * alone);
}

#[test]
#[ignore = "needs valgrind"]
fn work_follows_the_cold_pieces_of_an_exec() {
    with_counter("work_follows_the_cold_pieces_of_an_exec", |meter| {
        for last in ["EVAL return 0", "LLEN l"] {
            let [few, many] = [60, 600].map(|count| {
                let mut scene = Scene::new(1, with_cold_values(Settings::default()));
                scene.ask(&format!("RPUSH l{}", " element".repeat(6000)));
                scene.server.pass(2000);
                let writes =
                    String::from_iter((0..count).map(|at| format!("LSET l {} new; ", 5 + 9 * at)));
                scene.ask(&format!("MULTI; {writes}{last}"));
                let before = meter();
                assert!(scene.reads_of("EXEC") >= count / 2);
                meter() - before
            });
            assert!(many < 15 * few, "{last}: from {few} to {many}");
        }
    });
}
