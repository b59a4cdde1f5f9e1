//! OBJECT: returns the encoding, reference count and last use of a value.

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Needs, Route};
use engine::command::help::{help, help_row};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::row::container;
use engine::command::spec::{Argument, Arity, Command, Docs, Handler, Run};
use engine::keyspace::entry::Entry;
use engine::resp::reply::ReplyWriter;
use engine::shard::access;
use engine::shard::context::ShardContext;
use engine::value::ValueRef;
use engine::value::string::StringRef;

const NO_FREQUENCY: CommandError = CommandError::new(
    "ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note that when switching between \
     policies at runtime LRU and LFU data will take some time to adjust.",
);
const NO_IDLE_TIME: CommandError = CommandError::new(
    "ERR An LFU maxmemory policy is selected, idle time not tracked. Please note that when switching between policies at \
     runtime LRU and LFU data will take some time to adjust.",
);
/// Reference count that Redis reports for its shared integers.
const SHARED: i64 = i32::MAX as i64;
const KEYS: &[KeySpec] = &[KeySpec::at(2, KeyFlags::RO)];
const ARGUMENTS: &[Argument] = &[Argument::key()];
const SHARED_INTEGERS: std::ops::Range<i64> = 0..10_000;

pub(super) const OBJECT: Command = container(
    Head::server("object", Route::Local),
    Docs::new(
        "generic",
        "2.2.3",
        "Depends on the subcommand",
        "Inspects how values are stored",
    ),
    &[&HELP, &FREQ, &ENCODING, &IDLETIME, &REFCOUNT],
);

const HELP: Command = help_row("generic", "6.2.0", Acl::KEYSPACE, |_, _, reply| {
    help("OBJECT", LINES, reply);
    Ok(())
});

const LINES: &[&str] = &[
    "ENCODING <key>",
    "    Names the form in which the value is stored.",
    "FREQ <key>",
    "    Tells how often the key is used, on a logarithmic scale.",
    "IDLETIME <key>",
    "    Tells for how many seconds the key has not been used, about.",
    "REFCOUNT <key>",
    "    Tells how many keys share the value.",
];

const ENCODING: Command = row(
    Head::read("encoding", Needs::Outline, Route::ByKey),
    "2.2.3",
    "Returns the internal encoding of a value",
    |context, args, reply| {
        with_entry(context, args, reply, |entry, reply| {
            reply.bulk(entry.outline().encoding.name().as_bytes())
        });
        Ok(())
    },
);

const FREQ: Command = row(
    Head::read("freq", Needs::Outline, Route::ByKey),
    "4.0.0",
    "Returns the logarithmic access frequency of a key",
    |context, args, reply| {
        let (limits, now) = (*context.limits(), context.now());
        // As Redis does, a missing key is answered before the memory policy is checked.
        let tracked = limits.access.counts_uses() || context.peek_outline(args.at(2)).is_none();
        with_entry(context, args, reply, |entry, reply| {
            reply.integer(access::frequency(entry.access(), &limits, now).into());
        });
        if tracked { Ok(()) } else { Err(NO_FREQUENCY) }
    },
);

const IDLETIME: Command = row(
    Head::read("idletime", Needs::Outline, Route::ByKey),
    "2.2.3",
    "Returns the time since the last use of a key, in seconds",
    |context, args, reply| {
        let (limits, now) = (*context.limits(), context.now());
        let tracked = !limits.access.counts_uses() || context.peek_outline(args.at(2)).is_none();
        with_entry(context, args, reply, |entry, reply| {
            reply.integer((access::idle_millis(entry.access(), now) / 1000) as i64);
        });
        if tracked { Ok(()) } else { Err(NO_IDLE_TIME) }
    },
);

const REFCOUNT: Command = row(
    Head::read("refcount", Needs::Value, Route::ByKey),
    "2.2.3",
    "Returns the number of references to a value",
    |context, args, reply| {
        let shared_integers = context.limits().shared_integers;
        with_entry(context, args, reply, |entry, reply| {
            reply.integer(
                entry
                    .hot_value()
                    .map_or(1, |value| refcount(value, shared_integers)),
            )
        });
        Ok(())
    },
);

const fn row(head: Head, since: &'static str, summary: &'static str, handler: Handler) -> Command {
    Command {
        head,
        arity: Arity::Exactly(3),
        flags: Flags::READONLY,
        acl: Acl::KEYSPACE,
        keys: KEYS,
        tips: &["nondeterministic_output"],
        docs: Docs::new("generic", since, "O(1)", summary).arguments(ARGUMENTS),
        run: Run::OneShard(handler),
        subcommands: &[],
    }
}

fn with_entry(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
    answer: impl FnOnce(Entry<'_>, &mut ReplyWriter<'_>),
) {
    match context.look_quietly(args.at(2)) {
        Some(entry) => answer(entry, reply),
        None => reply.null(),
    }
}

/// Reference count to report. Values are never shared here, but clients get the number that Redis reports for the small
/// integers it shares (which it does unless the memory policy needs the access time of each key).
pub(crate) fn refcount(value: ValueRef<'_>, shared_integers: bool) -> i64 {
    match value {
        ValueRef::String(StringRef::Int(n)) if shared_integers && SHARED_INTEGERS.contains(&n) => {
            SHARED
        }
        _ => 1,
    }
}

#[cfg(test)]
mod tests {
    use crate::driver::{NOW, run, run_at, shard};
    use engine::effect::event::EventClass;
    use engine::effect::notice::EventMask;
    use engine::limits::AccessPolicy;
    use engine::resp::reply::Protocol;
    use engine::time::UnixMillis;

    #[test]
    fn object_encoding() {
        let mut shard = shard();
        run(&mut shard, "MSET n 12 short abc");
        run(&mut shard, &format!("SET long {}", "x".repeat(45)));
        for (key, encoding) in [("n", "int"), ("short", "embstr"), ("long", "raw")] {
            let expected = format!("${} {encoding}", encoding.len());
            assert_eq!(run(&mut shard, &format!("OBJECT ENCODING {key}")), expected);
        }
        for word in ["ENCODING", "FREQ", "IDLETIME", "REFCOUNT"] {
            assert_eq!(run(&mut shard, &format!("OBJECT {word} missing")), "$-1");
        }
    }

    #[test]
    fn small_integers_report_a_shared_reference_count() {
        let mut shard = shard();
        run(&mut shard, "MSET a 0 b 9999 c 10000 d -1 e text");
        for (key, count) in [
            ("a", 2147483647),
            ("b", 2147483647),
            ("c", 1),
            ("d", 1),
            ("e", 1),
        ] {
            assert_eq!(
                run(&mut shard, &format!("OBJECT REFCOUNT {key}")),
                format!(":{count}"),
                "{key}"
            );
        }
        shard.limits.shared_integers = false;
        assert_eq!(run(&mut shard, "OBJECT REFCOUNT a"), ":1");
    }

    #[test]
    fn idle_time_and_frequency_depend_on_the_memory_policy() {
        let mut shard = shard();
        let later = UnixMillis(NOW.0 + 100_000);
        run(&mut shard, "SET a 1");
        assert_eq!(
            run_at(&mut shard, later, Protocol::Resp2, "OBJECT IDLETIME a"),
            ":100"
        );
        assert_eq!(
            run_at(&mut shard, later, Protocol::Resp2, "OBJECT IDLETIME a"),
            ":100",
            "OBJECT does not count as a use"
        );
        run_at(&mut shard, later, Protocol::Resp2, "TYPE a");
        run_at(&mut shard, later, Protocol::Resp2, "TTL a");
        run_at(&mut shard, later, Protocol::Resp2, "EXISTS a");
        assert_eq!(
            run_at(&mut shard, later, Protocol::Resp2, "OBJECT IDLETIME a"),
            ":100"
        );
        run_at(&mut shard, later, Protocol::Resp2, "TOUCH a");
        assert_eq!(
            run_at(&mut shard, later, Protocol::Resp2, "OBJECT IDLETIME a"),
            ":0"
        );
        let error = run(&mut shard, "OBJECT FREQ a");
        assert!(
            error.starts_with("-ERR An LFU maxmemory policy is not selected, access frequency"),
            "{error}"
        );
        shard.limits.access = AccessPolicy::Frequency;
        run(&mut shard, "SET b 1");
        assert_eq!(run(&mut shard, "OBJECT FREQ b"), ":5");
        let error = run(&mut shard, "OBJECT IDLETIME b");
        assert!(
            error.starts_with("-ERR An LFU maxmemory policy is selected, idle time not tracked."),
            "{error}"
        );
        assert_eq!(run(&mut shard, "OBJECT IDLETIME missing"), "$-1");
    }

    #[test]
    fn subcommands_and_their_arguments_are_checked() {
        let mut shard = shard();
        assert_eq!(
            run(&mut shard, "OBJECT NOPE a"),
            "-ERR unknown subcommand 'NOPE'. Try OBJECT HELP."
        );
        assert_eq!(
            run(&mut shard, "OBJECT"),
            "-ERR wrong number of arguments for 'object' command"
        );
        assert_eq!(
            run(&mut shard, "OBJECT ENCODING"),
            "-ERR wrong number of arguments for 'object|encoding' command"
        );
        let help = run(&mut shard, "OBJECT HELP");
        assert!(help.starts_with("*11 +OBJECT <subcommand>"), "{help}");
    }

    #[test]
    fn missing_keys_count_as_misses_without_an_event() {
        let mut shard = shard();
        shard.limits.notify = EventMask::default().with(EventClass::KeyMiss);
        run(&mut shard, "OBJECT ENCODING missing");
        run(&mut shard, "SMOVE missing missing a");
        run(&mut shard, "ZMPOP 1 missing MIN");
        assert_eq!((shard.stats.misses, shard.has_notices()), (1, false));
        run(&mut shard, "TYPE missing");
        assert!(shard.has_notices());
    }
}
