//! The arguments `FIELDS numfields field ..`, which the commands for field expiry take.

use engine::command::args::Args;
use engine::command::error::{CommandError, printed};
use engine::command::spec::{Argument, ArgumentKind};
use engine::shard::context::ShardContext;
use engine::value::collection::Variant;
use engine::value::hash::Hash;
use engine::value::string::parse_int;

/// Their entry in COMMAND DOCS.
pub(super) const FIELDS: Argument = Argument::new(
    "fields",
    ArgumentKind::Block(&[
        Argument::new("numfields", ArgumentKind::Integer),
        Argument::new("field", ArgumentKind::String).multiple(),
    ]),
)
.token("FIELDS");

const MISSING: CommandError =
    CommandError::new("ERR Mandatory argument FIELDS is missing or not at the right position");
const WRONG_NUMBER: CommandError =
    CommandError::new("ERR The `numfields` parameter must match the number of arguments");
/// Error for a field count that is not a positive integer.
const NOT_POSITIVE: CommandError =
    CommandError::new("ERR Number of fields must be a positive integer");

/// Parses `FIELDS` at index `at` and returns the field names after it. Errors: `FIELDS` is missing; the count is not a
/// positive integer; the count differs from the number of names.
pub(super) fn names<'a>(args: &Args<'a>, at: usize) -> Result<Args<'a>, CommandError> {
    if !args.is(at, "fields") {
        return Err(MISSING);
    }
    let number = args.get(at + 1).and_then(parse_int);
    let number = number.filter(|number| *number > 0).ok_or(NOT_POSITIVE)?;
    let names = args.skip(at + 2);
    if usize::try_from(number) != Ok(names.len()) {
        return Err(WRONG_NUMBER);
    }
    Ok(names)
}

/// Parses `FIELDS` among options, from index `first` on, and returns the words of the fields. `width` parses the count at an
/// index, and returns the number of those words. `option` parses an option, and returns the number of its words, 0 if it is
/// unknown.
pub(super) fn among_options<'a>(
    args: &Args<'a>,
    first: usize,
    width: impl Fn(usize) -> Result<usize, CommandError>,
    mut option: impl FnMut(usize) -> Result<usize, CommandError>,
) -> Result<Args<'a>, CommandError> {
    let (mut fields, mut at) = (None, first);
    while at < args.len() {
        if !args.is(at, "fields") {
            let used = option(at)?;
            if used == 0 {
                let word = printed(args.at(at));
                return Err(CommandError::with(format!("ERR unknown argument: {word}")));
            }
            at += used;
        } else if fields.is_some() {
            return Err(CommandError::new(
                "ERR FIELDS keyword specified multiple times",
            ));
        } else {
            let width = width(at + 1)?;
            if width > args.len().saturating_sub(at + 2) {
                return Err(CommandError::new("ERR wrong number of arguments"));
            }
            fields = Some(args.few(at + 2, width));
            at += 2 + width;
        }
    }
    fields.ok_or(CommandError::new("ERR missing FIELDS argument"))
}

/// Parses the number of fields at index `at`; `None` unless it is positive and fits 32 bits.
pub(super) fn count(args: &Args<'_>, at: usize) -> Option<usize> {
    let count = i32::try_from(parse_int(args.get(at)?)?).ok()?;
    (count > 0).then_some(count as usize)
}

/// As [`count`], with the errors of HGETEX and HSETEX.
pub(super) fn count_for(command: &str, args: &Args<'_>, at: usize) -> Result<usize, CommandError> {
    if at >= args.len() {
        return Err(CommandError::arity(command));
    }
    count(args, at).ok_or(CommandError::new("ERR invalid number of fields"))
}

/// Replaces an error in the arguments by WRONGTYPE if the key holds another type, which Redis checks first.
pub(super) fn type_first<T>(
    parsed: Result<T, CommandError>,
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
) -> Result<T, CommandError> {
    parsed.map_err(|error| match context.peek(args.at(1)) {
        Some(entry) if Hash::of(entry.value()).is_none() => CommandError::WRONG_TYPE,
        _ => error,
    })
}
