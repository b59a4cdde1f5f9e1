//! FOLLOW, a command whose next key depends on the value of the previous one.

use engine::command::args::{Args, OwnedArgs};
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Needs, Removes, Route, Undo, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::payload::Payload;
use engine::command::spec::{Arity, Command, Docs, Following, Reach, Run, Steps};
use engine::effect::event::Event;
use engine::shard::context::Ttl;
use engine::value::{NewValue, ValueRef};

/// Number of keys that are followed.
pub(super) const HOPS: usize = 2;

/// `FOLLOW key name ..`: returns the value of the key, and of the keys that it leads to: each value selects one of the names.
/// The last value is then stored in the first key.
pub(super) static FOLLOW: Command = Command {
    head: Head::write("follow", Needs::Value, Route::ByKey).effect(WriteEffect {
        undo: Undo::Copy,
        removes: Removes::Anything,
        check: None,
    }),
    arity: Arity::AtLeast(3),
    flags: Flags::WRITE,
    acl: Acl::empty(),
    keys: &[KeySpec::at(1, KeyFlags::RW)],
    tips: &[],
    docs: Docs::new("generic", "7.2.0", "O(1)", "Follows what keys hold"),
    run: Run::Follow(&Following {
        steps: Steps {
            gather: |context, args, key| match context.peek(args.at(key)).map(|entry| entry.value())
            {
                Some(ValueRef::String(string)) => Payload::Bytes(string.to_vec()),
                _ => Payload::Nothing,
            },
            decide: |_, payloads, reply| {
                reply.array(HOPS + 1);
                for round in 0..=HOPS {
                    match value(payloads, round) {
                        Some(value) => reply.bulk(value),
                        None => reply.null(),
                    }
                }
                payloads[0] = value(payloads, HOPS)
                    .map_or(Payload::Nothing, |last| Payload::Bytes(last.to_vec()));
                Ok(())
            },
            apply: |context, args, key, payload| {
                if let Payload::Bytes(value) = payload {
                    let value = NewValue::from_bytes(&value);
                    context.put(args.at(key), value, Ttl::Clear, Event::SET);
                }
            },
        },
        reach: |_| Reach::Anywhere,
        next: |args, payloads| {
            let mut words = OwnedArgs::new();
            let found = payloads.len() - 1;
            if found < HOPS
                && let Some(value) = value(payloads, found)
            {
                words.push(named(args, value));
                words.push(b"");
            }
            words
        },
    }),
    subcommands: &[],
};

/// Index of the name that a value selects among `names` names.
pub(super) fn number(value: i64, names: usize) -> usize {
    (value / 1000) as usize % names
}

fn named<'a>(args: &Args<'a>, value: &[u8]) -> &'a [u8] {
    let value = std::str::from_utf8(value)
        .ok()
        .and_then(|text| text.parse().ok());
    args.at(2 + number(value.unwrap_or(0), args.len() - 2))
}

/// Value found in a round. That of the first key comes from `gather`.
fn value(payloads: &[Payload], round: usize) -> Option<&[u8]> {
    match payloads.get(round)? {
        Payload::Bytes(value) => Some(value),
        Payload::Found(found) => found.get(0),
        _ => None,
    }
}
