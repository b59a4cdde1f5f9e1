//! CLIENT SETNAME, CLIENT GETNAME and CLIENT SETINFO.

use super::options::ClientOptions;
use super::{OWN, OnOptions, row};
use crate::command::args::Args;
use crate::command::error::CommandError;
use crate::command::head::{Head, Route};
use crate::command::row::ON_ALL_NODES;
use crate::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use crate::command::traits::Traits;
use crate::resp::reply::ReplyWriter;
use crate::session::Done;
use crate::session::hello::{is_plain, valid_name};

/// CLIENT SETNAME connection-name
pub const SETNAME: Command = Command {
    tips: ON_ALL_NODES,
    ..row(
        Head::server("setname", Route::Local).with(Traits::IDENTIFIES),
        &OnOptions(set_name),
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
pub const GETNAME: Command = row(
    Head::server("getname", Route::Local),
    &OnOptions(get_name),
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
pub const SETINFO: Command = Command {
    tips: ON_ALL_NODES,
    ..row(
        Head::server("setinfo", Route::Local).with(Traits::IDENTIFIES),
        &OnOptions(set_info),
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

fn set_name(options: &mut ClientOptions, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    options.set_name(valid_name(args.at(2))?);
    reply.ok();
    Ok(())
}

fn get_name(options: &mut ClientOptions, _: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    match options.name() {
        [] => reply.null(),
        name => reply.bulk(name),
    }
    Ok(())
}

fn set_info(options: &mut ClientOptions, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let option = String::from_utf8_lossy(args.at(2));
    let field = if args.is(2, "lib-name") {
        &mut options.lib_name
    } else if args.is(2, "lib-ver") {
        &mut options.lib_version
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
    Ok(())
}
