//! TS.MGET, TS.MRANGE, TS.MREVRANGE and TS.QUERYINDEX: the rows of the commands that a [`selection`] runs.

use super::selection::{Selected, Selection};
use super::*;
use engine::command::head::{Needs, Route};
use engine::command::traits::Traits;
use engine::series::filter::Filter;
use engine::series::options::{Request, Wanted};
use engine::series::range::Direction;

const PER_SERIES: &str = "O(N) for N series, in steps";
const PER_SAMPLE: &str = "O(N) for N samples, in steps";

/// The row of a query that `$parse` reads.
macro_rules! query {
    ($name:expr, $route:expr, $words:expr, $parse:expr, $docs:expr $(,)?) => {{
        const PARSE: fn(&Args<'_>) -> CommandResult<Selected> = $parse;
        const NEEDS: Needs =
            Needs::Series(|series, key, wants| pieces::selected(PARSE, series, key, wants));
        const SUBTASKS: Relation = related::relation(&Command {
            head: Head::read("wide query", NEEDS, Route::Refused),
            ..related::READ
        });
        Command {
            head: Head::read($name, Needs::Nothing, $route).relating(&SUBTASKS),
            arity: Arity::AtLeast($words),
            flags: Flags::READONLY,
            acl: Acl::TIMESERIES,
            keys: &[],
            tips: &["dont_cache"],
            docs: $docs,
            run: Run::Task(|context, args, _| Ok(Selection::new(PARSE(args)?, context))),
            subcommands: &[],
        }
    }};
}

pub(super) const MGET: Command = query!(
    "ts.mget",
    Route::Search,
    3,
    |args| parse(b"mget", args),
    docs(
        PER_SERIES,
        "Returns the newest samples of the time series with certain labels",
        syntax::MGET,
    ),
);

pub(super) const MRANGE: Command = query!(
    "ts.mrange",
    Route::Search,
    4,
    |args| parse(b"mrange", args),
    docs(
        PER_SAMPLE,
        "Returns or aggregates a range of the time series with certain labels",
        syntax::MRANGE,
    ),
);

pub(super) const MREVRANGE: Command = query!(
    "ts.mrevrange",
    Route::Search,
    4,
    |args| parse(b"mrevrange", args),
    docs(
        PER_SAMPLE,
        "Returns or aggregates a range of the time series with certain labels, newest first",
        syntax::MRANGE,
    ),
);

pub(super) const QUERYINDEX: Command = query!(
    "ts.queryindex",
    Route::Search,
    2,
    |args| parse(b"queryindex", args),
    docs(
        PER_SERIES,
        "Returns the keys of the time series with certain labels",
        &[syntax::CONDITIONS],
    ),
);

pub(super) const PART: Command = {
    let row = query!(
        "_ts.part",
        Route::ByKey,
        3,
        |args| {
            Ok(Selected {
                is_for_node: true,
                ..parse(args.at(1), &args.skip(1))?
            })
        },
        docs(
            PER_SAMPLE,
            "Runs this node's part of another node's query over time series",
            &[text("query"), OPTIONS],
        )
        .internal()
    );
    Command {
        head: row.head.with(Traits::FROM_NODES),
        flags: row.flags.union(Flags::ADMIN).union(Flags::NOSCRIPT),
        ..row
    }
};

/// The first argument of `_TS.PART` for a query, which does not depend on `rename-command`.
pub(super) fn kind_of(request: &Request) -> &'static [u8] {
    match &request.wanted {
        Wanted::Key => b"queryindex",
        Wanted::Newest => b"mget",
        Wanted::Range(range) if range.direction == Direction::Forward => b"mrange",
        Wanted::Range(_) => b"mrevrange",
    }
}

fn parse(kind: &[u8], args: &Args<'_>) -> CommandResult<Selected> {
    let words = words_from(args, 1);
    let request = match kind {
        b"queryindex" => Request::new(Filter::parse(&words)?, Wanted::Key),
        b"mget" => Request::parse(&words, None)?,
        b"mrange" => Request::parse(&words, Some(Direction::Forward))?,
        b"mrevrange" => Request::parse(&words, Some(Direction::Reverse))?,
        _ => return Err(CommandError::SYNTAX),
    };
    Ok(Selected {
        request,
        is_for_node: false,
    })
}
