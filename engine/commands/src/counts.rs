//! Arguments with a count that commands of several types share. Errors come in the same order as in Redis.

use engine::command::args::Args;
use engine::command::bounded_number::symmetric;
use engine::command::error::CommandError;
use engine::value::string::parse_int;

const NO_KEYS: CommandError = CommandError::new("ERR numkeys should be greater than 0");
pub(crate) const NO_COUNT: CommandError = CommandError::new("ERR count should be greater than 0");

/// The arguments of LMPOP, ZMPOP and their blocking forms from `numkeys` on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MultiPop<End> {
    /// Index of the first key.
    pub(crate) first_key: usize,
    /// The end from which elements are popped.
    pub(crate) end: End,
    /// Largest number of elements.
    pub(crate) count: usize,
}

impl<End> MultiPop<End> {
    /// Parses `numkeys key .. END [COUNT n]`, with `numkeys` at index `at`. `parse_end` gets the index of the end.
    pub(crate) fn parse_with(
        args: &Args<'_>,
        at: usize,
        parse_end: impl FnOnce(usize) -> Result<End, CommandError>,
    ) -> Result<Self, CommandError> {
        let positive = |at: usize| {
            let number = usize::try_from(parse_int(args.at(at))?).ok();
            number.filter(|number| *number > 0)
        };
        let end_at = positive(at).ok_or(NO_KEYS)?.saturating_add(at + 1);
        if end_at >= args.len() {
            return Err(CommandError::SYNTAX);
        }
        let end = parse_end(end_at)?;
        let count = match args.len() - end_at - 1 {
            0 => 1,
            2.. if args.is(end_at + 1, "count") => positive(end_at + 2).ok_or(NO_COUNT)?,
            _ => return Err(CommandError::SYNTAX),
        };
        if args.len() > end_at + 3 {
            return Err(CommandError::SYNTAX);
        }
        Ok(MultiPop {
            first_key: at + 1,
            end,
            count,
        })
    }
}

/// The count of HRANDFIELD or ZRANDMEMBER.
#[derive(Clone, Copy)]
pub(crate) struct RandomCount {
    /// A positive count asks for that many distinct elements, or all. A negative count asks for exactly that many, which may repeat.
    pub(crate) count: i64,
    /// True if the value or score follows each element.
    pub(crate) with_values: bool,
}

impl RandomCount {
    /// Parses `[count [OPTION]]` after the key. None if a single element is requested.
    pub(crate) fn parse(args: &Args<'_>, option: &str) -> Result<Option<Self>, CommandError> {
        let Some(count) = args.get(2).map(symmetric).transpose()? else {
            return Ok(None);
        };
        let with_values = args.len() > 3;
        if with_values && (args.len() > 4 || !args.is(3, option)) {
            return Err(CommandError::SYNTAX);
        }
        if with_values && count.unsigned_abs() > i64::MAX as u64 / 2 {
            return Err(CommandError::OUT_OF_RANGE);
        }
        Ok(Some(RandomCount { count, with_values }))
    }
}
