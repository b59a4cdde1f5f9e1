//! CMS.MERGE and TDIGEST.MERGE. Each shard hands over clones of its sketches, from which a task makes the new value in steps.

use super::bounds::{TOO_LARGE, room};
use super::count_min::{self, NO_SKETCH};
use super::digest_change::{
    self, COMPRESSION, NO_DIGEST, TOO_FINE, WRONG_KEYWORD, check_compression, digest_error,
    parse_positive,
};
use super::row::{WRITES, integer, store, write, write_cells, wrong_arity};
use engine::command::args::Args;
use engine::command::error::{CommandError, CommandResult};
use engine::command::flags::Flags;
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::payload::Payload;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run, Steps};
use engine::command::task::{Budget, DataAccess, Next, Pace, Step, Task};
use engine::command::value_use::KeyUse;
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::shard::parcel::Parcel;
use engine::value::collection::Variant;
use engine::value::paged::Paged;
use engine::value::piece::{Progress, Wants, advance_reader};
use engine::value::sketches::{CountMin, Sketch, TDigest, Weighted};
use engine::value::string::parse_int;
use engine::value::{Contents, Value};

// Indexes of arguments.
const TARGET: usize = 1;
const COUNT: usize = 2;
const FIRST_SOURCE: usize = 3;

/// The new counters need memory beside the former ones. Up to this many bytes a merge gets it even if memory is full.
const MAX_UNCHECKED_BYTES: usize = 144 << 20;
/// Sources with up to this many bytes in all are loaded before a merge. Larger sources are read block by block while the shard waits.
const MAX_NAMED_BYTES: usize = 4 << 20;
/// A sum goes to the tier as it grows if it takes more than one part in this many of `maxmemory`.
const HOT_SHARE: u64 = 8;
/// Work for reading a block from the disk, in about nanoseconds.
const READ_WORK: usize = 100_000;
/// Work for the lock of a source, in about nanoseconds. Steps gain nothing for sources that are merged faster.
const LOCK_WORK: usize = 500;

const KEYS: &[KeySpec] = &[
    KeySpec::at(TARGET, KeyFlags::RW_ACCESS_UPDATE),
    KeySpec::counted(COUNT, KeyFlags::RO_ACCESS),
];
const DESTINATION: Argument = Argument::new("destination", ArgumentKind::Key(0));
const SOURCES: Argument = Argument::new("source", ArgumentKind::Key(1)).multiple();

pub(super) const COUNT_MIN: Command = Command {
    head: write_cells(
        "cms.merge",
        want_source,
        Some(|args, _| parse_weights(args).map(drop)),
    )
    .paced(pace::<CountMinSum>),
    arity: Arity::AtLeast(4),
    flags: WRITES.union(Flags::MOVABLE_KEYS),
    keys: KEYS,
    docs: Docs::new(
        "cms",
        "8.0.0",
        "O(N C) for N sketches of C counters",
        "Sets a count-min sketch to the weighted sum of others",
    )
    .arguments(&[
        DESTINATION,
        integer("numkeys"),
        SOURCES,
        integer("weight").token("WEIGHTS").optional().multiple(),
    ]),
    run: Run::ReadThenWrite(&Steps {
        gather: gather::<CountMinSum>,
        decide: decide::<CountMinSum>,
        apply: |context, args, key, payload| apply(context, args.at(key), payload, "cms.merge"),
    }),
    ..count_min::INCRBY
};

pub(super) const T_DIGEST: Command = Command {
    head: write(
        "tdigest.merge",
        Some(|args, _| DigestOptions::parse(args).map(drop)),
    )
    .paced(pace::<DigestSum>),
    acl: digest_change::ADD.acl,
    docs: Docs::new(
        "tdigest",
        "8.0.0",
        "O(N C log C) for N digests with the compression C",
        "Merges t-digests into one",
    )
    .arguments(&[
        DESTINATION,
        integer("numkeys"),
        SOURCES,
        COMPRESSION,
        Argument::word("override", "OVERRIDE").optional(),
    ]),
    run: Run::ReadThenWrite(&Steps {
        gather: gather::<DigestSum>,
        decide: decide::<DigestSum>,
        apply: |context, args, key, payload| apply(context, args.at(key), payload, "tdigest.merge"),
    }),
    ..COUNT_MIN
};

fn payload_of(sketch: Contents) -> Payload {
    Payload::Value(Parcel::new(sketch.into(), None))
}

/// The sketch that was gathered. None for a missing key.
fn sketch_in<T: Variant>(payload: &Payload) -> CommandResult<Option<&T>> {
    match payload {
        Payload::Value(parcel) => Ok(T::of(parcel.value.as_ref())),
        Payload::Refused(error) => Err(error.clone()),
        _ => Ok(None),
    }
}

/// The unfinished result of a merge.
trait Sum: Send + Sized + 'static {
    type Source: Variant;

    /// Work for one source, in about nanoseconds.
    fn work(source: &Self::Source) -> usize;

    /// Clones the sketch of the key at this index.
    fn gather(
        context: &mut ShardContext<'_>,
        args: &Args<'_>,
        key: usize,
    ) -> CommandResult<Payload>;

    /// Checks the target and the sources, which are in this order.
    fn begin(args: &Args<'_>, payloads: &[Payload]) -> CommandResult<Self>;

    /// Works until the budget is spent. Returns the new value once it is complete.
    fn add_some(
        &mut self,
        context: &mut ShardContext<'_>,
        args: &Args<'_>,
        budget: &mut Budget,
    ) -> CommandResult<Option<Contents>>;
}

/// The task of a merge, which is the payload of its target.
enum Merge<S> {
    Gathered(Vec<Payload>),
    Adding(S),
    Done(Contents),
}

impl<S: Sum> Task for Merge<S> {
    fn take_gathered(&mut self, sources: &mut [Payload]) {
        if let Merge::Gathered(payloads) = self {
            payloads.extend(sources.iter_mut().map(Payload::take));
        }
    }

    fn advance(&mut self, step: &mut Step<'_>, _: &mut Budget) -> CommandResult<Next> {
        if let Merge::Gathered(payloads) = self {
            *self = Merge::Adding(S::begin(&step.args, payloads)?);
            // A short merge ends here, without a further round of messages.
            let budget = &mut Budget::new(step.context.limits().step);
            self.visit(&mut step.context, &step.args, budget)?;
        }
        Ok(if matches!(self, Merge::Done(_)) {
            Next::Done
        } else {
            Next::Visit
        })
    }

    fn visit(
        &mut self,
        context: &mut ShardContext<'_>,
        args: &Args<'_>,
        budget: &mut Budget,
    ) -> CommandResult {
        if let Merge::Adding(sum) = self
            && let Some(merged) = sum.add_some(context, args, budget)?
        {
            *self = Merge::Done(merged);
        }
        Ok(())
    }
}

/// A merge takes locks unless it is known to need only one step.
fn pace<S: Sum>(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    access: DataAccess,
) -> CommandResult<Pace> {
    let possible_counts = 1..=(args.len() - FIRST_SOURCE) as i64;
    let Some(count) = parse_int(args.at(COUNT)).filter(|count| possible_counts.contains(count))
    else {
        return Ok(Pace::AtOnce);
    };
    if access == DataAccess::Later {
        return Ok(Pace::UnderLocks);
    }
    let db = context.db();
    let shard = &*context.shard();
    let keys = args.few(FIRST_SOURCE, count as usize).iter();
    let work: usize = keys
        .filter_map(|key| shard.hot_value_as(db, key))
        .map(S::work)
        .sum();
    Ok(if work > shard.limits.step + count as usize * LOCK_WORK {
        Pace::UnderLocks
    } else {
        Pace::AtOnce
    })
}

fn gather<S: Sum>(context: &mut ShardContext<'_>, args: &Args<'_>, key: usize) -> Payload {
    let payload = S::gather(context, args, key).unwrap_or_else(Payload::Refused);
    if key == TARGET {
        return Payload::Task(Box::new(Merge::<S>::Gathered(vec![payload])));
    }
    payload
}

fn decide<S: Sum>(
    _: &Args<'_>,
    payloads: &mut [Payload],
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let mut task = payloads[0].take();
    payloads.fill_with(Payload::default);
    if let Payload::Refused(error) = task {
        return Err(error);
    }
    let Some(Merge::Done(merged)) = task.as_custom_mut::<Merge<S>>() else {
        unreachable!("the decision follows the task's last step")
    };
    payloads[0] = payload_of(merged.clone());
    reply.ok();
    Ok(())
}

fn apply(context: &mut ShardContext<'_>, key: &[u8], payload: Payload, event: &'static str) {
    let Payload::Value(Parcel {
        value: Value::Paged(merged),
        ..
    }) = payload
    else {
        return;
    };
    if let Ok(Some(mut target)) = context.edit::<Paged>(key) {
        target.contents = merged.contents;
        target.commit(Event::module(event));
        return;
    }
    store(context, key, merged.contents, event);
}

/// Returns the weight of each source.
fn parse_weights(args: &Args<'_>) -> CommandResult<Vec<i64>> {
    let count = match parse_int(args.at(COUNT)) {
        Some(count @ 1..) => count as usize,
        Some(_) => return Err(CommandError::new("CMS: Number of keys must be positive")),
        None => return Err(CommandError::new("CMS: invalid numkeys")),
    };
    let end = FIRST_SOURCE + count;
    if end == args.len() {
        return Ok(vec![1; count]);
    }
    match (FIRST_SOURCE..args.len()).rfind(|at| args.is(*at, "weights")) {
        Some(at) if at == end && args.len() - at - 1 == count => {
            let weights: Option<_> = args.skip(at + 1).iter().map(parse_int).collect();
            weights.ok_or(CommandError::new("CMS: invalid weight value"))
        }
        Some(_) => Err(CommandError::new("CMS: wrong number of keys/weights")),
        None => Err(CommandError::new("CMS: wrong number of keys")),
    }
}

const OVERFLOW: CommandError = CommandError::new("CMS: MERGE overflow");

struct CountMinSum {
    /// With their weights.
    sources: Vec<(CountMin, i64)>,
    /// A sketch with the pages so far.
    sum: Value,
    /// The part of the sum that has gone to the tier.
    shed: Progress,
}

fn want_source(value: &Contents, key: &KeyUse<'_>, wants: &mut Wants) -> CommandResult {
    if let Contents::CountMin(sketch) = value
        && key.at != TARGET
        && sketch
            .cells()
            .len()
            .saturating_mul(key.args.len() - FIRST_SOURCE)
            <= MAX_NAMED_BYTES
    {
        wants.need_cells(sketch.cells(), 0..usize::MAX);
    }
    Ok(())
}

fn weighted(sources: &[(CountMin, i64)]) -> Vec<Weighted<'_>> {
    sources
        .iter()
        .map(|(sketch, weight)| Weighted {
            sketch,
            weight: *weight,
        })
        .collect()
}

impl Sum for CountMinSum {
    type Source = CountMin;

    fn work(source: &CountMin) -> usize {
        source.merge_work()
    }

    fn gather(
        context: &mut ShardContext<'_>,
        args: &Args<'_>,
        key: usize,
    ) -> CommandResult<Payload> {
        let Some(sketch) = context.read_as::<CountMin>(args.at(key))?.cloned() else {
            return Ok(Payload::Nothing);
        };
        if key == TARGET && sketch.cells().len() > room(context).max(MAX_UNCHECKED_BYTES) {
            return Err(TOO_LARGE);
        }
        Ok(payload_of(Contents::CountMin(sketch)))
    }

    fn begin(args: &Args<'_>, payloads: &[Payload]) -> CommandResult<Self> {
        let weights = parse_weights(args)?;
        let grid = sketch_in::<CountMin>(&payloads[0])?
            .ok_or(NO_SKETCH)?
            .grid();
        let mut sources = Vec::with_capacity(weights.len());
        for (payload, weight) in payloads[1..].iter().zip(weights) {
            let sketch = sketch_in::<CountMin>(payload)?.ok_or(NO_SKETCH)?;
            if sketch.grid() != grid {
                return Err(CommandError::new("CMS: width/depth is not equal"));
            }
            sources.push((sketch.clone(), weight));
        }
        let sum = CountMin::begin_merge(grid, &weighted(&sources)).ok_or(OVERFLOW)?;
        Ok(CountMinSum {
            sources,
            sum: Contents::CountMin(sum).into(),
            shed: Progress::default(),
        })
    }

    fn add_some(
        &mut self,
        context: &mut ShardContext<'_>,
        args: &Args<'_>,
        budget: &mut Budget,
    ) -> CommandResult<Option<Contents>> {
        let model = &self.sources[0].0;
        let len = model.cells().len();
        let page_work = model.merge_work() / model.cells().page_count() * self.sources.len();
        let may_be_refused = !context.caller().applies();
        let shard = context.shard();
        let goes_cold = shard.tier.is_some()
            && (1..len as u64).contains(&(shard.limits.max_memory / HOT_SHARE));
        loop {
            let sum = self
                .sum
                .collection_mut()
                .and_then(CountMin::of_mut)
                .expect("it was made as such");
            let at = sum.cells().len();
            if at == len {
                return Ok(Some(Contents::CountMin(std::mem::take(sum))));
            }
            if budget.is_spent() {
                return Ok(None);
            }
            for ((source, _), key) in self.sources.iter_mut().zip(args.skip(FIRST_SOURCE).iter()) {
                if let Some(piece) = advance_reader(source.cells_mut(), at) {
                    shard.load_piece_blocking(key, &piece)?;
                    budget.spend(READ_WORK);
                }
            }
            sum.merge_page(&weighted(&self.sources)).ok_or(OVERFLOW)?;
            budget.spend(page_work);
            let is_stuck =
                goes_cold && !shard.shed_blocking(args.at(TARGET), &mut self.sum, &mut self.shed);
            if is_stuck
                && may_be_refused
                && self.sum.as_ref().collection_bytes() as u64 > shard.limits.max_memory
            {
                return Err(TOO_LARGE);
            }
        }
    }
}

#[derive(Default)]
struct DigestOptions {
    compression: Option<u32>,
    /// True if the observations of the target are dropped.
    overrides: bool,
}

impl DigestOptions {
    fn parse(args: &Args<'_>) -> CommandResult<DigestOptions> {
        let end = FIRST_SOURCE + parse_positive(args.at(COUNT), "numkeys")? as usize;
        if end > args.len() {
            return Err(wrong_arity(args));
        }
        let mut options = DigestOptions::default();
        let mut words = args.skip(end).iter();
        while let Some(word) = words.next() {
            if word.eq_ignore_ascii_case(b"override") {
                options.overrides = true;
            } else if word.eq_ignore_ascii_case(b"compression") {
                let number = words.next().ok_or_else(|| wrong_arity(args))?;
                options
                    .compression
                    .get_or_insert(parse_positive(number, "compression parameter")?);
            } else {
                return Err(WRONG_KEYWORD);
            }
        }
        Ok(options)
    }
}

struct DigestSum {
    sources: Vec<TDigest>,
    sum: TDigest,
    next_source: usize,
}

impl Sum for DigestSum {
    type Source = TDigest;

    fn work(source: &TDigest) -> usize {
        source.merge_work()
    }

    fn gather(
        context: &mut ShardContext<'_>,
        args: &Args<'_>,
        key: usize,
    ) -> CommandResult<Payload> {
        if key == TARGET
            && let Some(compression) = DigestOptions::parse(args)?.compression
        {
            check_compression(context, compression)?;
        }
        let Some(digest) = context.read_as::<TDigest>(args.at(key))? else {
            return Ok(Payload::Nothing);
        };
        Ok(payload_of(Contents::TDigest(digest.clone())))
    }

    fn begin(args: &Args<'_>, payloads: &[Payload]) -> CommandResult<Self> {
        let options = DigestOptions::parse(args)?;
        let kept = sketch_in::<TDigest>(&payloads[0])?.filter(|_| !options.overrides);
        let mut sources = Vec::from_iter(kept.cloned());
        let mut highest = 0;
        for payload in &payloads[1..] {
            let source = sketch_in::<TDigest>(payload)?.ok_or(NO_DIGEST)?;
            highest = highest.max(source.compression());
            sources.push(source.clone());
        }
        let compression = options.compression.or(kept.map(TDigest::compression));
        let sum = TDigest::new(compression.unwrap_or(highest)).ok_or(TOO_FINE)?;
        Ok(DigestSum {
            sources,
            sum,
            next_source: 0,
        })
    }

    fn add_some(
        &mut self,
        _: &mut ShardContext<'_>,
        _: &Args<'_>,
        budget: &mut Budget,
    ) -> CommandResult<Option<Contents>> {
        while let Some(source) = self.sources.get(self.next_source) {
            if budget.is_spent() {
                return Ok(None);
            }
            self.sum
                .merge_source(&self.sources, self.next_source)
                .ok_or_else(|| digest_error("overflow detected"))?;
            budget.spend(source.merge_work());
            self.next_source += 1;
        }
        Ok(Some(Contents::TDigest(std::mem::take(&mut self.sum))))
    }
}
