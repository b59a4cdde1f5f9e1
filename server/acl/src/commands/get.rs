//! ACL GETUSER.

use super::{ADMIN, AclCall, OnUsers};
use crate::selector::Selector;
use crate::user::User;
use engine::command::args::Args;
use engine::command::head::{Head, Route};
use engine::command::row::row;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::command::traits::Secrets;
use engine::resp::reply::ReplyWriter;
use engine::session::Done;

/// ACL GETUSER name
pub const GETUSER: Command = row(
    Head::server("getuser", Route::Local).secrets(Secrets::From(2)),
    &OnUsers(get),
    Arity::Exactly(3),
    ADMIN,
    Docs::new(
        "server",
        "6.0.0",
        "O(N) for N rules of the user",
        "Returns the rules of a user",
    )
    .arguments(&[Argument::new("username", ArgumentKind::String)])
    .history(&[
        ("6.2.0", "Returns the user's channel patterns."),
        (
            "7.0.0",
            "Returns selectors, and patterns in the form of rules.",
        ),
    ]),
);

fn get(call: &AclCall<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    match call.users.find(args.at(2)) {
        Some(user) => describe(user, reply),
        None => reply.null(),
    }
    Ok(())
}

fn describe(user: &User, reply: &mut ReplyWriter<'_>) {
    reply.map(6 + usize::from(user.root().database_rule().is_some()));
    reply.bulk(b"flags");
    reply.set(user.flags().count());
    user.flags().for_each(|flag| reply.bulk(flag.as_bytes()));
    let hashes = user.passwords().hashes();
    reply.bulk(b"passwords");
    reply.array(hashes.len());
    hashes
        .iter()
        .for_each(|hash| reply.bulk(hash.to_string().as_bytes()));
    permissions(user.root(), reply);
    reply.bulk(b"selectors");
    reply.array(user.others().len());
    for selector in user.others() {
        reply.map(3 + usize::from(selector.database_rule().is_some()));
        permissions(selector, reply);
    }
}

fn permissions(selector: &Selector, reply: &mut ReplyWriter<'_>) {
    reply.bulk(b"commands");
    reply.bulk(&selector.command_rules());
    reply.bulk(b"keys");
    reply.bulk(&selector.key_rules());
    reply.bulk(b"channels");
    reply.bulk(&selector.channel_rules());
    if let Some(rule) = selector.database_rule() {
        reply.bulk(b"databases");
        reply.bulk(rule.trim_start_matches("resetdbs").as_bytes());
    }
}
