//! ZSCAN: iterates over the members of a sorted set, one batch per call.

use crate::command::args::Args;
use crate::command::error::CommandError;
use crate::command::flags::Acl;
use crate::command::head::{Head, Needs, Route};
use crate::command::spec::{Argument, Command, Docs};
use crate::commands::generic::scan_options::{
    COUNT, CURSOR, MATCH, ScanOptions, cursor, open_step, walk,
};
use crate::resp::double::{DoubleText, precise_text};
use crate::resp::reply::ReplyWriter;
use crate::shard::context::ShardContext;
use crate::value::sorted_set::{Draft, SortedSet};

/// Bound on the work of a call: buckets it visits at most for each member that `COUNT` requests, even if most are empty.
const STEPS_PER_MEMBER: u64 = 10;

pub(super) const ZSCAN: Command = walk(
    Head::read("zscan", Needs::Value, Route::Cursor),
    Acl::SORTEDSET,
    Docs::new(
        "sorted-set",
        "2.8.0",
        "O(1) for each call, O(N) for a complete iteration over N members",
        "Iterates over the members and scores of a sorted set, one batch per call",
    )
    .arguments(&[
        Argument::key(),
        CURSOR,
        MATCH,
        COUNT,
        Argument::word("noscores", "NOSCORES").optional(),
    ]),
    zscan,
);

fn zscan(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let from = cursor(args.at(2))?;
    let (mut next, mut found, mut is_indexed) = (0, Draft::new(), false);
    let mut with_scores = true;
    // As Redis does, a missing key is answered before the options are parsed.
    if let Some(set) = context.read_as::<SortedSet>(args.at(1))? {
        let options;
        (options, with_scores) = ScanOptions::parse_for_pairs(args, 3, "noscores")?;
        is_indexed = set.is_indexed();
        next = walk_some(set, from, &options, &mut found);
    }
    open_step(next, found.len() * (1 + usize::from(with_scores)), reply);
    for (score, member) in found.iter() {
        reply.bulk(member);
        if !with_scores {
            continue;
        }
        // For indexed sets ZSCAN prints scores with 17 digits, unlike all other commands. Redis does the same.
        if is_indexed {
            reply.bulk(precise_text(score).as_bytes());
        } else {
            reply.bulk(DoubleText::new(score).as_bytes());
        }
    }
    Ok(())
}

/// Visits members until `COUNT` is reached. Returns the next cursor.
fn walk_some(set: &SortedSet, from: u64, options: &ScanOptions<'_>, found: &mut Draft) -> u64 {
    let (mut next, mut seen) = (from, 0);
    for _ in 0..options.count.saturating_mul(STEPS_PER_MEMBER) {
        next = set.scan_step(next, &mut |member, score| {
            seen += 1;
            member.with_bytes(|bytes| {
                if options.matches(bytes) {
                    found.push(score, bytes);
                }
            });
        });
        if next == 0 || seen >= options.count {
            break;
        }
    }
    next
}
