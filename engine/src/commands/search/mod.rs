//! `FT.*`: the rows of the commands that the crate [`search`] implements.

mod define;
mod read;
mod suggestions;

use search::schema::Definition;

use crate::command::error::CommandError;
use crate::command::flags::{Acl, Flags};
use crate::command::head::Head;
use crate::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use crate::resp::args::Args;
use crate::shard::context::ShardContext;
pub use define::{deleting_change, public_name};

pub(super) const FAMILY: &[&Command] = &[
    &define::CREATE,
    &define::ALTER,
    &define::DROPINDEX,
    &define::DROP,
    &define::ALIASADD,
    &define::ALIASUPDATE,
    &define::ALIASDEL,
    &define::SYNUPDATE,
    &define::APPLY,
    &define::PURGE,
    &read::SEARCH,
    &read::AGGREGATE,
    &read::HYBRID,
    &read::PROFILE,
    &read::INFO,
    &read::TAGVALS,
    &read::CURSOR,
    &read::PART,
    &read::LIST,
    &read::EXPLAIN,
    &read::EXPLAINCLI,
    &read::SYNDUMP,
    &suggestions::SUGADD,
    &suggestions::SUGGET,
    &suggestions::SUGDEL,
    &suggestions::SUGLEN,
];

type Done<T = ()> = Result<T, CommandError>;

const INDEX: Argument = text("index");
const OPTIONS: Argument = text("option").optional().multiple();

const fn text(name: &'static str) -> Argument {
    Argument::new(name, ArgumentKind::String)
}

const fn docs(
    complexity: &'static str,
    summary: &'static str,
    arguments: &'static [Argument],
) -> Docs {
    Docs::new("search", "8.0.0", complexity, summary).arguments(arguments)
}

const fn row(head: Head, arity: Arity, flags: Flags, run: Run, docs: Docs) -> Command {
    Command {
        head,
        arity,
        flags,
        acl: Acl::SEARCH,
        keys: &[],
        tips: &["dont_cache"],
        docs,
        run,
        subcommands: &[],
    }
}

/// Checks that the caller may read, or with `writes` change, every key that the index could have. This
/// happens on the shard, so it concerns the very definition that the command then uses.
fn check_access(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    definition: &Definition,
    writes: bool,
) -> Done {
    let (user, permits) = (context.caller().user, &context.shard().indexes.host.permits);
    match user.is_none_or(|user| {
        definition
            .prefixes
            .iter()
            .all(|prefix| permits(user, args, prefix, writes))
    }) {
        true => Ok(()),
        false => Err(CommandError::new(
            "NOPERM User does not have the required permissions to query the index",
        )),
    }
}
