//! AROP and ARGREP read far more elements than they return. So the client's core scans a clone of a large array, in steps.

use search::Budget;

use super::arguments::Span;
use crate::command::args::Args;
use crate::command::error::CommandError;
use crate::command::pausing::Progress;
use crate::resp::reply::ReplyWriter;
use crate::shard::context::{Caller, ShardContext};
use crate::shard::{DbIndex, Shard};
use crate::value::array::{Array, Elements};

/// Most elements of a scan that runs without a pause.
const SHORT_SCAN: u64 = 2048;
/// About the nanoseconds for finding a page.
const PAGE_WORK: usize = 100;

/// The aggregation of AROP or the search of ARGREP, which gets the elements of its range in batches.
pub(super) trait Visitor: Send {
    /// Processes the next elements, and charges their estimated time to `budget`. Returns false if no more elements are needed.
    fn visit(
        &mut self,
        elements: Elements<'_>,
        budget: &mut Budget,
        reply: &mut ReplyWriter<'_>,
    ) -> Result<bool, CommandError>;

    /// Completes the reply, which began at the position `start`.
    fn finish(&self, start: usize, reply: &mut ReplyWriter<'_>);
}

/// A scan between two steps.
pub(crate) struct Scan {
    array: Array,
    unread: Span,
    visitor: Box<dyn Visitor>,
    reply: Vec<u8>,
}

/// False if the range is short, or if the shard is at hand and has no large array there.
pub(crate) fn may_take_long(args: &Args<'_>, shard: Option<&Shard>, db: DbIndex) -> bool {
    let has_large_array = |shard: &Shard| {
        shard
            .hot_value_as::<Array>(db, args.at(1))
            .is_some_and(|array| array.count() as u64 > SHORT_SCAN)
    };
    !Span::parse(args.at(2), args.at(3))
        .is_ok_and(|span| span.start.abs_diff(span.end) < SHORT_SCAN)
        && shard.is_none_or(has_large_array)
}

/// Scans the array of a key, or an empty one. Writes no reply if it leaves that to the client's core.
pub(super) fn run(
    context: &mut ShardContext<'_>,
    key: &[u8],
    reply: &mut ReplyWriter<'_>,
    begin: impl FnOnce(&Array) -> (Span, Box<dyn Visitor>),
) -> Result<(), CommandError> {
    let pausing = context.shard().pausing.take();
    let missing = Array::default();
    let array = context.read_as::<Array>(key)?.unwrap_or(&missing);
    let (span, mut visitor) = begin(array);
    if let Some(mut pausing) = pausing.filter(|_| array.count() as u64 > SHORT_SCAN) {
        pausing.progress = Progress::Array(Box::new(Scan {
            array: array.clone(),
            unread: span,
            visitor,
            reply: Vec::new(),
        }));
        context.shard().pausing = Some(pausing);
    } else {
        let start = reply.position();
        visitor.visit(
            array.elements(span.start, span.end),
            &mut Budget::new(usize::MAX),
            reply,
        )?;
        visitor.finish(start, reply);
    }
    Ok(())
}

impl Scan {
    /// Reads pages until the budget is spent. Returns the reply at the end.
    pub(crate) fn advance(&mut self, caller: Caller, budget: &mut Budget) -> Option<Vec<u8>> {
        let reply = &mut ReplyWriter::bounded(&mut self.reply, caller.protocol, caller.bound);
        while !budget.is_spent() {
            let Span { start, end } = self.unread;
            let edge = self.array.edge_of_page(start, end);
            budget.spend(PAGE_WORK);
            match self
                .visitor
                .visit(self.array.elements(start, edge), budget, reply)
            {
                Ok(true) if edge != end && reply.position() <= caller.bound.bytes() => {
                    self.unread.start = if start < end { edge + 1 } else { edge - 1 };
                    continue;
                }
                Ok(_) => self.visitor.finish(0, reply),
                Err(error) => {
                    reply.truncate(0);
                    reply.error(error.line());
                }
            }
            return Some(std::mem::take(&mut self.reply));
        }
        None
    }
}
