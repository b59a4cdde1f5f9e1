//! BITOP: bitwise operations on several strings. Shorter strings are padded with zeros.

use crate::lending::gather_string;
use crate::stored_result::log_result;
use data::vector::Vectors;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::payload::Payload;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run, Steps};
use engine::command::traits::{Release, Requires};
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::shard::parcel::Parcel;
use engine::value::Value;
use engine::value::string::StringValue;

pub(super) const BITOP: Command = Command {
    head: Head::write("bitop", Needs::Value, Route::ByKey)
        .effect(WriteEffect::by_copy(Some(|args, _| {
            Operation::parse(args).map(drop)
        })))
        .requires(Requires::ForOptions(release_of_options)),
    arity: Arity::AtLeast(4),
    keys: &[
        KeySpec::at(2, KeyFlags::OW_UPDATE),
        KeySpec::range(3, -1, 1, KeyFlags::RO_ACCESS),
    ],
    docs: Docs::new(
        "bitmap",
        "2.6.0",
        "O(N)",
        "Combines strings with a bitwise operation and stores the result",
    )
    .arguments(&[
        Argument::new(
            "operation",
            ArgumentKind::OneOf(&[
                Argument::word("and", "AND"),
                Argument::word("or", "OR"),
                Argument::word("xor", "XOR"),
                Argument::word("not", "NOT"),
                Argument::word("diff", "DIFF").since("8.2.0"),
                Argument::word("diff1", "DIFF1").since("8.2.0"),
                Argument::word("andor", "ANDOR").since("8.2.0"),
                Argument::word("one", "ONE").since("8.2.0"),
            ]),
        ),
        Argument::new("destkey", ArgumentKind::Key(0)),
        Argument::new("key", ArgumentKind::Key(1)).multiple(),
    ]),
    run: Run::ReadThenWrite(&Steps {
        gather,
        decide,
        apply,
    }),
    ..super::bit::SETBIT
};

#[derive(Clone, Copy)]
enum Operation {
    And,
    Or,
    Xor,
    Not,
    /// Bits of the first source that no other has.
    Diff,
    /// Bits of the other sources that the first lacks.
    Diff1,
    /// Bits of the first source that another has, too.
    AndOr,
    /// Bits that exactly one source has.
    One,
}

impl Operation {
    fn parse(args: &Args<'_>) -> Result<Self, CommandError> {
        const WORDS: &[(&str, Operation)] = &[
            ("and", Operation::And),
            ("or", Operation::Or),
            ("xor", Operation::Xor),
            ("not", Operation::Not),
            ("diff", Operation::Diff),
            ("diff1", Operation::Diff1),
            ("andor", Operation::AndOr),
            ("one", Operation::One),
        ];
        match WORDS.iter().copied().find(|(word, _)| args.is(1, word)) {
            Some((_, Self::Not)) if args.len() != 4 => Err(CommandError::new(
                "ERR BITOP NOT must be called with a single source key.",
            )),
            Some((word, Self::Diff | Self::Diff1 | Self::AndOr)) if args.len() < 5 => {
                Err(CommandError::with(format!(
                    "ERR BITOP {} must be called with at least two source keys.",
                    word.to_ascii_uppercase()
                )))
            }
            Some((_, operation)) => Ok(operation),
            None => Err(CommandError::SYNTAX),
        }
    }

    /// Combines `others` into `result`.
    fn run(self, mut result: Vec<u8>, others: &[&[u8]]) -> Vec<u8> {
        let longest = others
            .iter()
            .map(|other| other.len())
            .max()
            .unwrap_or(0)
            .max(result.len());
        result.resize(longest, 0);
        match self {
            Self::And => {
                combine(&mut result, others, |byte, other| byte & other);
                let shortest = others
                    .iter()
                    .map(|other| other.len())
                    .min()
                    .unwrap_or(longest);
                result[shortest..].fill(0);
            }
            Self::Or => combine(&mut result, others, |byte, other| byte | other),
            Self::Xor => combine(&mut result, others, |byte, other| byte ^ other),
            Self::Not => result.iter_mut().for_each(|byte| *byte = !*byte),
            Self::Diff => combine(&mut result, others, |byte, other| byte & !other),
            Self::Diff1 => return Self::Diff.run(Self::Or.run(Vec::new(), others), &[&result]),
            Self::AndOr => return Self::And.run(Self::Or.run(Vec::new(), others), &[&result]),
            Self::One => {
                let mut repeated = vec![0; longest];
                for other in others {
                    for ((seen, repeated), other) in
                        result.iter_mut().zip(&mut repeated).zip(*other)
                    {
                        *repeated |= *seen & other;
                        *seen |= other;
                    }
                }
                return Self::Diff.run(result, &[&repeated]);
            }
        }
        result
    }

    /// True if Redis 7.2 and Valkey lack the operation, so that its result is logged instead.
    fn logs_result(self) -> bool {
        !matches!(self, Self::And | Self::Or | Self::Xor | Self::Not)
    }
}

/// Joins each of `others` into the start of `result`.
fn combine(result: &mut [u8], others: &[&[u8]], join: impl Fn(u8, u8) -> u8) {
    for other in others {
        Vectors::best().combine(result, other, &join);
    }
}

fn gather(context: &mut ShardContext<'_>, args: &Args<'_>, key: usize) -> Payload {
    // The old value of the destination is not needed.
    if key == 2 || Operation::parse(args).is_err() {
        return Payload::Nothing;
    }
    gather_string(context, args.at(key))
}

fn decide(
    args: &Args<'_>,
    payloads: &mut [Payload],
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let operation = Operation::parse(args)?;
    if payloads
        .iter()
        .any(|payload| matches!(payload, Payload::WrongType))
    {
        return Err(CommandError::WRONG_TYPE);
    }
    let first = match payloads[1].take() {
        Payload::Bytes(bytes) => bytes,
        other => other.bytes().unwrap_or_default().to_vec(),
    };
    let others = Vec::from_iter(
        payloads[2..]
            .iter()
            .map(|it| it.bytes().unwrap_or_default()),
    );
    let result = operation.run(first, &others);
    payloads.fill_with(Payload::default);
    reply.count(result.len());
    payloads[0] = if result.is_empty() {
        Payload::Present
    } else {
        Payload::Value(Parcel::new(Value::String(StringValue::Raw(result)), None))
    };
    Ok(())
}

fn apply(context: &mut ShardContext<'_>, args: &Args<'_>, key: usize, payload: Payload) {
    let key = args.at(key);
    match payload {
        Payload::Value(parcel) => context.install(key, parcel, Event::SET),
        Payload::Present if context.delete(key, Event::DEL) => {}
        _ => return,
    }
    if context.log().is_read && Operation::parse(args).is_ok_and(Operation::logs_result) {
        log_result(context, key);
    }
}

fn release_of_options(args: &Args<'_>) -> Option<Release> {
    let is_old = ["and", "or", "xor", "not"]
        .iter()
        .any(|word| args.is(1, word));
    (!is_old).then_some(Release::Redis8_2)
}
