//! COMMAND LIST: lists the names of commands and subcommands.

use crate::command::args::Args;
use crate::command::error::CommandError;
use crate::command::listing::is_listed;
use crate::command::table::{CommandId, table};
use crate::key::glob::{Case, matches};
use crate::resp::reply::ReplyWriter;
use crate::session::{Done, built_in};

enum Filter<'a> {
    Everything,
    Module(&'a [u8]),
    Category(&'a [u8]),
    Pattern(&'a [u8]),
}

impl Filter<'_> {
    fn admits(&self, id: CommandId) -> bool {
        match self {
            Filter::Everything => true,
            Filter::Module(name) => built_in::named(name)
                .is_some_and(|module| table().row(id).acl.intersects(module.commands)),
            Filter::Category(category) => table()
                .row(id)
                .acl()
                .names()
                .any(|name| name.as_bytes().eq_ignore_ascii_case(category)),
            Filter::Pattern(pattern) => matches(
                pattern,
                table().full_name(id).to_string().as_bytes(),
                Case::Ignore,
            ),
        }
    }
}

/// COMMAND LIST [FILTERBY MODULE name | ACLCAT category | PATTERN pattern]
pub(super) fn list(args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let filter = filter(args)?;
    let names: Vec<CommandId> = table()
        .ids()
        .filter(|id| is_listed(*id) && filter.admits(*id))
        .collect();
    reply.array(names.len());
    names
        .into_iter()
        .for_each(|id| reply.bulk(table().full_name(id).to_string().as_bytes()));
    Ok(())
}

fn filter<'a>(args: &Args<'a>) -> Result<Filter<'a>, CommandError> {
    match args.len() {
        2 => Ok(Filter::Everything),
        5 if args.is(2, "filterby") && args.is(3, "module") => Ok(Filter::Module(args.at(4))),
        5 if args.is(2, "filterby") && args.is(3, "aclcat") => Ok(Filter::Category(args.at(4))),
        5 if args.is(2, "filterby") && args.is(3, "pattern") => Ok(Filter::Pattern(args.at(4))),
        _ => Err(CommandError::SYNTAX),
    }
}
