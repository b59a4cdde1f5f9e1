//! The pieces of a stream that commands touch. Each row names one of these functions.

use super::id_argument::{end, id, start};
use super::read_caps::{count_to_gather, history};
use super::read_options::{Position, ReadOptions, Reader};
use super::trim_option::{Options, Purpose};
use super::{auto_claim, info, range};
use engine::command::args::Args;
use engine::command::error::CommandResult;
use engine::command::value_use::KeyUse;
use engine::value::piece::Wants;
use engine::value::stream::Stream;
use engine::value::stream::group::Group;
use engine::value::stream::id::StreamId;

pub(super) fn none(_: &Stream, _: &KeyUse<'_>, _: &mut Wants) -> CommandResult {
    Ok(())
}

pub(super) fn described(stream: &Stream, key: &KeyUse<'_>, wants: &mut Wants) -> CommandResult {
    let count = info::full_count(key.args)?.unwrap_or(0);
    stream.want_range(StreamId::MIN, StreamId::MAX, count, wants);
    Ok(())
}

pub(super) fn trimmed_by_add(
    stream: &Stream,
    key: &KeyUse<'_>,
    wants: &mut Wants,
) -> CommandResult {
    Options::parse(key.args, Purpose::Add, true)?.want_pieces(stream, key, wants);
    Ok(())
}

pub(super) fn trimmed(stream: &Stream, key: &KeyUse<'_>, wants: &mut Wants) -> CommandResult {
    Options::parse(key.args, Purpose::Trim, true)?.want_pieces(stream, key, wants);
    Ok(())
}

pub(super) fn in_range(stream: &Stream, key: &KeyUse<'_>, wants: &mut Wants) -> CommandResult {
    let (first, last) = (start(key.args.at(2))?, end(key.args.at(3))?);
    stream.want_range(first, last, range::count(key.args)?, wants);
    Ok(())
}

pub(super) fn in_reverse_range(
    stream: &Stream,
    key: &KeyUse<'_>,
    wants: &mut Wants,
) -> CommandResult {
    let (first, last) = (start(key.args.at(3))?, end(key.args.at(2))?);
    stream.want_range_back(first, last, range::count(key.args)?, wants);
    Ok(())
}

pub(super) fn deleted(stream: &Stream, key: &KeyUse<'_>, wants: &mut Wants) -> CommandResult {
    ids(key.args).for_each(|id| stream.want_deletion(id, wants));
    Ok(())
}

pub(super) fn by_ids(stream: &Stream, key: &KeyUse<'_>, wants: &mut Wants) -> CommandResult {
    ids(key.args).for_each(|id| stream.want_entry(id, wants));
    Ok(())
}

pub(super) fn claimed(stream: &Stream, key: &KeyUse<'_>, wants: &mut Wants) -> CommandResult {
    auto_claim::want_pieces(key.args, stream, wants)
}

pub(super) fn read(stream: &Stream, key: &KeyUse<'_>, wants: &mut Wants) -> CommandResult {
    let options = ReadOptions::parse(key.args, Reader::Anybody)?;
    if options.keys().contains(&key.at)
        && let Position::After(id) = options.position(key.args, key.at, Reader::Anybody)?
    {
        let want = |most, wants: &mut Wants| stream.want_after(id, most, wants);
        want_gathered(&options, stream, None, Position::After(id), &want, wants);
    }
    Ok(())
}

pub(super) fn read_by_group(stream: &Stream, key: &KeyUse<'_>, wants: &mut Wants) -> CommandResult {
    let KeyUse { args, at, .. } = *key;
    let options = ReadOptions::parse(args, Reader::Member)?;
    let Some(group) = stream
        .group(options.group)
        .filter(|_| options.keys().contains(&at))
    else {
        return Ok(());
    };
    let position = options.position(args, at, Reader::Member)?;
    let want = |most: usize, wants: &mut Wants| {
        if let Position::After(id) = position {
            let pending = history(group, options.consumer, id).take(most);
            return pending.for_each(|id| stream.want_entry(id, wants));
        }
        // Each mention of a key continues where the one before it has ended.
        let mentions = (options.first_key..=at).filter(|other| args.at(*other) == args.at(at));
        let most = most.saturating_mul(mentions.count());
        if options.claim.is_some() {
            let idle = group
                .longest_idle()
                .filter(|(id, _)| stream.may_have_entry(*id));
            idle.take(most)
                .for_each(|(id, _)| stream.want_entry(id, wants));
        }
        stream.want_after(group.last_delivered, most, wants);
    };
    want_gathered(&options, stream, Some(group), position, &want, wants);
    Ok(())
}

/// Calls `want` with the number of entries that a read gathers. With `MAXSIZE` only the entries can tell that number, so it
/// is doubled while they are in memory and too few. The tier asks again when it has read the pieces that were lacking.
fn want_gathered(
    options: &ReadOptions<'_>,
    stream: &Stream,
    group: Option<&Group>,
    position: Position,
    want: &dyn Fn(usize, &mut Wants),
    wants: &mut Wants,
) {
    let mut trial = *options;
    if options.caps.bytes.is_some() {
        trial.most = 1;
    }
    want(trial.most, wants);
    while trial.most < options.most
        && wants.needed.is_empty()
        && count_to_gather(&trial, stream, group, position) == trial.most
    {
        trial.most = options.most.min(trial.most * 2);
        wants.ahead.clear();
        want(trial.most, wants);
    }
}

/// A number or name that looks like an id costs a needless read at worst.
fn ids(args: &Args<'_>) -> impl Iterator<Item = StreamId> {
    (2..args.len()).filter_map(|at| id(args.at(at)).ok())
}
