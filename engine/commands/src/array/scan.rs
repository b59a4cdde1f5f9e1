//! Reads of a range of an array. The client's core scans a clone of a large array, in steps.

use super::arguments::Span;
use engine::command::args::Args;
use engine::command::error::CommandResult;
use engine::command::task::{Budget, DataAccess, Next, Pace, Step, Task};
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::array::{Array, Elements};
use engine::value::paged::PagedType;

/// A scan runs without a pause if it reads at most this many elements, and about this many bytes.
const MAX_SHORT_ELEMENTS: u64 = 2048;
const MAX_SHORT_BYTES: u64 = 256 << 10;
/// About the nanoseconds for finding a page.
const PAGE_WORK: usize = 100;

/// A parsed command, which gets the elements of its range in batches.
pub(super) trait Visitor: Send + Sized + 'static {
    fn parse(args: &Args<'_>) -> CommandResult<Self>;

    /// The largest number of elements that a call reads of any array.
    fn max_elements(args: &Args<'_>) -> u64 {
        Span::parse(args.at(2), args.at(3)).map_or(u64::MAX, Span::indexes)
    }

    /// Returns the range to read of this array.
    fn begin(&mut self, array: &Array) -> Span;

    /// Processes the next elements, and charges their estimated time to `budget`.
    fn visit(
        &mut self,
        elements: Elements<'_>,
        budget: &mut Budget,
        reply: &mut ReplyWriter<'_>,
    ) -> CommandResult<Visited>;

    /// Completes the reply, which began at the position `start`.
    fn finish(&self, start: usize, reply: &mut ReplyWriter<'_>);
}

/// The point to which a visitor has come in a batch.
pub(super) enum Visited {
    All,
    /// The budget was spent with the element at this index.
    UpTo(u64),
    /// It needs no more elements.
    Enough,
}

/// The handler: scans the array of a key, or an empty one, without a pause.
pub(super) fn at_once<V: Visitor>(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let mut visitor = V::parse(args)?;
    let missing = Array::default();
    let array = context.read_as::<Array>(args.at(1))?.unwrap_or(&missing);
    let span = visitor.begin(array);
    let start = reply.position();
    let budget = &mut Budget::new(usize::MAX);
    visitor.visit(array.elements(span.start, span.end), budget, reply)?;
    visitor.finish(start, reply);
    Ok(())
}

pub(super) fn pace<V: Visitor>(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    access: DataAccess,
) -> CommandResult<Pace> {
    let mut elements = V::max_elements(args);
    let mut bytes = 0;
    if access == DataAccess::Direct {
        let db = context.db();
        let Some(array) = context.shard().hot_value_as::<Array>(db, args.at(1)) else {
            return Ok(Pace::AtOnce);
        };
        elements = elements.min(array.count() as u64);
        bytes = elements * (PagedType::heap_bytes(array) / array.count().max(1)) as u64;
    }
    if elements <= MAX_SHORT_ELEMENTS && bytes <= MAX_SHORT_BYTES {
        return Ok(Pace::AtOnce);
    }
    Ok(Pace::InSteps(Box::new(Scan {
        visitor: V::parse(args)?,
        unread: None,
        reply: Vec::new(),
    })))
}

struct Scan<V> {
    visitor: V,
    /// None until the array is cloned.
    unread: Option<Unread>,
    reply: Vec<u8>,
}

struct Unread {
    array: Array,
    span: Span,
}

impl<V: Visitor> Task for Scan<V> {
    fn advance(&mut self, step: &mut Step<'_>, budget: &mut Budget) -> CommandResult<Next> {
        let Some(Unread { array, span }) = &mut self.unread else {
            return Ok(Next::Visit);
        };
        let caller = step.context.caller();
        let reply = &mut ReplyWriter::bounded(&mut self.reply, caller.protocol, caller.bound);
        loop {
            if budget.is_spent() {
                return Ok(Next::Again);
            }
            budget.spend(PAGE_WORK);
            let edge = array.edge_of_page(span.start, span.end);
            let elements = array.elements(span.start, edge);
            let last = match self.visitor.visit(elements, budget, reply)? {
                Visited::All => edge,
                Visited::UpTo(index) => index,
                Visited::Enough => break,
            };
            // The server closes a connection whose reply is beyond its bound, so the rest is of no use.
            if last == span.end || reply.position() > caller.bound.bytes() {
                break;
            }
            span.start = if last < span.end { last + 1 } else { last - 1 };
        }
        self.visitor.finish(0, reply);
        Ok(step.reply(std::mem::take(&mut self.reply)))
    }

    fn visit(
        &mut self,
        context: &mut ShardContext<'_>,
        args: &Args<'_>,
        _: &mut Budget,
    ) -> CommandResult {
        let found = context.read_as::<Array>(args.at(1))?;
        let array = found.cloned().unwrap_or_default();
        let span = self.visitor.begin(&array);
        self.unread = Some(Unread { array, span });
        Ok(())
    }

    fn visits_once(&self) -> bool {
        true
    }

    /// The shard only clones the array.
    fn is_brief(&self) -> bool {
        true
    }
}
