//! Ten times the keys, elements or pipeline cost about ten times the memory and work, for every
//! command of the table. The cases are in `data/growth.txt`. And the same job costs about the same with ten times the
//! value or the functions; those cases are in `data/growth_of_state.txt`.
//!
//! `GROWTH_CASES` selects the cases that contain one of its texts, which commas separate.

use std::collections::BTreeSet;

use config::Settings;
use darter_tests::hand_driven::{ClientId, HandDriven, with_cold_values};
use darter_tests::instructions::with_counter;
use darter_tests::sample_calls::{repeatable_commands, sample_call};
use engine::command::args::OwnedArgs;
use engine::command::execute::key_positions;
use engine::command::flags::Flags;
use engine::command::spec::{Argument, ArgumentKind};
use engine::command::table::{CommandId, table};
use engine::effect::stream::encode;
use engine::order::borrowing::MOST_WORDS;
use engine::value::Type;
use persistence::rdb::format::ValueType;
use persistence::snapshot::chunk::{Chunk, Part, Source};
use persistence::snapshot::commands::{CommandMaker, Commands};
use runtime::allocator::thread_allocated;

const CASES: &str = include_str!("../../data/growth.txt");
const STATE_CASES: &str = include_str!("../../data/growth_of_state.txt");

/// Words of the cases that stand for texts with spaces or special characters.
const TEXTS: [(&str, &str); 8] = [
    (
        "FAILING",
        "for n = 1, ARGV[1] do redis.pcall('xpending', KEYS[1], n) end",
    ),
    ("DELETER", "redis.call('del', unpack(KEYS))"),
    ("NEW", ">"),
    ("EMPTY", ""),
    (
        "READER",
        "for _, key in ipairs(KEYS) do redis.call('get', key) end",
    ),
    (
        "SIMILAR",
        "local all = {} for n = 1, ARGV[1] do all[n] = string.format('%s%06d.', string.rep('x', 400), n) end",
    ),
    (
        "WRITER",
        "for _, key in ipairs(KEYS) do redis.call('incr', key) end",
    ),
    (
        "LIBRARY",
        "#!lua name=l\nredis.register_function{function_name='read', flags={'no-writes'}, \
         callback=function(keys) return redis.call('mget', unpack(keys)) end}",
    ),
];

/// Variadic commands that refuse many arguments on a single server.
#[rustfmt::skip]
const WITHOUT_CASE: &[&str] = &[
    // These take each slot or parameter at most once.
    "cluster|addslots", "cluster|addslotsrange", "cluster|delslots", "cluster|delslotsrange",
    "cluster|migrateslots", "cluster|migration", "trimslots", "debug|trim-slots", "hotkeys|start", "config|set",
    // Nodes wrap these around commands that have a case.
    "_ft.change", "_ft.check", "_ft.part", "_ft.purge", "_ts.part",
    // Its arguments are a dump of definitions.
    "_ft.adopt",
    // An index has at most 1,024 fields.
    "ft.alter",
    // It takes at most 255 arguments.
    "monitor",
    // DEBUG is off by default.
    "debug|digest-value",
    // There are no modules, and only other servers may forward.
    "module|load", "module|loadex", "forward",
];

struct Case {
    setup: String,
    measured: String,
    /// The smaller of the two sizes.
    size: usize,
    /// True if the arguments are generated, so that the command may refuse them.
    is_generated: bool,
    setting: Setting,
}

/// The way in which a command is sent.
#[derive(Clone, Copy, Debug)]
enum Setting {
    Plain,
    Multi,
    /// A script calls it, and declares its keys.
    Script,
}

impl Setting {
    fn encode(self, words: &OwnedArgs, bytes: &mut Vec<u8>) {
        let args = words.as_args();
        match self {
            Setting::Plain => encode(&args, bytes),
            Setting::Multi => {
                bytes.extend(b"MULTI\r\n");
                encode(&args, bytes);
                bytes.extend(b"EXEC\r\n");
            }
            Setting::Script => {
                let row = table().row(table().resolve(&args).unwrap());
                let keys = key_positions(row.keys, &args);
                let count = keys.len().to_string();
                let head = ["EVAL", "return redis.call(unpack(ARGV))", &count].map(str::as_bytes);
                let keys = keys.iter().map(|at| args.at(*at));
                let call: OwnedArgs = head.into_iter().chain(keys).chain(args.iter()).collect();
                encode(&call.as_args(), bytes);
            }
        }
    }
}

/// Splits `text` into the parts before, within and after its first pair of brackets.
fn around(text: &str, open: char, close: char) -> Option<(&str, &str, &str)> {
    let (before, rest) = text.split_once(open)?;
    let (within, after) = rest.split_once(close)?;
    Some((before, within, after))
}

fn written_cases() -> Vec<Case> {
    let mut cases = Vec::new();
    for line in CASES
        .lines()
        .filter(|it| !it.is_empty() && !it.starts_with('#'))
    {
        let (setup, measured) = line.split_once(" => ").unwrap_or(("", line));
        let (before, choices, after) = around(measured, '(', ')').unwrap_or((measured, "", ""));
        cases.extend(choices.split('|').map(|choice| Case {
            setup: setup.to_owned(),
            measured: format!("{before}{choice}{after}"),
            size: 200,
            is_generated: false,
            setting: Setting::Plain,
        }));
    }
    cases
}

/// The written cases as plain commands. One with few keys may run directly on borrowed shards, at a fifth of the cost of a
/// transaction. So the smaller size has too many keys for that, and both sizes go the same way.
fn plain_cases() -> Vec<Case> {
    let mut cases = written_cases();
    for case in &mut cases {
        if commands(&case.measured, 50).iter().any(has_many_keys) {
            case.size = MOST_WORDS;
        }
    }
    cases
}

/// True if a command of the size 50 has at least that many keys.
fn has_many_keys(words: &OwnedArgs) -> bool {
    server::commands::register(&data_commands::rows());
    let args = words.as_args();
    let row = table().row(table().resolve(&args).unwrap());
    key_positions(row.keys, &args).len() >= 50
}

/// The written cases of one command with many keys, in MULTI and in a script.
fn nested_cases() -> Vec<Case> {
    server::commands::register(&data_commands::rows());
    let can_be_nested = |case: &Case| {
        let [words] = &commands(&case.measured, 50)[..] else {
            return false;
        };
        let args = words.as_args();
        let row = table().row(table().resolve(&args).unwrap());
        has_many_keys(words)
            && !row.flags.intersects(Flags::NOSCRIPT | Flags::BLOCKING)
            && !args.is(0, "migrate")
            // Lua unpacks at most 8,000 values.
            && args.len() < 200
    };
    let nested = |setting| {
        written_cases()
            .into_iter()
            .map(move |case| Case { setting, ..case })
    };
    nested(Setting::Multi)
        .chain(nested(Setting::Script))
        .filter(can_be_nested)
        .collect()
}

/// A pipeline of the command, on keys of its type.
fn pipeline_of(id: CommandId) -> Case {
    let (docs, mut keys) = (&table().row(id).docs, Vec::new());
    let command = sample_call(id, &mut keys);
    let create = match docs.group {
        "string" | "bitmap" | "generic" => "<SET @ 1;>",
        "list" => "<RPUSH @ 1;>",
        "set" => "<SADD @ 1;>",
        "hash" => "<HSET @ 1 1;>",
        "sorted-set" | "geo" => "<ZADD @ 1 1;>",
        "stream" => "<XADD @ 1 1 1;XGROUP CREATE @ 1 0;>",
        "array" => "<ARSET @ 1 1;>",
        "json" => "<JSON.SET @ $ [1];>",
        _ => "",
    };
    Case {
        setup: keys.iter().map(|key| create.replace('@', key)).collect(),
        measured: format!("<{command};>"),
        // Some commands about the server take milliseconds.
        size: if keys.is_empty() { 2 } else { 20 },
        is_generated: true,
        setting: Setting::Plain,
    }
}

fn pipelines() -> Vec<Case> {
    repeatable_commands().map(pipeline_of).collect()
}

fn commands(pattern: &str, size: usize) -> Vec<OwnedArgs> {
    let pattern = pattern.replace('%', &size.to_string());
    let (mut text, mut rest) = (String::new(), pattern.as_str());
    while let Some((before, repeated, after)) = around(rest, '<', '>') {
        text += before;
        text.extend((1..=size).map(|number| repeated.replace('#', &number.to_string())));
        rest = after;
    }
    text += rest;
    let bytes = |word| {
        TEXTS
            .iter()
            .find(|it| it.0 == word)
            .map_or(word, |it| it.1)
            .as_bytes()
    };
    text.split_terminator(';')
        .map(|line| line.split_ascii_whitespace().map(bytes).collect())
        .collect()
}

/// The commands in RESP, and a PING whose reply shows that all have run.
fn request(pattern: &str, size: usize) -> Vec<u8> {
    request_in(Setting::Plain, pattern, size)
}

fn request_in(setting: Setting, pattern: &str, size: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    for words in commands(pattern, size) {
        setting.encode(&words, &mut bytes);
    }
    [&bytes[..], b"PING done\r\n"].concat()
}

/// Leaves a replication backlog behind, so that the cost of a write includes its log entries.
fn record_writes(server: &mut HandDriven) {
    let (replica, observer) = (server.connect(), server.connect());
    server.send(replica, b"SYNC\r\n");
    server.settle();
    server.leave(replica);
    assert!(
        server
            .ask(observer, "INFO replication")
            .contains("repl_backlog_active:1")
    );
}

/// The quantity that is compared.
#[derive(Clone, Copy)]
enum Meter<'a> {
    /// All allocated bytes, including those that were freed again.
    Bytes,
    /// Instructions, with their counter.
    Instructions(&'a dyn Fn() -> u64),
}

impl Meter<'_> {
    fn read(self) -> u64 {
        match self {
            Meter::Bytes => runtime::allocator::thread_totals().0,
            Meter::Instructions(count) => count(),
        }
    }

    /// Highest cost of ten times the size. Buffers double, and sorting costs a little more.
    fn limit(self, small: u64) -> u64 {
        match self {
            Meter::Bytes => 20 * small + (256 << 10),
            Meter::Instructions(_) => 16 * small,
        }
    }
}

impl Case {
    fn check_replies(&self, server: &mut HandDriven, client: ClientId) -> Result<(), String> {
        let replies = String::from_utf8_lossy(&server.take_received(client)).into_owned();
        match replies.lines().find(|line| line.starts_with('-')) {
            Some(error) if !self.is_generated => Err(error.to_owned()),
            _ if replies.ends_with("done\r\n") || replies.ends_with("+QUEUED\r\n") => Ok(()),
            _ => Err("replies are missing".to_owned()),
        }
    }

    fn cost(&self, mut server: HandDriven, size: usize, meter: Meter<'_>) -> Result<u64, String> {
        let client = server.connect();
        if !self.is_generated {
            record_writes(&mut server);
            // Both sizes must have the same encoding.
            server.ask(client, "CONFIG SET hash-max-listpack-entries 128");
        }
        server.send(client, &request(&self.setup, size));
        server.settle();
        self.check_replies(&mut server, client)?;
        // Otherwise each turn would walk through all fetched values.
        let operator = server.connect();
        let reply = server.ask(operator, "CONFIG SET tier-always no maxmemory 100gb");
        assert_eq!(reply, "+OK\r\n");
        server.send(client, &request_in(self.setting, &self.measured, size));
        let before = meter.read();
        server.settle();
        // Blocked commands reach their timeout.
        server.pass(5);
        let cost = meter.read() - before;
        assert!(cost > 0, "the meter counts");
        self.check_replies(&mut server, client).map(|()| cost)
    }

    fn check(&self, server: impl Fn() -> HandDriven, meter: Meter<'_>) -> Result<(), String> {
        let small = self.cost(server(), self.size, meter)?;
        let large = self.cost(server(), 10 * self.size, meter)?;
        match large <= meter.limit(small) {
            true => Ok(()),
            false => Err(format!("grows from {small} to {large}")),
        }
    }
}

fn check_all(cases: &[Case], settings: &Settings, meter: Meter<'_>) {
    let wanted = std::env::var("GROWTH_CASES").unwrap_or_default();
    let is_wanted = |case: &&Case| wanted.split(',').any(|it| case.measured.contains(it));
    let mut faults = Vec::new();
    for case in cases.iter().filter(is_wanted) {
        for shards in [1, 16] {
            if let Err(why) = case.check(|| HandDriven::new(shards, settings.clone()), meter) {
                faults.push(format!(
                    "{} ({:?}) on {shards} shards: {why}",
                    case.measured, case.setting
                ));
            }
        }
    }
    assert!(faults.is_empty(), "\n{}", faults.join("\n"));
}

fn check_instructions(test: &str, cases: &[Case], settings: &Settings) {
    with_counter(test, |count| {
        check_all(cases, settings, Meter::Instructions(count))
    });
}

fn is_variadic(arguments: &[Argument]) -> bool {
    arguments.iter().any(|it| match it.kind {
        ArgumentKind::OneOf(inner) | ArgumentKind::Block(inner) => {
            it.multiple || is_variadic(inner)
        }
        _ => it.multiple,
    })
}

#[test]
fn every_variadic_command_has_a_case() {
    server::commands::register(&data_commands::rows());
    let variadic = table()
        .ids()
        .filter(|id| is_variadic(table().row(*id).docs.arguments));
    let mut lacking: BTreeSet<String> = variadic
        .map(|id| table().full_name(id).to_string())
        .collect();
    for case in written_cases() {
        for words in commands(&case.measured, 50)
            .iter()
            .map(OwnedArgs::as_args)
            .filter(|it| it.len() > 50)
        {
            lacking.remove(
                &table()
                    .full_name(table().resolve(&words).unwrap())
                    .to_string(),
            );
        }
    }
    assert_eq!(
        lacking,
        WITHOUT_CASE.iter().map(ToString::to_string).collect()
    );
}

#[test]
fn memory_follows_the_arguments() {
    check_all(&plain_cases(), &Settings::default(), Meter::Bytes);
}

#[test]
fn memory_follows_the_pipeline() {
    check_all(&pipelines(), &Settings::default(), Meter::Bytes);
}

#[test]
fn a_command_is_not_copied_for_each_shard() {
    let case = Case {
        setup: String::new(),
        measured: format!("MSETNX <k# {} >", "v".repeat(4000)),
        size: 200,
        is_generated: false,
        setting: Setting::Plain,
    };
    let [few, many] = [2, 32].map(|shards| {
        case.cost(
            HandDriven::new(shards, Settings::default()),
            case.size,
            Meter::Bytes,
        )
        .unwrap()
    });
    assert!(many < 2 * few, "{few} and {many} bytes");
}

#[test]
fn sort_refuses_keys_beyond_4_gib() {
    let mut server = HandDriven::new(2, Settings::default());
    let client = server.connect();
    let pattern = "p".repeat(1 << 20);
    server.send(
        client,
        &request(&format!("RPUSH k <1 >;SORT k BY {pattern}*"), 4097),
    );
    server.settle();
    assert!(server.take_text(client).contains("-ERR SORT can't handle"));
}

#[test]
fn a_stream_that_is_named_twice_among_many_delivers_once() {
    let lines =
        "<XADD k# 1 f entry;XGROUP CREATE k# g 0;>XREADGROUP GROUP g c STREAMS <k# > k1 <NEW > NEW";
    for shards in [1, 16] {
        let mut server = HandDriven::new(shards, Settings::default());
        let client = server.connect();
        server.send(client, &request(lines, 100));
        server.settle();
        assert_eq!(server.take_text(client).matches("entry").count(), 100);
    }
}

#[test]
#[ignore = "needs valgrind"]
fn work_follows_the_arguments() {
    check_instructions(
        "work_follows_the_arguments",
        &plain_cases(),
        &Settings::default(),
    );
}

#[test]
#[ignore = "needs valgrind"]
fn work_follows_the_pipeline() {
    check_instructions(
        "work_follows_the_pipeline",
        &pipelines(),
        &Settings::default(),
    );
}

#[test]
#[ignore = "needs valgrind"]
fn work_follows_the_cold_keys() {
    let mut cases = written_cases();
    cases.retain(|case| case.setup.contains("k#"));
    check_instructions(
        "work_follows_the_cold_keys",
        &cases,
        &with_cold_values(Settings::default()),
    );
}

#[test]
fn memory_follows_the_keys_in_transactions_and_scripts() {
    check_all(&nested_cases(), &Settings::default(), Meter::Bytes);
}

#[test]
#[ignore = "needs valgrind"]
fn work_follows_the_keys_in_transactions_and_scripts() {
    check_instructions(
        "work_follows_the_keys_in_transactions_and_scripts",
        &nested_cases(),
        &Settings::default(),
    );
}

/// A server with one client, which has sent some commands.
struct Prepared {
    server: HandDriven,
    client: ClientId,
}

impl Prepared {
    fn new(shards: u16, setup: &[u8]) -> Prepared {
        let mut server = HandDriven::new(shards, Settings::default());
        let client = server.connect();
        let mut prepared = Prepared { server, client };
        prepared.run(setup);
        prepared
    }

    fn run(&mut self, request: &[u8]) {
        self.server.send(self.client, request);
        self.server.settle();
        let replies = self.server.take_text(self.client);
        assert_eq!(replies.lines().find(|line| line.starts_with('-')), None);
    }

    /// The least cost of a few calls, as a single call may double a buffer or compile a script.
    fn cost(&mut self, request: &[u8], meter: Meter<'_>) -> u64 {
        let costs = (0..4).map(|_| {
            let before = meter.read();
            self.run(request);
            meter.read() - before
        });
        costs.min().unwrap()
    }
}

/// The commands that prepare a state, each with the jobs on it.
fn state_cases() -> impl Iterator<Item = (&'static str, &'static str)> {
    STATE_CASES
        .lines()
        .filter_map(|line| line.split_once(" => "))
}

fn libraries(count: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    for number in (0..count).rev() {
        let source = format!(
            "#!lua name=l{number}\nfor n = 1, 10 do redis.register_function('f{number}_' .. n, function() end) end"
        );
        let words: OwnedArgs = ["FUNCTION", "LOAD", &source]
            .into_iter()
            .map(str::as_bytes)
            .collect();
        encode(&words.as_args(), &mut bytes);
    }
    bytes
}

fn check_states(meter: Meter<'_>) {
    let mut faults = Vec::new();
    for shards in [1, 16] {
        let mut compare = |servers: &mut [Prepared; 2], setting, job| {
            let request = request_in(setting, job, 1);
            let [small, large] = servers
                .each_mut()
                .map(|server| server.cost(&request, meter));
            // A tree may have a further level, and fuller nodes.
            if large > 2 * small + 4096 {
                faults.push(format!(
                    "{job} ({setting:?}) on {shards} shards: from {small} to {large}"
                ));
            }
        };
        for (setup, jobs) in state_cases() {
            let mut servers =
                [1000, 10_000].map(|size| Prepared::new(shards, &request(setup, size)));
            for job in jobs.trim_matches(['(', ')']).split('|') {
                for setting in [Setting::Plain, Setting::Multi, Setting::Script] {
                    compare(&mut servers, setting, job);
                }
            }
        }
        let mut servers = [10, 100].map(|count| Prepared::new(shards, &libraries(count)));
        for setting in [Setting::Plain, Setting::Multi] {
            compare(&mut servers, setting, "FCALL f0_9 1 k");
        }
    }
    assert!(faults.is_empty(), "\n{}", faults.join("\n"));
}

#[test]
fn every_type_has_a_case_with_a_large_value() {
    let mut lacking: BTreeSet<_> = Type::ALL
        .iter()
        .map(|value_type| value_type.name())
        .collect();
    for (setup, _) in state_cases() {
        let Prepared { mut server, client } = Prepared::new(1, &request(setup, 2));
        let reply = server.ask(client, "TYPE k");
        lacking.retain(|name| *name != reply[1..].trim_end());
    }
    assert_eq!(lacking, BTreeSet::new());
}

#[test]
fn memory_follows_the_job_and_not_the_state() {
    check_states(Meter::Bytes);
}

#[test]
#[ignore = "needs valgrind"]
fn work_follows_the_job_and_not_the_state() {
    with_counter("work_follows_the_job_and_not_the_state", |count| {
        check_states(Meter::Instructions(count))
    });
}

#[test]
fn the_payload_of_a_nearly_empty_sketch_is_small_and_restores_it() {
    for setup in [
        "CF.RESERVE k 4000000;CF.INSERT k ITEMS <m# >",
        "CMS.INITBYDIM k 500001 2;CMS.INCRBY k <m# # >",
        "TOPK.RESERVE k 3 250001 2 0.9;TOPK.ADD k <m# >",
    ] {
        let Prepared { mut server, client } = Prepared::new(1, &request(setup, 5));
        let script = "local payload = redis.call('dump', 'k') redis.call('restore', 'copy', 0, payload) \
                      return #payload < 200000 and payload == redis.call('dump', 'copy')";
        assert_eq!(
            server.ask(client, &format!("EVAL \"{script}\" 0")),
            ":1\r\n",
            "{setup}"
        );
        for read in ["CF.EXISTS @ m4", "CMS.QUERY @ m4", "TOPK.COUNT @ m4"] {
            let [original, copy] =
                ["k", "copy"].map(|key| server.ask(client, &read.replace('@', key)));
            assert_eq!(original, copy);
        }
    }
}

#[test]
fn a_script_that_adds_to_a_large_bloom_filter_copies_no_pages_for_undo() {
    const ITEMS: u64 = 1000;
    let mut server = HandDriven::new(2, Settings::default());
    let client = server.connect();
    server.ask(client, "BF.RESERVE k 0.01 3000000");
    let mut run = |command: &str, prefix: &str| {
        let before = Meter::Bytes.read();
        let script = format!(
            "local sum = 0 for n = 1, {ITEMS} do sum = sum + redis.call('{command}', 'k', '{prefix}' .. n) end return sum"
        );
        assert_eq!(
            server.ask(client, &format!("EVAL \"{script}\" 1 k")),
            format!(":{ITEMS}\r\n")
        );
        Meter::Bytes.read() - before
    };
    assert!(
        run("bf.add", "first") > 4_000_000,
        "all pages are allocated"
    );
    let bytes = run("bf.add", "second").saturating_sub(run("bf.exists", "second"));
    assert!((100..1000).contains(&(bytes / ITEMS)), "{bytes}");
}

#[test]
fn a_slot_move_holds_the_value_of_a_module_once() {
    struct MemoryAtCommand(i64);

    impl Commands for MemoryAtCommand {
        fn wants(&self, _: &[u8]) -> bool {
            true
        }

        fn put(&mut self, _: &[&[u8]]) {
            self.0 = thread_allocated();
        }
    }

    const BYTES: i64 = 1_000_000;
    let chunk = |part, bytes| Chunk {
        bytes,
        postponed: Default::default(),
        keys: 0,
        source: Source::default(),
        unwritten: None,
        part,
    };
    let chunks = [
        chunk(Part::First, vec![ValueType::Module.code(), 1, b'k']),
        chunk(Part::Last, vec![1; BYTES as usize]),
    ];
    let before = thread_allocated();
    let mut memory = MemoryAtCommand(before);
    let mut maker = CommandMaker::default();
    for chunk in &chunks {
        maker.take(chunk, &mut memory).unwrap();
    }
    assert_eq!((memory.0 - before) / BYTES, 1);
}
