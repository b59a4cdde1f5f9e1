//! A run has the effect of its commands one by one. Inline commands never form a run, so they are the model.

use config::Settings;
use darter_tests::hand_driven::{HandDriven, with_cold_values};
use engine::random::Random;

/// Each `#` becomes one of a few keys. Commands for another type than that of their key fail.
const COMMANDS: [&str; 20] = [
    "GET #",
    "GET #",
    "GET #",
    "SET # 1",
    "SET # text EX 900",
    "INCR #",
    "APPEND # 0",
    "STRLEN #",
    "DEL #",
    "EXISTS #",
    "MGET #",
    "MSET # 2",
    "RPUSH # x",
    "LRANGE # 0 -1",
    "HSET # field 1",
    "EXPIRE # 900 NX",
    "PERSIST #",
    "TYPE #",
    "GETRANGE # 0 300",
    "DEL #",
];

/// Commands that end a run, take locks, or have replies that are not just copied.
const RARE: [&str; 14] = [
    "MGET # # #",
    "MSET # 3 # 4",
    "RENAME # #",
    "MULTI;INCR a1;EXPIRE a1 900;EXEC",
    "MULTI;SET # 5;GET #;EXEC",
    "WATCH a2;SET # 6;MULTI;INCR a2;EXEC",
    "SETRANGE # 70000 x",
    "CLIENT REPLY SKIP;GET #",
    "MULTI;PING;SET # 7;EXEC",
    "MULTI;RPUSH a1 x;INCR a1;EXEC",
    "SELECT 1",
    "SELECT 0",
    "PING",
    "GET",
];

const SETUPS: [&str; 5] = [
    "PING",
    "ACL SETUSER app on >secret ~a* %R~b* +@all -append;AUTH app secret",
    "CONFIG SET slowlog-log-slower-than 0",
    "CONFIG SET maxmemory 1gb",
    "HELLO 3;CLIENT TRACKING ON OPTIN",
];

/// Encodes commands, one in each line, as client libraries do.
pub(crate) fn as_arrays(lines: &str) -> String {
    let bulk = |word: &str| format!("${}\r\n{word}\r\n", word.len());
    let array = |line: &str| {
        let words: Vec<String> = line.split(' ').map(bulk).collect();
        format!("*{}\r\n{}", words.len(), words.concat())
    };
    lines.lines().map(array).collect()
}

fn pipeline(dice: &mut Random) -> String {
    let (mut lines, rarity) = (String::new(), 2 << dice.below(7));
    for _ in 0..=dice.below(300) {
        let choices: &[&str] = if dice.below(rarity) == 0 {
            &RARE
        } else {
            &COMMANDS
        };
        for letter in choices[dice.below(choices.len() as u64) as usize]
            .chars()
            .chain([';'])
        {
            match letter {
                '#' => {
                    lines += &format!(
                        "{}{}",
                        if dice.below(20) == 0 { 'b' } else { 'a' },
                        dice.below(12)
                    )
                }
                ';' => lines += "\r\n",
                _ => lines.push(letter),
            }
        }
    }
    lines
}

/// The replies to some pipelines, and then the numbers of calls and errors.
fn replies(mut server: HandDriven, seed: u64, encode: fn(&str) -> String) -> Vec<String> {
    let (client, mut dice, mut replies) = (server.connect(), Random::new(seed), Vec::new());
    for line in SETUPS[seed as usize % SETUPS.len()].split(';') {
        assert!(!server.ask(client, line).starts_with('-'));
    }
    for _ in 0..5 {
        server.send(client, encode(&pipeline(&mut dice)).as_bytes());
        server.settle();
        server.pass(100);
        replies.push(server.take_text(client));
    }
    let statistics = server.ask(client, "INFO commandstats errorstats");
    let counts = statistics
        .split([',', '\n'])
        .filter(|part| part.contains("calls=") || part.contains("count="));
    replies.push(counts.collect());
    replies
}

#[test]
fn pipelines_get_the_replies_of_single_commands_on_any_number_of_cores() {
    for seed in 0..15 {
        let expected = replies(HandDriven::new(1, Settings::default()), seed, str::to_owned);
        for (shards, settings) in [
            (1, Settings::default()),
            (2, Settings::default()),
            (5, Settings::default()),
            (3, with_cold_values(Settings::default())),
        ] {
            let found = replies(
                HandDriven::under_load(shards, settings, seed),
                seed,
                as_arrays,
            );
            let differing = found
                .iter()
                .zip(&expected)
                .position(|(found, expected)| found != expected);
            assert_eq!(differing, None, "seed {seed}, {shards} shards");
        }
    }
}
