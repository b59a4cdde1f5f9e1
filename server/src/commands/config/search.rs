//! FT.CONFIG: the `search-*` parameters under the names that they had before Redis 8.

use crate::commands::call::{Call, Done, Handler};
use config::commands::ADMIN;
use config::commands::search::{GET, NAME, docs};
use config::topic::search::parameter_of;
use engine::command::args::{Args, OwnedArgs};
use engine::command::error::CommandError;
use engine::command::flags::Acl;
use engine::command::head::{Head, Route};
use engine::command::row::{container, row};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command};
use engine::resp::reply::ReplyWriter;

pub(in crate::commands) const FT_CONFIG: Command = container(
    Head::server("ft.config", Route::Local),
    docs("Reads and changes the parameters of search"),
    &[&GET, &SET],
);

const SET: Command = Command {
    acl: Acl::SEARCH,
    ..row(
        Head::server("set", Route::Local),
        &Handler(set),
        Arity::Exactly(4),
        ADMIN,
        docs("Changes a parameter of search")
            .arguments(&[NAME, Argument::new("value", ArgumentKind::String)]),
    )
};

fn set(call: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let name = parameter_of(args.at(2)).ok_or(CommandError::new("Invalid option"))?;
    super::set::set(
        call,
        &OwnedArgs::from_iter([args.at(0), args.at(1), name.as_bytes(), args.at(3)]).as_args(),
        reply,
    )
}
