//! SCAN: iterates over the keys of a database, one batch per call, in the order of (partition, slot, hash).
//!
//! A cursor is a position in that order. It begins with a slot, which determines the shard that continues. A call never
//! leaves its shard: at a partition of another one it returns that partition's first slot, where [`engine::order`] may continue for
//! the same call.

use engine::command::args::Args;
use engine::command::common_arguments::COUNT;
use engine::command::cursor;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Needs, Route};
use engine::command::scan_options::{CURSOR, MATCH, ScanOptions, cursor, write_step};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run, Walk};
use engine::key::partition::Partition;
use engine::key::slot::Slot;
use engine::keyspace::entry::Entry;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;

const WALK: Walk = Walk {
    step: scan,
    cursor: 1,
    // The step itself reports bad options.
    wanted: |args| ScanOptions::parse(args, 2, true).unwrap_or_default().count,
};

pub(super) const SCAN: Command = Command {
    head: Head::read("scan", Needs::KeyNames, Route::Scan),
    arity: Arity::AtLeast(2),
    flags: Flags::READONLY,
    acl: Acl::KEYSPACE,
    keys: &[],
    tips: &[
        "nondeterministic_output",
        "request_policy:special",
        "response_policy:special",
    ],
    docs: Docs::new(
        "generic",
        "2.8.0",
        "O(1) for each call, O(N) for a complete iteration over N keys",
        "Iterates over the keys of the database, one batch per call",
    )
    .arguments(&[
        CURSOR,
        MATCH,
        COUNT,
        Argument::new("type", ArgumentKind::String)
            .token("TYPE")
            .optional()
            .since("6.0.0"),
    ])
    .history(&[("6.0.0", "Takes the option `TYPE`.")]),
    run: Run::Walk(&WALK),
    subcommands: &[],
};

fn scan(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let from = cursor(args.at(1))?;
    let options = ScanOptions::parse(args, 2, true)?;
    let mut found = Found::default();
    write_step(reply, |reply| {
        let add = &mut |entry: Entry<'_>| found.add(context, &options, entry, reply);
        let next = cursor::slot(from).map_or(0, |slot| {
            walk(
                context,
                slot,
                cursor::position(from),
                options.count as usize,
                add,
            )
        });
        (cursor::of_position(next), found.written)
    });
    for key in &found.expired {
        context.exists(key);
    }
    Ok(())
}

/// Keys that a call has visited.
#[derive(Default)]
struct Found {
    /// Number of keys in the reply.
    written: usize,
    expired: Vec<Box<[u8]>>,
}

impl Found {
    fn add(
        &mut self,
        context: &ShardContext<'_>,
        options: &ScanOptions<'_>,
        entry: Entry<'_>,
        reply: &mut ReplyWriter<'_>,
    ) {
        if context.hidden().hides(entry.key()) {
            return;
        }
        if entry.expiry().is_some_and(|at| at <= context.now()) {
            self.expired.push(entry.key().into());
        } else if options.matches(entry.key())
            && (options.type_name.is_none() || options.matches_type(entry.value_type().name()))
        {
            reply.bulk(entry.key());
            self.written += 1;
        }
    }
}

/// Visits keys from the position `from`, which is in `slot`, until `COUNT` or a partition of another
/// shard is reached. Returns the next position.
fn walk(
    context: &ShardContext<'_>,
    slot: Slot,
    mut from: u64,
    mut wanted: usize,
    visit: &mut impl FnMut(Entry<'_>),
) -> u64 {
    let (database, own) = (context.database(), context.owned_slots());
    let partitioning = own.placement().partitioning();

    for partition in (partitioning.of_slot(slot).0..partitioning.count()).map(Partition) {
        let start = std::mem::take(&mut from);
        for run in partitioning.runs(partition, (start >> 48) as u16) {
            let mut next = start.max(u64::from(run.start) << 48);
            if own.placement().holder(partition) != own.me() {
                return next;
            }
            if database.partition_len(partition) == 0 {
                break;
            }
            loop {
                if wanted == 0 {
                    return next;
                }
                next = database.scan_many(next, run.end, wanted, &mut |entry| {
                    wanted = wanted.saturating_sub(1);
                    visit(entry);
                });
                if next == 0 || next >> 48 == u64::from(run.end) {
                    break;
                }
            }
        }
    }
    0
}

#[cfg(test)]
mod tests {
    use crate::driver::{LATER, NOW, run, run_words, shard};
    use engine::command::args::OwnedArgs;
    use engine::key::placement::Placement;
    use engine::order::stamp::ShardId;
    use engine::resp::elements::{array_elements, bulk};
    use engine::resp::reply::Protocol;
    use engine::shard::Shard;
    use engine::shard::owned_slots::OwnedSlots;
    use engine::time::UnixMillis;

    fn step(shard: &mut Shard, now: UnixMillis, command: &str) -> (u64, Vec<String>) {
        let words: OwnedArgs = command.split_whitespace().map(str::as_bytes).collect();
        let reply = run_words(shard, now, Protocol::Resp2, &words);
        let [cursor, keys] = array_elements(&reply).try_into().expect("a pair");
        let text = |bytes: &[u8]| String::from_utf8(bulk(bytes).unwrap().to_vec()).unwrap();
        (
            text(cursor).parse().unwrap(),
            array_elements(keys).into_iter().map(text).collect(),
        )
    }

    fn walk(shard: &mut Shard, now: UnixMillis, options: &str) -> Vec<String> {
        let (mut cursor, mut all) = (0, Vec::new());
        loop {
            let (next, keys) = step(shard, now, &format!("SCAN {cursor} {options}"));
            all.extend(keys);
            cursor = next;
            if cursor == 0 {
                all.sort();
                all.dedup();
                return all;
            }
        }
    }

    #[test]
    fn scan_returns_every_key() {
        let mut shard = shard();
        assert_eq!(run(&mut shard, "SCAN 0"), "*2 $1 0 *0");
        (0..1000).for_each(|n| drop(run(&mut shard, &format!("SET key:{n} {n}"))));
        for count in [1, 10, 10_000] {
            assert_eq!(walk(&mut shard, NOW, &format!("COUNT {count}")).len(), 1000);
        }
        assert_eq!(walk(&mut shard, NOW, "MATCH key:1??").len(), 100);
        assert_eq!(walk(&mut shard, NOW, "MATCH * TYPE STRING").len(), 1000);
        assert_eq!(walk(&mut shard, NOW, "TYPE list").len(), 0);
        assert_eq!(walk(&mut shard, NOW, "TYPE nope").len(), 0);
        let (_, keys) = step(&mut shard, NOW, "SCAN 0 COUNT 100");
        assert!((100..200).contains(&keys.len()), "{}", keys.len());
    }

    #[test]
    fn expired_keys_are_deleted_and_not_returned() {
        let mut shard = shard();
        (0..100).for_each(|n| drop(run(&mut shard, &format!("SET gone:{n} 1 PX 1"))));
        run(&mut shard, "SET stays 1");
        assert_eq!(walk(&mut shard, LATER, ""), ["stays"]);
        assert_eq!(run(&mut shard, "DBSIZE"), ":1");
    }

    #[test]
    fn a_scan_stops_at_the_end_of_its_run_of_slots() {
        let mut shard = shard();
        shard.set_owned_slots(OwnedSlots::new(ShardId(1), Placement::even(4)));
        assert_eq!(
            step(&mut shard, NOW, &format!("SCAN {}", 5000_u64 << 32)),
            (8192 << 32, vec![])
        );
        shard.set_owned_slots(OwnedSlots::new(ShardId(3), Placement::even(4)));
        assert_eq!(
            step(&mut shard, NOW, &format!("SCAN {}", 16383_u64 << 32)),
            (0, vec![])
        );
    }

    #[test]
    fn cursors_have_at_most_14_digits_and_repeat_nothing() {
        let mut shard = shard();
        for n in 0..3000 {
            for command in [
                "SET {a}# 1",
                "SET # 1",
                "SADD s m#",
                "HSET h m# m#",
                "ZADD z # m#",
            ] {
                run(&mut shard, &command.replace('#', &n.to_string()));
            }
        }
        for (scan, words) in [
            ("SCAN", 6003),
            ("SSCAN s", 3000),
            ("HSCAN h", 6000),
            ("ZSCAN z", 6000),
        ] {
            let (mut cursor, mut found) = (None, 0);
            while cursor != Some(0) {
                let (next, more) =
                    step(&mut shard, NOW, &format!("{scan} {}", cursor.unwrap_or(0)));
                assert!(next.to_string().len() <= 14, "{scan}: {next}");
                (cursor, found) = (Some(next), found + more.len());
            }
            assert_eq!(found, words, "{scan}");
        }
    }

    #[test]
    fn any_cursor_is_safe() {
        let mut shard = shard();
        run(&mut shard, "SET a 1");
        for cursor in ["-1", "18446744073709551615", &(16384_u64 << 32).to_string()] {
            assert_eq!(
                step(&mut shard, NOW, &format!("SCAN {cursor}")),
                (0, vec![])
            );
        }
        assert_eq!(run(&mut shard, "SCAN x COUNT 0"), "-ERR invalid cursor");
        assert_eq!(run(&mut shard, "SCAN 0 COUNT 0"), "-ERR syntax error");
        assert_eq!(run(&mut shard, "SCAN 0 COUNT"), "-ERR syntax error");
        assert_eq!(
            run(&mut shard, "SCAN 0 COUNT x"),
            "-ERR value is not an integer or out of range"
        );
    }
}
