//! The cold chunks of a series that commands touch. Each row names one of these functions.

use super::add::parse_span;
use super::selection::Selected;
use super::words_from;
use engine::command::args::Args;
use engine::command::error::CommandResult;
use engine::command::relation::WideCall;
use engine::command::table::table;
use engine::command::value_use::{KeyUse, Needs};
use engine::series::options::{self, Wanted};
use engine::series::range::{Direction, Range};
use engine::value::piece::Wants;
use engine::value::series::Series;

/// Bytes at the start of a range that are loaded before it runs, and stay for later commands. The range reads the rest through its
/// own copies, a few at a time.
const RANGE_BYTES: usize = 2 << 20;
/// The same for each series of a query.
const QUERY_BYTES: usize = 128 << 10;

fn want_range(series: &Series, range: &Range, max_bytes: usize, wants: &mut Wants) {
    wants.are_optional = true;
    for chunk in range.decoded_chunks(series) {
        if wants.touched_bytes() >= max_bytes {
            break;
        }
        series.want_chunk(chunk.head().first.time, wants);
    }
}

/// For a change at `time`: its chunk, and those from which the rules compute its buckets again.
fn want_change(series: &Series, time: u64, wants: &mut Wants) {
    if series.is_newest(time) {
        return;
    }
    series.want_chunk(time, wants);
    for rule in series.settings().rules() {
        let bucket = rule.grid.bucket(time);
        series.want_chunk(bucket.from.max(series.retention_start()), wants);
        series.want_chunk(bucket.to, wants);
        if rule.aggregator.needs_samples() {
            series.want_span(bucket, wants);
        }
    }
}

pub(super) fn added(series: &Series, key: &KeyUse<'_>, wants: &mut Wants) -> CommandResult {
    // `*` may be the time of the newest sample.
    let newest = series.newest().unwrap_or_default().time;
    want_change(
        series,
        options::timestamp(key.args.get(key.at + 1).unwrap_or_default(), newest)?,
        wants,
    );
    Ok(())
}

pub(super) fn shifted(series: &Series, _: &KeyUse<'_>, wants: &mut Wants) -> CommandResult {
    want_change(series, series.newest().unwrap_or_default().time, wants);
    Ok(())
}

pub(super) fn deleted(series: &Series, key: &KeyUse<'_>, wants: &mut Wants) -> CommandResult {
    let span = parse_span(key.args)?;
    for time in [span.from.saturating_sub(1), span.from, span.to] {
        want_change(series, time, wants);
    }
    Ok(())
}

pub(super) fn described(series: &Series, _: &KeyUse<'_>, wants: &mut Wants) -> CommandResult {
    if series.retention_start() > 0 {
        series.want_chunk(series.retention_start(), wants);
    }
    Ok(())
}

pub(super) fn in_range(
    series: &Series,
    key: &KeyUse<'_>,
    direction: Direction,
    wants: &mut Wants,
) -> CommandResult {
    want_range(
        series,
        &options::range(&words_from(key.args, 2), direction)?,
        RANGE_BYTES,
        wants,
    );
    Ok(())
}

/// For a subtask of the query that `parse` reads.
pub(super) fn selected(
    parse: fn(&Args<'_>) -> CommandResult<Selected>,
    series: &Series,
    key: &KeyUse<'_>,
    wants: &mut Wants,
) -> CommandResult {
    let request = parse(&WideCall::of(key.args).args)?.request;
    if let Wanted::Range(range) = &request.wanted
        && request.filter.admits(&series.settings().labels)
    {
        want_range(series, range, QUERY_BYTES, wants);
    }
    Ok(())
}

/// Asks the row of the command that a wide one stands for. A write to a source touches its targets at about the same times.
pub(super) fn of_wide(series: &Series, key: &KeyUse<'_>, wants: &mut Wants) -> CommandResult {
    let WideCall { command, args, .. } = WideCall::of(key.args);
    let row = table().row(command);
    let settings = series.settings();
    if let (Needs::Series(want), [spec]) = (row.needs(), row.keys) {
        spec.each(&args, &mut |at| {
            if *args.at(at) == *settings.key
                || row.effect().is_some() && settings.source() == Some(args.at(at))
            {
                // One wrong sample of TS.MADD does not stop the others.
                _ = want(
                    series,
                    &KeyUse {
                        args: &args,
                        at,
                        ..*key
                    },
                    wants,
                );
            }
        });
    }
    Ok(())
}
