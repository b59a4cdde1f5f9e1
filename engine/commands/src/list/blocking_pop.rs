//! BLPOP, BRPOP and BLMPOP: pop elements from the first non-empty list, or wait until one of the keys gets elements.

use super::direction::{ENDS, popping};
use super::pieces;
use super::pop::finish_pop;
use super::pop_many::{self, PopMany};
use engine::command::args::Args;
use engine::command::common_arguments::COUNT;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::payload::Payload;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run, Steps};
use engine::command::timeout::seconds;
use engine::command::traits::Traits;
use engine::command::waits::{BlockingKind, Waits, same_words};
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::time::UnixMillis;
use engine::value::collection::Variant;
use engine::value::list::{End, List};
use engine::value::{Type, ValueRef};

const KEYS: &[KeySpec] = &[KeySpec::range(1, -2, 1, KeyFlags::RW_ACCESS_DELETE)];
const ARGUMENTS: &[Argument] = &[
    Argument::key().multiple(),
    Argument::new("timeout", ArgumentKind::Double),
];

const fn row(head: Head, summary: &'static str, waits: &'static Waits) -> Command {
    Command {
        head: head.with(Traits::TAKES_FIRST_KEY),
        arity: Arity::AtLeast(3),
        flags: Flags::WRITE.union(Flags::BLOCKING),
        keys: KEYS,
        docs: Docs::new("list", "2.0.0", "O(N) for N keys", summary)
            .arguments(ARGUMENTS)
            .history(&[("6.0.0", "The timeout can be a fraction of a second.")]),
        run: Run::Blocking(waits),
        ..super::remove::LREM
    }
}

const FIRST: Waits = Waits {
    steps: Steps {
        gather: |context, args, key| gather(context, args, key, End::Front),
        decide,
        apply: |context, args, key, payload| apply(context, args, key, payload, End::Front),
    },
    kind: BlockingKind::Pop,
    awaited_type: Type::List,
    timeout: |args| seconds(args.at(args.len() - 1)),
    ready,
    timer: |_| None,
    group: |_| None,
    nothing: |reply| reply.null_array(),
    words: same_words,
};

pub(super) const BLPOP: Command = row(
    Head::write("blpop", Needs::List(pieces::first), Route::ByKey)
        .effect(WriteEffect::in_place(None)),
    "Removes and returns the first element of the first non-empty list, or waits for one",
    &FIRST,
);

pub(super) const BRPOP: Command = row(
    Head::write("brpop", Needs::List(pieces::last), Route::ByKey)
        .effect(WriteEffect::in_place(None)),
    "Removes and returns the last element of the first non-empty list, or waits for one",
    &Waits {
        steps: Steps {
            gather: |context, args, key| gather(context, args, key, End::Back),
            apply: |context, args, key, payload| apply(context, args, key, payload, End::Back),
            ..FIRST.steps
        },
        ..FIRST
    },
);

pub(super) const BLMPOP: Command = Command {
    head: Head::write("blmpop", Needs::List(pieces::pop_many::<2>), Route::ByKey)
        .effect(WriteEffect::in_place(None))
        .with(Traits::TAKES_FIRST_KEY),
    arity: Arity::AtLeast(5),
    flags: Flags::WRITE
        .union(Flags::BLOCKING)
        .union(Flags::MOVABLE_KEYS),
    keys: &[KeySpec::counted(2, KeyFlags::RW_ACCESS_DELETE)],
    docs: Docs::new(
        "list",
        "7.0.0",
        "O(N+M) for N keys and M elements returned",
        "Removes and returns elements of the first non-empty list, or waits for some",
    )
    .arguments(&[
        Argument::new("timeout", ArgumentKind::Double),
        Argument::new("numkeys", ArgumentKind::Integer),
        Argument::key().multiple(),
        Argument::new("where", ENDS),
        COUNT,
    ]),
    run: Run::Blocking(&Waits {
        steps: Steps {
            gather: |context, args, key| {
                pop_many::gather(context, args, key, PopMany::parse(args, 2))
            },
            decide: |args, payloads, reply| {
                pop_many::decide(args, payloads, reply, PopMany::parse(args, 2)).map(drop)
            },
            apply: |context, args, key, payload| {
                pop_many::apply(context, args, key, payload, PopMany::parse(args, 2))
            },
        },
        timeout: |args| PopMany::parse(args, 2).and_then(|_| seconds(args.at(1))),
        ..FIRST
    }),
    ..super::remove::LREM
};

/// True if the key holds a list, so that a client blocked on it can be served.
pub(super) fn ready(_: &Args<'_>, _: usize, value: Option<ValueRef<'_>>, _: UnixMillis) -> bool {
    matches!(value, Some(ValueRef::List(_)))
}

fn gather(context: &mut ShardContext<'_>, args: &Args<'_>, key: usize, end: End) -> Payload {
    match context.peek(args.at(key)).map(|entry| entry.value()) {
        None => Payload::Nothing,
        Some(value) => match List::of(value) {
            None => Payload::WrongType,
            Some(list) => list
                .peek(end, |element| Payload::Bytes(element.to_vec()))
                .unwrap_or(Payload::Nothing),
        },
    }
}

fn decide(
    args: &Args<'_>,
    payloads: &mut [Payload],
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let gathered: Vec<Payload> = payloads.iter_mut().map(Payload::take).collect();
    for (number, payload) in gathered.into_iter().enumerate() {
        match payload {
            Payload::WrongType => return Err(CommandError::WRONG_TYPE),
            Payload::Bytes(element) => {
                reply.array(2);
                reply.bulk(args.at(1 + number));
                reply.bulk(&element);
                payloads[number] = Payload::Present;
                return Ok(());
            }
            _ => {}
        }
    }
    Ok(())
}

/// Removes the element from the chosen list, and logs a plain LPOP or RPOP.
fn apply(context: &mut ShardContext<'_>, args: &Args<'_>, key: usize, payload: Payload, end: End) {
    if !matches!(payload, Payload::Present) {
        return;
    }
    if let Ok(Some(mut list)) = context.edit::<List>(args.at(key)) {
        list.log().instead(&[popping(end), args.at(key)]);
        finish_pop(list, end, 1);
    }
}

#[cfg(test)]
mod tests {
    use crate::driver::{run, shard};

    #[test]
    fn elements_come_from_the_first_non_empty_list() {
        let mut shard = shard();
        run(&mut shard, "RPUSH b 1 2 3");
        run(&mut shard, "RPUSH c 4");
        assert_eq!(run(&mut shard, "BLPOP a b c 0"), "*2 $1 b $1 1");
        assert_eq!(run(&mut shard, "BRPOP a b c 0"), "*2 $1 b $1 3");
        assert_eq!(run(&mut shard, "BLPOP b b 0"), "*2 $1 b $1 2");
        assert_eq!(run(&mut shard, "BLPOP b c 0"), "*2 $1 c $1 4");
        assert_eq!(run(&mut shard, "EXISTS b c"), ":0");
        assert_eq!(run(&mut shard, "BLPOP b c 0"), "*-1", "as in MULTI");
    }

    #[test]
    fn blmpop_takes_several_elements() {
        let mut shard = shard();
        run(&mut shard, "RPUSH b 1 2 3");
        assert_eq!(
            run(&mut shard, "BLMPOP 0 2 a b RIGHT COUNT 2"),
            "*2 $1 b *2 $1 3 $1 2"
        );
        assert_eq!(run(&mut shard, "BLMPOP 1 1 a LEFT"), "*-1");
        assert_eq!(
            run(&mut shard, "BLMPOP x 1 a LEFT"),
            "-ERR timeout is not a float or out of range"
        );
        assert_eq!(
            run(&mut shard, "BLMPOP x 0 a LEFT"),
            "-ERR numkeys should be greater than 0"
        );
        assert_eq!(run(&mut shard, "BLMPOP 1 1 a MIDDLE"), "-ERR syntax error");
    }

    #[test]
    fn errors_are_reported_instead_of_blocking() {
        let mut shard = shard();
        run(&mut shard, "SET s 1");
        let wrong = "-WRONGTYPE Operation against a key holding the wrong kind of value";
        assert_eq!(run(&mut shard, "BLPOP a s 0"), wrong);
        assert_eq!(run(&mut shard, "BLPOP s -1"), "-ERR timeout is negative");
        assert_eq!(
            run(&mut shard, "BRPOP s no"),
            "-ERR timeout is not a float or out of range"
        );
    }
}
