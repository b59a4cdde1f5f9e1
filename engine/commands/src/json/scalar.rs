//! Changes of numbers, booleans and strings.

use super::access::check_path;
use super::access::{self, EXPECTED_STRING};
use super::edit::{Edit, Growth, reply_outcomes};
use super::effects::Effect;
use super::row::{GROWS, KEY, PATH, VALUE, docs, row};
use engine::command::args::Args;
use engine::command::error::{CommandError, CommandResult};
use engine::command::flags::Flags;
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command};
use engine::resp::reply::{Protocol, ReplyWriter};
use engine::shard::context::ShardContext;
use engine::value::json::path::Path;
use engine::value::json::{Json, Kind, Number};

/// Longest string that STRAPPEND searches for a NUL.
const SEARCHED_BYTES: usize = 2000;

const WITH_NUMBER: &[Argument] = &[KEY, PATH, Argument::new("number", ArgumentKind::Double)];

pub(super) const NUMINCRBY: Command = row(
    Head::write("json.numincrby", Needs::Value, Route::ByKey)
        .effect(WriteEffect::keeps_key_by_copy(Some(check_path))),
    Arity::Exactly(4),
    Flags::WRITE,
    |context, args, reply| SUM.run(context, args, reply),
    docs("Adds to the numbers at a path", WITH_NUMBER),
);

pub(super) const NUMMULTBY: Command = row(
    Head::write("json.nummultby", Needs::Value, Route::ByKey)
        .effect(WriteEffect::by_copy(Some(check_path))),
    Arity::Exactly(4),
    Flags::WRITE,
    |context, args, reply| PRODUCT.run(context, args, reply),
    docs("Multiplies the numbers at a path", WITH_NUMBER),
);

pub(super) const NUMPOWBY: Command = row(
    Head::write("json.numpowby", Needs::Value, Route::ByKey)
        .effect(WriteEffect::by_copy(Some(check_path))),
    Arity::Exactly(4),
    Flags::WRITE,
    |context, args, reply| POWER.run(context, args, reply),
    docs("Raises the numbers at a path to a power", WITH_NUMBER),
);

pub(super) const TOGGLE: Command = row(
    Head::write("json.toggle", Needs::Value, Route::ByKey)
        .effect(WriteEffect::by_copy(Some(check_path))),
    Arity::Exactly(3),
    Flags::WRITE,
    toggle,
    docs("Inverts the booleans at a path", &[KEY, PATH]),
);

pub(super) const STRAPPEND: Command = row(
    Head::write("json.strappend", Needs::Value, Route::ByKey).effect(
        WriteEffect::keeps_key_by_copy(Some(|args, _| append_path(args).map(drop))),
    ),
    Arity::AtLeast(3),
    GROWS,
    append,
    docs(
        "Appends to the strings at a path",
        &[KEY, PATH.optional(), VALUE],
    ),
);

/// An arithmetic operation.
struct Operation {
    event: &'static str,
    integers: fn(i128, i128) -> Option<i128>,
    floats: fn(f64, f64) -> f64,
}

const SUM: Operation = Operation {
    event: "json.numincrby",
    integers: i128::checked_add,
    floats: |one, other| one + other,
};
const PRODUCT: Operation = Operation {
    event: "json.nummultby",
    integers: i128::checked_mul,
    floats: |one, other| one * other,
};
const POWER: Operation = Operation {
    event: "json.numpowby",
    integers: |base, exponent| base.checked_pow(exponent.try_into().ok()?),
    floats: f64::powf,
};

impl Operation {
    fn result(&self, one: Number, other: Number) -> CommandResult<Number> {
        let integer = |number| match number {
            Number::Signed(it) => Some(i128::from(it)),
            Number::Unsigned(it) => Some(it.into()),
            Number::Float(_) => None,
        };
        if let Some((one, other)) = integer(one).zip(integer(other)) {
            let is_unsigned = one.max(other) > i64::MAX.into();
            let narrow = |it: i128| {
                i64::try_from(it)
                    .ok()
                    .map(Number::Signed)
                    .or(u64::try_from(it)
                        .ok()
                        .filter(|_| is_unsigned)
                        .map(Number::Unsigned))
            };
            return (self.integers)(one, other)
                .and_then(narrow)
                .ok_or(CommandError::new("ERR numeric overflow"));
        }
        let result = (self.floats)(one.to_float(), other.to_float());
        result
            .is_finite()
            .then_some(Number::Float(result))
            .ok_or(CommandError::new("ERR result is not a number"))
    }

    /// valkey-json multiplies doubles, and adds them after an overflow. It prints no `.0`.
    fn result_of_valkey(&self, one: Number, other: Number) -> CommandResult<Number> {
        const EXACT_INTEGERS: f64 = (1_u64 << 53) as f64;
        let is_sum = self.event == SUM.event;
        if is_sum && let Ok(sum @ Number::Signed(_)) = self.result(one, other) {
            return Ok(sum);
        }
        let result = self
            .result(Number::Float(one.to_float()), other)?
            .to_float();
        let limit = if is_sum {
            EXACT_INTEGERS
        } else {
            i64::MAX as f64
        };
        Ok(
            match result.fract() == 0.0 && (-limit..limit).contains(&result) {
                true => Number::Signed(result as i64),
                false => Number::Float(result),
            },
        )
    }

    fn run(
        &self,
        context: &mut ShardContext<'_>,
        args: &Args<'_>,
        reply: &mut ReplyWriter<'_>,
    ) -> CommandResult {
        const NO_NUMBER: CommandError =
            CommandError::new("ERR Path does not exist or does not contains a number");
        let path = access::path(args.at(2))?;
        let operand = access::value(args.at(3), context.seed())?.view().number();
        let edit = Edit::existing(context, args.at(1))?;
        let matches = edit.find(&path, |value| value.kind().is_number(), Growth::default())?;
        let is_valkey = edit.bounds.is_valkey();
        let results = edit.apply(&matches, self.event, &mut |node, _| {
            let (old, operand) = node
                .view()
                .number()
                .zip(operand)
                .ok_or(CommandError::new("bad input number"))?;
            let result = match is_valkey {
                true => self.result_of_valkey(old, operand)?,
                false => self.result(old, operand)?,
            };
            *node = result.into();
            let are_integers = [old, operand, result]
                .iter()
                .all(|it| matches!(it, Number::Signed(_)));
            Ok(match are_integers && self.event == SUM.event {
                true => (result, Effect::Repeat(args.skip(3))),
                false => (result, Effect::Value),
            })
        })?;
        if reply.protocol() == Protocol::Resp3 {
            return reply_outcomes(results, false, NO_NUMBER, reply, |reply, number| {
                access::reply_number(number, reply)
            });
        }
        let mut text = Vec::with_capacity(32);
        match path.is_legacy() {
            true => results
                .iter()
                .flatten()
                .next_back()
                .ok_or(NO_NUMBER)?
                .print(&mut text),
            false => print_numbers(&results, &mut text),
        }
        reply.bulk(&text);
        Ok(())
    }
}

fn print_numbers(numbers: &[Option<Number>], text: &mut Vec<u8>) {
    text.push(b'[');
    for number in numbers {
        match number {
            Some(number) => number.print(text),
            None => text.extend(b"null"),
        }
        text.push(b',');
    }
    text.pop_if(|last| *last == b',');
    text.push(b']');
}

fn toggle(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let path = access::path(args.at(2))?;
    let edit = Edit::existing(context, args.at(1))?;
    let matches = edit.find(
        &path,
        |value| value.kind() == Kind::Boolean,
        Growth::default(),
    )?;
    let values = edit.apply(&matches, "json.toggle", &mut |node, _| {
        let value = node.view().boolean() == Some(false);
        *node = value.into();
        Ok((value, Effect::Repeat(args.skip(3))))
    })?;
    let no_match = CommandError::new("ERR Path does not exist or not a bool");
    reply_outcomes(
        values,
        path.is_legacy(),
        no_match,
        reply,
        |reply, value| match path.is_legacy() {
            true => reply.bulk(if value { b"true" } else { b"false" }),
            false => reply.integer(value.into()),
        },
    )
}

pub(super) fn append_path<'a>(args: &Args<'a>) -> CommandResult<Path<'a>> {
    access::last_path(&args.few(0, args.len() - 1), 2)
}

fn append(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let path = append_path(args)?;
    let value = access::value(args.at(args.len() - 1), context.seed())?;
    let edit = Edit::existing(context, args.at(1))?;
    let matches = edit.find(
        &path,
        |value| value.kind() == Kind::String,
        Growth::by(&value),
    )?;
    let (more, bounds) = (value.view().string(), edit.bounds);
    let lengths = edit.apply(&matches, "json.strappend", &mut |node, _| {
        let more = more.as_ref().ok_or(EXPECTED_STRING)?;
        // valkey-json cuts both strings at a NUL. To search a long one would take linear time.
        let old = Some(node.view()).filter(|old| old.len() <= SEARCHED_BYTES);
        let has_nul = more.contains(&0)
            || old
                .and_then(Json::string)
                .is_some_and(|old| old.contains(&0));
        if has_nul && bounds.is_valkey() {
            return Err(bounds.uncertain("a string with a NUL"));
        }
        node.push_str(more);
        let effect = if has_nul {
            Effect::Value
        } else {
            Effect::Repeat(args.skip(args.len() - 1))
        };
        Ok((node.view().len(), effect))
    })?;
    let no_match = CommandError::new("ERR Path does not exist or not a string");
    reply_outcomes(
        lengths,
        path.is_legacy(),
        no_match,
        reply,
        ReplyWriter::count,
    )
}
