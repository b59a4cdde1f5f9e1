//! CLIENT SETNAME, CLIENT GETNAME and CLIENT SETINFO.

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Route};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::resp::reply::ReplyWriter;

use super::{Done, OWN, row};
use crate::commands::call::{Answered, Call, Handler};
use crate::commands::connection::hello::{is_plain, valid_name};
use crate::commands::row::ON_ALL_NODES;

/// CLIENT SETNAME connection-name
pub(super) const SETNAME: Command = Command {
    tips: ON_ALL_NODES,
    ..row(
        Head::server("setname", Route::Local),
        &Handler(set_name),
        Arity::Exactly(3),
        OWN,
        Docs::new(
            "connection",
            "2.6.9",
            "O(1)",
            "Sets the name of this connection",
        )
        .arguments(&[Argument::new("connection-name", ArgumentKind::String)]),
    )
};

/// CLIENT GETNAME
pub(super) const GETNAME: Command = row(
    Head::server("getname", Route::Local),
    &Handler(get_name),
    Arity::Exactly(2),
    OWN,
    Docs::new(
        "connection",
        "2.6.9",
        "O(1)",
        "Returns the name of this connection",
    ),
);

/// CLIENT SETINFO LIB-NAME libname | LIB-VER libver
pub(super) const SETINFO: Command = Command {
    tips: ON_ALL_NODES,
    ..row(
        Head::server("setinfo", Route::Local),
        &Handler(set_info),
        Arity::Exactly(4),
        OWN,
        Docs::new(
            "connection",
            "7.2.0",
            "O(1)",
            "Sets the name or version of the client's library",
        )
        .arguments(&[Argument::new(
            "attr",
            ArgumentKind::OneOf(&[
                Argument::new("libname", ArgumentKind::String).token("LIB-NAME"),
                Argument::new("libver", ArgumentKind::String).token("LIB-VER"),
            ]),
        )]),
    )
};

fn set_name(call: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    call.connection.options.set_name(valid_name(args.at(2))?);
    reply.ok();
    Ok(Answered::Now)
}

fn get_name(call: &mut Call<'_>, _: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    match call.connection.options.name() {
        [] => reply.null(),
        name => reply.bulk(name),
    }
    Ok(Answered::Now)
}

fn set_info(call: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let option = String::from_utf8_lossy(args.at(2));
    let field = if args.is(2, "lib-name") {
        &mut call.connection.options.lib_name
    } else if args.is(2, "lib-ver") {
        &mut call.connection.options.lib_version
    } else {
        return Err(CommandError::with(format!(
            "ERR Unrecognized option '{option}'"
        )));
    };
    if !is_plain(args.at(3)) {
        let line = format!("ERR {option} cannot contain spaces, newlines or special characters.");
        return Err(CommandError::with(line));
    }
    *field = args.at(3).into();
    reply.ok();
    Ok(Answered::Now)
}
