//! ARGET, ARMGET, ARGETRANGE and ARSCAN: read at given indexes.

use super::arguments::{
    END, INDEX, LIMIT, START, Span, check_indexes, docs, parse_index, parse_limit, reply_indexed,
    want_indexes,
};
use super::scan::{self, Visited, Visitor};
use crate::element::{reply_element, reply_value};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Needs, Route};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Argument, Arity, Command, Run};
use engine::command::task::{Budget, DataAccess, Pace};
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::array::{Array, Elements};

pub(super) const ARGET: Command = Command {
    head: Head::read("arget", Needs::Array(want_indexes::<1>), Route::ByKey),
    arity: Arity::Exactly(3),
    flags: Flags::READONLY.union(Flags::FAST),
    acl: Acl::ARRAY,
    keys: &[KeySpec::at(1, KeyFlags::RO_ACCESS)],
    tips: &[],
    docs: docs("O(1)", "Returns the element at an index of an array")
        .arguments(&[Argument::key(), INDEX]),
    run: Run::OneShard(arget),
    subcommands: &[],
};

pub(super) const ARMGET: Command = Command {
    head: Head::read("armget", Needs::Array(want_indexes::<1>), Route::ByKey),
    arity: Arity::AtLeast(3),
    docs: docs(
        "O(N) for N indexes",
        "Returns the elements at several indexes of an array",
    )
    .arguments(&[Argument::key(), INDEX.multiple()]),
    run: Run::OneShard(armget),
    ..ARGET
};

pub(super) const ARGETRANGE: Command = Command {
    head: Head::read(
        "argetrange",
        Needs::Array(scan::want::<WithGaps>),
        Route::ByKey,
    )
    .paced(pace_range),
    arity: Arity::Exactly(4),
    docs: docs(
        "O(N) for N indexes",
        "Returns a range of an array, with a null for each index without an element",
    )
    .arguments(&[Argument::key(), START, END]),
    run: Run::OneShard(scan::at_once::<WithGaps>),
    ..ARSCAN
};

pub(super) const ARSCAN: Command = Command {
    head: Head::read("arscan", Needs::Array(scan::want::<Listing>), Route::ByKey)
        .paced(scan::pace::<Listing>),
    arity: Arity::AtLeast(4),
    flags: Flags::READONLY,
    docs: docs(
        "O(N) for N returned elements",
        "Returns the elements in a range of an array with their indexes",
    )
    .arguments(&[Argument::key(), START, END, LIMIT.optional()]),
    run: Run::OneShard(scan::at_once::<Listing>),
    ..ARGET
};

/// Most indexes of ARGETRANGE, whose reply has their length even for a missing key.
const MAX_RANGE_INDEXES: u64 = 1_000_000;

fn arget(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let array = context.read_as::<Array>(args.at(1))?;
    let index = parse_index(args.at(2))?;
    reply_value(reply, array.and_then(|array| array.get(index)));
    Ok(())
}

fn armget(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let array = context.read_as::<Array>(args.at(1))?;
    check_indexes(args, 1)?;
    reply.array(args.len() - 2);
    for word in args.skip(2).iter() {
        let index = parse_index(word)?;
        reply_value(reply, array.and_then(|array| array.get(index)));
    }
    Ok(())
}

/// The range has a limit, so only a disk makes it worth steps.
fn pace_range(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    access: DataAccess,
) -> Result<Pace, CommandError> {
    if context.shard().tier.is_none() {
        return Ok(Pace::AtOnce);
    }
    scan::pace::<WithGaps>(context, args, access)
}

/// Writes an element or a null for each index.
pub(super) fn reply_with_gaps(reply: &mut ReplyWriter<'_>, array: &Array, span: Span) {
    let mut range = WithGaps { span, written: 0 };
    range.write(array.elements(span.start, span.end), reply);
    range.write_last_gap(reply);
}

/// ARGETRANGE.
struct WithGaps {
    span: Span,
    /// Number of indexes in the reply so far.
    written: u64,
}

impl WithGaps {
    fn write(&mut self, elements: Elements<'_>, reply: &mut ReplyWriter<'_>) {
        for found in elements {
            let distance = found.index.abs_diff(self.span.start);
            (self.written..distance).for_each(|_| reply.null());
            reply_element(reply, found.element);
            self.written = distance + 1;
        }
    }

    fn write_last_gap(&self, reply: &mut ReplyWriter<'_>) {
        (self.written..self.span.indexes()).for_each(|_| reply.null());
    }
}

impl Visitor for WithGaps {
    fn parse(args: &Args<'_>) -> Result<Self, CommandError> {
        Ok(WithGaps {
            span: Span::parse(args.at(2), args.at(3))?,
            written: 0,
        })
    }

    fn begin(&mut self, _: &Array) -> Result<Span, CommandError> {
        if self.span.indexes() > MAX_RANGE_INDEXES {
            return Err(CommandError::with(format!(
                "ERR range exceeds maximum of {MAX_RANGE_INDEXES} items"
            )));
        }
        Ok(self.span)
    }

    fn visit(
        &mut self,
        elements: Elements<'_>,
        budget: &mut Budget,
        reply: &mut ReplyWriter<'_>,
    ) -> Result<Visited, CommandError> {
        let position = reply.position();
        self.write(elements, reply);
        budget.spend_on_memory(reply.position() - position);
        Ok(Visited::All)
    }

    fn finish(&self, start: usize, reply: &mut ReplyWriter<'_>) {
        self.write_last_gap(reply);
        reply.array_at(start, self.span.indexes() as usize);
    }
}

/// ARSCAN.
struct Listing {
    span: Span,
    limit: usize,
    /// Number of elements in the reply so far.
    listed: usize,
}

impl Visitor for Listing {
    fn parse(args: &Args<'_>) -> Result<Self, CommandError> {
        let span = Span::parse(args.at(2), args.at(3))?;
        let limit = match args.len() {
            4 => usize::MAX,
            6 if args.is(4, "limit") => parse_limit(args.at(5))?,
            6 => return Err(CommandError::SYNTAX),
            _ => return Err(CommandError::arity("arscan")),
        };
        Ok(Listing {
            span,
            limit,
            listed: 0,
        })
    }

    fn max_elements(args: &Args<'_>) -> u64 {
        Listing::parse(args).map_or(0, |listing| {
            listing.span.indexes().min(listing.limit as u64)
        })
    }

    fn begin(&mut self, _: &Array) -> Result<Span, CommandError> {
        Ok(self.span)
    }

    fn visit(
        &mut self,
        elements: Elements<'_>,
        budget: &mut Budget,
        reply: &mut ReplyWriter<'_>,
    ) -> Result<Visited, CommandError> {
        for found in elements {
            let index = found.index;
            let position = reply.position();
            reply_indexed(reply, found);
            budget.spend_on_memory(reply.position() - position);
            self.listed += 1;
            if self.listed == self.limit {
                return Ok(Visited::Enough);
            }
            if budget.is_spent() {
                return Ok(Visited::UpTo(index));
            }
        }
        Ok(Visited::All)
    }

    fn finish(&self, start: usize, reply: &mut ReplyWriter<'_>) {
        reply.array_at(start, self.listed);
    }
}
