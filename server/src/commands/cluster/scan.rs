//! CLUSTERSCAN: iterates over the keys of a whole cluster, slot by slot.
//!
//! A cursor is `process-{tag}-position`. It is routed like a key, so its tag leads to the owner of the slot. A position has a meaning
//! only in the process that returned it. Any other begins the slot again.
//!
//! FORWARD SCAN works in the same way. Its cursor is a number: 16 bits of slot, 32 of position, 16 of process. The client of
//! `plain-port` gets only the upper half of that position, so a call ends where the lower half is 0.

use std::sync::{Arc, LazyLock};

use cluster::slots::{Slot, SlotSet};
use engine::command::args::{Args, OwnedArgs};
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Known, Needs, Route};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::commands::generic::scan_options::{COUNT, MATCH, ScanOptions, cursor};
use engine::resp::reply::ReplyWriter;
use engine::shard::DbIndex;

use super::{Done, read_slot, require_cluster, served_slots};
use crate::commands::call::{Answered, Call, Handler};
use crate::commands::row::row;
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::core::waiting::Waiting;
use engine::table::hash::hash;

pub(super) const CLUSTERSCAN: Command = Command {
    acl: Acl::KEYSPACE,
    keys: &[KeySpec::at(1, KeyFlags::NOT_KEY)],
    tips: &[
        "nondeterministic_output",
        "request_policy:special",
        "response_policy:special",
    ],
    ..row(
        Head::read("clusterscan", Needs::Value, Route::Cluster).known_as(Known::ClusterScan),
        &Handler(scan),
        Arity::AtLeast(2),
        Flags::READONLY.union(Flags::NOSCRIPT),
        Docs::new(
            "cluster",
            "9.1.0",
            "O(1) for each call",
            "Iterates over the keys of all nodes",
        )
        .arguments(&[
            Argument::new("cursor", ArgumentKind::String),
            MATCH,
            COUNT,
            Argument::new("type", ArgumentKind::String)
                .token("TYPE")
                .optional(),
            Argument::new("slot", ArgumentKind::Integer)
                .token("SLOT")
                .optional(),
        ]),
    )
};

/// A position has its slot above this number of bits.
const WITHIN_SLOT: u32 = 48;

/// The bits of a numeric cursor that name the process.
const PROCESS_BITS: u64 = 0xffff;

/// FORWARD SCAN ends at multiples of this position.
const NUMERIC_STEP: u64 = 1 << 32;

/// For each slot, a number that belongs to it as a hash tag.
static TAGS: LazyLock<Vec<u32>> = LazyLock::new(|| {
    let (mut tags, mut missing) = (vec![0; Slot::COUNT.into()], Slot::COUNT);
    let mut number = 0_u32;
    while missing > 0 {
        number += 1;
        let tag = &mut tags[Slot::of(number.to_string().as_bytes()).index()];
        if *tag == 0 {
            (*tag, missing) = (number, missing - 1);
        }
    }
    tags
});

/// The constant part of a call.
struct Request {
    /// The options of SCAN.
    options: OwnedArgs,
    /// The option SLOT.
    only: Option<Slot>,
    db: DbIndex,
    /// True for FORWARD SCAN.
    is_numeric: bool,
}

/// The progress of a call.
#[derive(Clone, Copy)]
struct Progress {
    position: u64,
    /// Number of keys that it may still visit; 0 if it is over.
    left: u64,
}

impl Progress {
    fn slot(self) -> Option<Slot> {
        Slot::new((self.position >> WITHIN_SLOT) as u16)
    }
}

fn start_of(slot: usize) -> u64 {
    (slot as u64) << WITHIN_SLOT
}

fn process_name(context: &CoreContext) -> &str {
    &context.process.run_id[..8]
}

fn scan(call: &mut Call<'_>, args: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    require_cluster(call)?;
    let (mut options, mut only) = (OwnedArgs::new(), None);
    for at in (2..args.len()).step_by(2) {
        let value = args.get(at + 1).ok_or(CommandError::SYNTAX)?;
        match args.is(at, "slot") {
            true => only = Some(read_slot(value)?),
            false => [args.at(at), value]
                .into_iter()
                .for_each(|word| options.push(word)),
        }
    }
    let left = ScanOptions::parse(&options.as_args(), 0, true)?.count;
    let position = match args.at(1) {
        b"0" => start_of(only.map_or(0, Slot::index)),
        cursor => read_cursor(&call.core.context, cursor)
            .ok_or(CommandError::new("ERR Invalid cursor"))?,
    };
    let progress = Progress { position, left };
    if only.is_some() && only != progress.slot() {
        return Err(CommandError::new(
            "ERR Cursor slot mismatch with SLOT argument",
        ));
    }
    let request = Arc::new(Request {
        options,
        only,
        db: call.connection.db,
        is_numeric: false,
    });
    continue_scan(
        &mut call.core.context,
        request,
        progress,
        Vec::new(),
        call.waiting,
    );
    Ok(Answered::Later)
}

/// The slot in which FORWARD SCAN continues.
pub(crate) fn slot_of_cursor(word: &[u8]) -> Result<Slot, CommandError> {
    Slot::new((cursor(word)? >> WITHIN_SLOT) as u16).ok_or(CommandError::new("ERR invalid cursor"))
}

/// Never 0, as the cursor 0 ends a scan.
fn process_bits(context: &CoreContext) -> u64 {
    u64::from_str_radix(process_name(context), 16).unwrap_or(0) % PROCESS_BITS + 1
}

/// SCAN for a client of `plain-port`. It stops before a slot of which some keys have left.
pub(crate) fn scan_by_slots(call: &mut Call<'_>, args: &Args<'_>) -> Done {
    let (number, slot) = (cursor(args.at(1))?, slot_of_cursor(args.at(1))?);
    let position = match number & PROCESS_BITS == process_bits(&call.core.context) {
        true => number & !PROCESS_BITS,
        false => start_of(slot.index()),
    };
    let left = ScanOptions::parse(args, 2, true)?.count;
    let request = Arc::new(Request {
        options: OwnedArgs::copy(&args.skip(2)),
        only: None,

        db: call.connection.db,
        is_numeric: true,
    });
    let (context, progress) = (&mut call.core.context, Progress { position, left });
    continue_scan(context, request, progress, Vec::new(), call.waiting);
    Ok(Answered::Later)
}

fn read_cursor(context: &CoreContext, cursor: &[u8]) -> Option<u64> {
    let (process, rest) = str::from_utf8(cursor).ok()?.split_once("-{")?;
    let within: u64 = rest.split_once("}-")?.1.parse().ok()?;
    let is_own = process == process_name(context) && within < start_of(1);
    Some(start_of(Slot::of(cursor).index()) + if is_own { within } else { 0 })
}

/// Lets the core of the next slot visit keys, and then the next core, until the call is over.
fn continue_scan(
    context: &mut CoreContext,
    request: Arc<Request>,
    progress: Progress,
    mut keys: Vec<Box<[u8]>>,
    waiting: Waiting,
) {
    let home = progress.slot().map_or(context.me(), |slot| {
        context.engine.placement().of_slot(slot)
    });
    let shared = request.clone();
    let task = move |core: &mut ServerCore| visit(core, &shared, progress);
    context.ask_one(home, task, move |core, (progress, found)| {
        keys.extend(found);
        if progress.left > 0 {
            return continue_scan(&mut core.context, request, progress, keys, waiting);
        }
        let next = progress
            .slot()
            .filter(|slot| request.only.is_none_or(|only| only == *slot));
        let (process, within) = (process_name(&core.context), progress.position % start_of(1));
        let cursor = next.map_or("0".to_owned(), |slot| match request.is_numeric {
            true => (progress.position & !PROCESS_BITS | process_bits(&core.context)).to_string(),
            false => format!("{process}-{{{}}}-{within}", TAGS[slot.index()]),
        });
        core.reply_to(waiting, |_, reply| {
            reply.array(2);
            reply.bulk(cursor.as_bytes());
            reply.array(keys.len());
            keys.iter().for_each(|key| reply.bulk(key));
            Ok(())
        });
    });
}

impl Request {
    /// The slots that this call may visit now. Each core decides that anew, as a slot may have left
    /// since the call began.
    fn slots(&self, core: &ServerCore) -> SlotSet {
        let mut slots = served_slots(core);
        if self.is_numeric {
            if core.context.process.replication.following.is_replica() {
                return SlotSet::default();
            }
            let moving = core.cluster.iter().flat_map(|it| it.view.migrating.keys());
            moving.for_each(|slot| _ = slots.remove(*slot));
        }
        match self.only {
            Some(only) => slots.intersection(&SlotSet::range(only, only)),
            None => slots,
        }
    }

    /// The first position from `position` on that a cursor can name.
    fn round_up(&self, position: u64) -> u64 {
        position.next_multiple_of(if self.is_numeric { NUMERIC_STEP } else { 1 })
    }
}

/// Visits keys while their slots belong to this core.
fn visit(
    core: &ServerCore,
    request: &Request,
    mut progress: Progress,
) -> (Progress, Vec<Box<[u8]>>) {
    let (context, slots) = (&core.context, request.slots(core));
    let options = ScanOptions::parse(&request.options.as_args(), 0, true).unwrap_or_default();
    let (shard, mut keys) = (context.engine.shard_ref(), Vec::new());
    while let Some(slot) = progress.slot().filter(|slot| slots.contains(*slot)) {
        let last_step = (progress.left == 0).then(|| request.round_up(progress.position));
        if last_step == Some(progress.position)
            || context.engine.placement().of_slot(slot) != context.me()
        {
            return (progress, keys);
        }
        let end = slot.index() + 1;
        let position_of =
            |key: &[u8]| start_of(slot.index()) | hash(key, shard.seed()) >> (64 - WITHIN_SLOT);
        let next = shard
            .database(request.db)
            .scan(progress.position, end as u16, &mut |entry| {
                progress.left = progress.left.saturating_sub(1);
                if last_step.is_none_or(|until| position_of(entry.key()) < until)
                    && entry.expiry().is_none_or(|at| at > context.now)
                    && options.matches(entry.key())
                    && options.matches_type(entry.value_type().name())
                {
                    keys.push(entry.key().into());
                }
            });
        let until = last_step.unwrap_or(start_of(end));
        progress.position = if next == 0 { until } else { next.min(until) };
    }
    (
        Progress {
            left: 0,
            ..progress
        },
        keys,
    )
}
