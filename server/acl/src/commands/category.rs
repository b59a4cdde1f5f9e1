//! ACL CAT: lists the categories, or the commands of one category.

use super::ANYTIME;
use crate::command_rules::category_named;
use engine::command::args::Args;
use engine::command::error::{CommandError, printed};
use engine::command::flags::Acl;
use engine::command::head::{Head, Route};
use engine::command::listing::is_listed;
use engine::command::row::row;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::command::table::{CommandId, table};
use engine::resp::reply::ReplyWriter;
use engine::session::{Done, Stateless};

/// `ACL CAT [category]`
pub const CAT: Command = row(
    Head::server("cat", Route::Local),
    &Stateless(cat),
    Arity::AtLeast(2),
    ANYTIME,
    Docs::new(
        "server",
        "6.0.0",
        "O(1), as the numbers of commands and categories are fixed",
        "Lists the ACL categories, or the commands in one category",
    )
    .arguments(&[Argument::new("category", ArgumentKind::String).optional()]),
);

fn cat(args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let names: Vec<String> = match args.len() {
        2 => Acl::all().names().collect(),
        3 => commands_of(args.at(2))?,
        _ => return Err(CommandError::subcommand_syntax("ACL", args.at(1))),
    };
    reply.array(names.len());
    names.iter().for_each(|name| reply.bulk(name.as_bytes()));
    Ok(())
}

fn commands_of(name: &[u8]) -> Result<Vec<String>, CommandError> {
    let category = category_named(name)
        .ok_or_else(|| CommandError::with(format!("ERR Unknown category '{}'", printed(name))))?;
    let is_in = |id: &CommandId| is_listed(*id) && table().row(*id).acl().intersects(category);
    let ids = table().ids().filter(is_in);
    Ok(ids.map(|id| table().full_name(id).to_string()).collect())
}
