//! Arrays and sketches that are cold in pieces. In a debug build, a command that touches a piece without having named it panics.

use config::Settings;
use darter_tests::hand_driven::with_cold_values;
use darter_tests::memory_tier::Health;
use darter_tests::seeds::number;
use engine::random::Random;

use crate::tiered_queues::Scene;

/// Milliseconds after which `tier-always` has taken large values, too.
const COOLING: i64 = 2100;

/// Patterns of commands. `a|b` is a choice; see [`word`] for the letters.
const ARRAY_COMMANDS: &[&str] = &[
    "ARSET A I E*60",
    "ARSET A I E*60",
    "ARSET A I E",
    "ARMSET A I E I E I E",
    "ARINSERT A E*20",
    "ARSEEK A I",
    "ARRING r 300|300|300|300|250 E*90",
    "ARGET A|r I",
    "ARMGET A I*9",
    "ARGETRANGE A I I",
    "ARSCAN A I I",
    "ARSCAN A I I LIMIT 1|30",
    "ARSCAN A 0|99999 0|99999",
    "AROP A I I SUM|MAX|USED",
    "ARGREP A -|+|I -|+|I MATCH 7 LIMIT 2|999",
    "ARLASTITEMS A|r I",
    "ARLASTITEMS r 9 REV",
    "ARLEN|ARCOUNT|ARNEXT A",
    "ARDEL A I*30",
    "ARDELRANGE A I I",
    "ARDELRANGE A 100 I 50 200",
    "COPY A|r A REPLACE",
    "DUMP A|r",
];
const SKETCHES: &str = "CMS.INITBYDIM a 9000 3; CMS.INITBYDIM b 9000 3; TOPK.RESERVE t 5 11000 3 0.9; BF.RESERVE f 0.0001 2 EXPANSION 250; \
                        CF.RESERVE c 8192 BUCKETSIZE 3 MAXITERATIONS 5";
const SKETCH_COMMANDS: &[&str] = &[
    "CMS.INCRBY A I 1 I 2",
    "CMS.QUERY A I I",
    "CMS.MERGE A 2 A A WEIGHTS 1 0|1",
    "CMS.INFO A",
    "TOPK.ADD t I I",
    "TOPK.INCRBY t I 3 I 9",
    "TOPK.COUNT|TOPK.QUERY t I",
    "TOPK.LIST t WITHCOUNT",
    "BF.ADD|BF.EXISTS f I",
    "BF.MEXISTS f I I",
    "BF.MADD f I*200",
    "BF.INSERT f NOCREATE ITEMS I I",
    "BF.SCANDUMP f 0|I|70000",
    "BF.LOADCHUNK f 16386|40000 chunk",
    "CF.ADD|CF.ADDNX|CF.DEL c I|x",
    "CF.INSERT c ITEMS x*7",
    "CF.INSERT|CF.INSERTNX c ITEMS I I",
    "CF.EXISTS|CF.COUNT|CF.MEXISTS c I|x",
    "CF.DEL c x",
    "CF.COMPACT c",
    "CF.SCANDUMP c 0|I|20000",
    "CF.LOADCHUNK c 16386 chunk",
    "DUMP A|t|f|c",
    "CF.EXISTS|BF.ADD|ARGET|CMS.QUERY A|t|c I",
];

fn pick<'a>(all: &[&'a str], random: &mut Random) -> &'a str {
    all[random.below(all.len() as u64) as usize]
}

fn word(pattern: &str, random: &mut Random) -> String {
    if let Some((pattern, times)) = pattern.split_once('*') {
        let times = 0..times.parse().expect("a number");
        return Vec::from_iter(times.map(|_: u32| word(pattern, random))).join(" ");
    }
    match pick(&Vec::from_iter(pattern.split('|')), random) {
        "A" => word("a|b", random),
        "I" => random.below(900).to_string(),
        "E" if random.below(8) == 0 => random.below(999).to_string(),
        "E" => format!("{}:", random.below(10)).repeat(100 + random.below(170) as usize),
        word => word.to_owned(),
    }
}

fn command(patterns: &[&str], random: &mut Random) -> String {
    let words = pick(patterns, random).split(' ');
    Vec::from_iter(words.map(|pattern| word(pattern, random))).join(" ")
}

/// Runs random commands with and without a tier: alone, with a failing disk, in transactions and in scripts.
fn compare(start: &str, patterns: &[&str]) {
    for seed in 0..number("PIECE_SEEDS").unwrap_or(2) {
        let random = &mut Random::new(seed);
        let [mut hot, mut cold] = [Settings::default(), with_cold_values(Settings::default())]
            .map(|settings| Scene::new([1, 3][seed as usize % 2], settings));
        assert_eq!(cold.ask(start), hot.ask(start));
        let mut failures = 0;
        for step in 1..=400 {
            let mut next = || command(patterns, random);
            let call = |command: String| format!("redis.pcall('{}')", command.replace(' ', "','"));
            let commands = match step % 7 {
                _ if step % 140 == 0 => "DEBUG RELOAD; DEBUG DIGEST".to_owned(),
                0 => format!("MULTI; {}; {}; {}; EXEC", next(), next(), next()),
                1 => format!("EVAL \"return {{{}}}\" 1 a", call(next())),
                _ => next(),
            };
            let may_fail = step % 7 == 2;
            if may_fail {
                cold.server.set_health(Health::Corrupt);
            }
            let replies = cold.ask(&commands);
            cold.server.set_health(Health::Sound);
            if may_fail && replies.starts_with("-IOERR") {
                failures += 1;
            } else {
                assert!(
                    replies == hot.ask(&commands),
                    "seed {seed}, step {step}: {commands:.99}: {replies:.99}"
                );
            }
            cold.server.pass(COOLING);
        }
        assert_eq!(cold.ask("DEBUG DIGEST"), hot.ask("DEBUG DIGEST"));
        let figures = cold.server.tier_figures();
        assert!(
            figures.reads > 600 && failures > 10,
            "{} reads, {failures} failures",
            figures.reads
        );
        cold.ask("FLUSHALL");
        cold.server.pass(COOLING);
        assert_eq!(cold.server.tier_figures().live_bytes, 0, "seed {seed}");
    }
}

#[test]
fn random_commands_on_arrays_are_answered_as_without_a_tier() {
    compare("PING", ARRAY_COMMANDS);
}

#[test]
fn random_commands_on_sketches_are_answered_as_without_a_tier() {
    compare(SKETCHES, SKETCH_COMMANDS);
}

/// A server with the numbers below 40,000 in the array `a`, and a sketch `s` of 800 KB.
fn cold_scene() -> Scene {
    let mut scene = Scene::new(3, with_cold_values(Settings::default()));
    for first in (0..40_000).step_by(5000) {
        let numbers = Vec::from_iter((first..first + 5000).map(|number| number.to_string()));
        scene.ask(&format!("ARINSERT a {}", numbers.join(" ")));
    }
    scene.ask("CMS.INITBYDIM s 100000 2; CMS.INCRBY s item 7");
    scene.server.pass(COOLING);
    let figures = scene.server.tier_figures();
    assert!(figures.keys == 0 && figures.written_bytes > 0);
    scene
}

#[test]
fn commands_read_only_the_pieces_that_they_touch() {
    let mut scene = cold_scene();
    for (commands, reads) in [
        (
            "ARINSERT a 1; ARLEN a; ARCOUNT a; ARINFO a FULL; COPY a b; CMS.INFO s",
            0,
        ),
        ("ARGET a 3000", 1),
        ("ARSCAN a 5000 99999 LIMIT 1", 2),
        ("ARSET a 7000 x", 1),
        ("ARDELRANGE a 9000 30000", 2),
        ("CMS.INCRBY s item 1", 2),
    ] {
        assert_eq!(scene.reads_of(commands), reads, "{commands}");
    }
    assert_eq!(
        scene.ask("AROP b 0 39999 SUM; CMS.QUERY s item"),
        "799980000 *1 :8"
    );
    assert_eq!(scene.server.tier_figures().blocking_reads, 0);
}

#[test]
fn an_unreadable_piece_fails_scans_digests_and_snapshots() {
    for (other_key, read) in [
        ("s", "AROP a 0 99999 SUM"),
        ("a", "CMS.MERGE s 6 s s s s s s"),
    ] {
        let mut scene = cold_scene();
        scene.ask(&format!("DEL {other_key}"));
        let digest = scene.ask("DEBUG DIGEST");
        scene.server.set_health(Health::Unreadable);
        for commands in [read, &format!("MULTI; {read}; EXEC"), "DEBUG DIGEST"] {
            assert!(scene.ask(commands).contains("-IOERR"), "{commands}");
        }
        assert!(scene.ask("SAVE").starts_with("-ERR"));
        scene.server.set_health(Health::Sound);
        assert_eq!(
            scene.ask("DEBUG RELOAD; DEBUG DIGEST"),
            format!("+OK {digest}")
        );
    }
}

#[test]
fn a_cuckoo_filter_drops_cold_tables() {
    let mut scene = Scene::new(1, with_cold_values(Settings::default()));
    scene.ask(&format!(
        "CF.RESERVE c 8192 BUCKETSIZE 3; CF.INSERT c ITEMS{}",
        " x".repeat(36)
    ));
    assert!(scene.ask("CF.DEBUG c").contains("filters:6 "));
    for left in (0..36).rev() {
        scene.server.pass(COOLING);
        assert_eq!(scene.ask("CF.DEL c x; CF.COUNT c x"), format!(":1 :{left}"));
    }
    assert!(scene.ask("CF.DEBUG c").contains("filters:1 "));
}

#[test]
fn a_scan_on_a_hanging_disk_delays_no_other_command() {
    let mut scene = cold_scene();
    scene.server.hold_reads(true);
    assert_eq!(scene.server.ask(scene.other, "AROP a 0 99999 USED"), "");
    assert_eq!(scene.ask("ARINSERT a x"), ":40000");
    scene.server.hold_reads(false);
    scene.server.pass(100);
    assert!(scene.server.take_text(scene.other).starts_with(":40000"));
}
