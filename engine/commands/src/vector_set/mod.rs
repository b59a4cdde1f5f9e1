//! Commands of vector sets, with the replies of Redis 8.8. [`engine::value::vector_set`] has the data structure.

mod inspect;
mod listing;
mod similar;
mod update;

use engine::command::error::{CommandError, CommandResult};
use engine::command::flags::{Acl, Flags};
use engine::command::head::Head;
use engine::command::number::integer;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Handler};
use engine::resp::args::Args;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::collection::Variant;
use engine::value::string::float::parse_float;
use engine::value::vector_set::{Form, MAX_DIMENSIONS, Vector, VectorSet};

pub(super) const FAMILY: &[&Command] = &[
    &update::VADD,
    &update::VREM,
    &update::VSETATTR,
    &similar::VSIM,
    &inspect::VCARD,
    &inspect::VDIM,
    &inspect::VEMB,
    &inspect::VGETATTR,
    &inspect::VINFO,
    &inspect::VISMEMBER,
    &inspect::VLINKS,
    &listing::VRANDMEMBER,
    &listing::VRANGE,
];

const ELEMENT: Argument = Argument::new("element", ArgumentKind::String);
const BLOB: Argument = Argument::new("bytes", ArgumentKind::String).token("FP32");
const VALUES: Argument = Argument::new(
    "values",
    ArgumentKind::Block(&[
        Argument::new("count", ArgumentKind::Integer),
        Argument::new("number", ArgumentKind::Double).multiple(),
    ]),
)
.token("VALUES");
const BAD_VECTOR: CommandError = CommandError::new("ERR invalid vector specification");
/// The work of a walk for each unit of its width, see [`engine::shard::Shard::heavy_work`].
const WALK_WORK: usize = 1000;
const MAX_WIDTH: usize = 1_000_000;

const fn docs(
    complexity: &'static str,
    summary: &'static str,
    arguments: &'static [Argument],
) -> Docs {
    Docs::new("vector_set", "8.0.0", complexity, summary).arguments(arguments)
}

const fn row(head: Head, arity: Arity, flags: Flags, handler: Handler, docs: Docs) -> Command {
    Command {
        acl: Acl::VECTORSET,
        ..super::keyed::row(head, arity, flags, handler, docs)
    }
}

/// The set of a task after its first step, which alone counts as a hit.
fn read_again<'c>(
    context: &'c mut ShardContext<'_>,
    args: &Args<'_>,
) -> CommandResult<Option<&'c VectorSet>> {
    let entry = context.peek(args.at(1));
    entry
        .map(|entry| VectorSet::of(entry.value()).ok_or(CommandError::WRONG_TYPE))
        .transpose()
}

/// Parses the value of the option `name`.
fn size(word: &[u8], range: impl std::ops::RangeBounds<usize>, name: &str) -> CommandResult<usize> {
    let size = integer(word)
        .ok()
        .and_then(|it| it.try_into().ok())
        .filter(|it| range.contains(it));
    size.ok_or_else(|| CommandError::with(format!("ERR invalid {name}")))
}

/// Takes `FP32 bytes` or `VALUES count number ..`.
fn numbers<'a>(words: &mut impl Iterator<Item = &'a [u8]>) -> CommandResult<Vec<f32>> {
    let (kind, first) = words.next().zip(words.next()).ok_or(BAD_VECTOR)?;
    let numbers: Option<Vec<_>> = match (&kind.to_ascii_uppercase()[..], first.as_chunks()) {
        (b"FP32", (numbers, [])) => {
            Some(numbers.iter().map(|it| f32::from_le_bytes(*it)).collect())
        }
        (b"VALUES", _) => (0..integer(first).unwrap_or(0))
            .map(|_| Some(parse_float(words.next()?)? as f32))
            .collect(),
        _ => None,
    };
    numbers
        .filter(|it| (1..=MAX_DIMENSIONS).contains(&it.len()))
        .ok_or(BAD_VECTOR)
}

fn mismatch(form: &Form, count: usize) -> CommandError {
    CommandError::with(format!(
        "ERR Vector dimension mismatch - got {count} but set has {}",
        form.dimensions
    ))
}

fn projection_mismatch(form: &Form, count: usize) -> CommandError {
    CommandError::with(format!(
        "ERR Input dimension mismatch for projection - got {count} but projection expects {}",
        form.inputs()
    ))
}

fn vector(form: &Form, numbers: Vec<f32>) -> CommandResult<Vector> {
    let count = numbers.len();
    form.vector(numbers).ok_or_else(|| {
        if form.inputs() > 0 {
            projection_mismatch(form, count)
        } else {
            mismatch(form, count)
        }
    })
}

/// The similarity from 0 to 1 that replies show.
fn score(distance: f32) -> f64 {
    1.0 - f64::from(distance) / 2.0
}

fn write_attributes(attributes: &[u8], reply: &mut ReplyWriter<'_>) {
    if attributes.is_empty() {
        reply.null()
    } else {
        reply.bulk(attributes)
    }
}
