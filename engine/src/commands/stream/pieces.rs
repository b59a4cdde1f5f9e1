//! The pieces of a stream that each command touches. By default these are all.

use data::limits::Limits;

use super::id_argument::{end, id, start};
use super::read_options::{Position, ReadOptions, Reader};
use super::trim_option::{Options, Purpose};
use super::{auto_claim, info, range};
use crate::command::args::Args;
use crate::command::error::CommandError;
use crate::value::piece::Wants;
use crate::value::stream::Stream;
use crate::value::stream::id::StreamId;

/// Names those of `stream`, whose key is the word `at`.
pub(in crate::commands) fn want(
    command: &str,
    args: &Args<'_>,
    at: usize,
    stream: &Stream,
    limits: &Limits,
    wants: &mut Wants,
) -> Result<(), CommandError> {
    // A number or name that looks like an id costs a needless read at worst.
    let ids = (2..args.len()).filter_map(|at| id(args.at(at)).ok());
    match command {
        "xlen" | "xack" | "xpending" | "xsetid" | "xcfgset" => {}
        // Subcommands of XGROUP and XINFO.
        "create" | "setid" | "destroy" | "createconsumer" | "delconsumer" | "groups"
        | "consumers" => {}
        "stream" => {
            let count = info::full_count(args)?.unwrap_or(0);
            stream.want_range(StreamId::MIN, StreamId::MAX, count, wants);
        }
        "xadd" => Options::parse(args, Purpose::Add, true)?.want_pieces(stream, limits, wants),
        "xtrim" => Options::parse(args, Purpose::Trim, true)?.want_pieces(stream, limits, wants),
        "xrange" => {
            _ = stream.want_range(
                start(args.at(2))?,
                end(args.at(3))?,
                range::count(args)?,
                wants,
            )
        }
        "xrevrange" => stream.want_range_back(
            start(args.at(3))?,
            end(args.at(2))?,
            range::count(args)?,
            wants,
        ),
        "xread" => {
            let options = ReadOptions::parse(args, Reader::Anybody)?;
            if options.keys().contains(&at)
                && let Position::After(id) = options.position(args, at, Reader::Anybody)?
            {
                stream.want_after(id, options.most, wants);
            }
        }
        "xreadgroup" => want_for_group(args, at, stream, wants)?,
        "xdel" | "xdelex" | "xackdel" => ids.for_each(|id| stream.want_deletion(id, wants)),
        "xclaim" | "xnack" | "xidmprecord" => ids.for_each(|id| stream.want_entry(id, wants)),
        "xautoclaim" => auto_claim::want_pieces(args, stream, wants)?,
        _ => _ = stream.want_range(StreamId::MIN, StreamId::MAX, usize::MAX, wants),
    }
    Ok(())
}

fn want_for_group(
    args: &Args<'_>,
    at: usize,
    stream: &Stream,
    wants: &mut Wants,
) -> Result<(), CommandError> {
    let options = ReadOptions::parse(args, Reader::Member)?;
    let Some(group) = stream
        .group(options.group)
        .filter(|_| options.keys().contains(&at))
    else {
        return Ok(());
    };
    if let Position::After(id) = options.position(args, at, Reader::Member)? {
        if let (Some(number), Some(first)) = (group.consumers().find(options.consumer), id.next()) {
            let pending = group.consumers().at(number).pending.iter_from(first);
            pending
                .take(options.most)
                .for_each(|(id, ())| stream.want_entry(id, wants));
        }
        return Ok(());
    }
    // Each mention of a key continues where the one before it has ended.
    let mentions = (options.first_key..=at).filter(|other| args.at(*other) == args.at(at));
    let most = options.most.saturating_mul(mentions.count());
    if options.claim.is_some() {
        let idle = group
            .longest_idle()
            .filter(|(id, _)| stream.may_have_entry(*id));
        idle.take(most)
            .for_each(|(id, _)| stream.want_entry(id, wants));
    }
    stream.want_after(group.last_delivered, most, wants);
    Ok(())
}
