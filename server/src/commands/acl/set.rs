//! ACL SETUSER.

use super::publish;
use crate::commands::call::{Call, Done, Handler};
use crate::sessions::users::published_users;
use acl::commands::ADMIN;
use acl::start::new_channels;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Known, Route};
use engine::command::row::{ON_ALL_NODES, row};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::command::traits::Secrets;
use engine::resp::reply::ReplyWriter;

/// ACL SETUSER name [rule ..]
pub(super) const SETUSER: Command = Command {
    tips: ON_ALL_NODES,
    ..row(
        Head::server("setuser", Route::Local)
            .known_as(Known::AclSetUser)
            .secrets(Secrets::From(2)),
        &Handler(set),
        Arity::AtLeast(3),
        ADMIN,
        Docs::new(
            "server",
            "6.0.0",
            "O(N) for N rules given",
            "Creates a user or changes a user's rules",
        )
        .arguments(&[
            Argument::new("username", ArgumentKind::String),
            Argument::new("rule", ArgumentKind::String)
                .optional()
                .multiple(),
        ])
        .history(&[
            ("6.2.0", "Takes channel patterns."),
            (
                "7.0.0",
                "Takes selectors, and key patterns that allow only reading or only writing.",
            ),
        ]),
    )
};

fn set(call: &mut Call<'_>, args: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    let rules: Vec<&[u8]> = args.skip(3).iter().collect();
    let channels = new_channels(&call.core.context.settings);
    let changed = published_users(&call.core.context)
        .try_change(|users| users.set(args.at(2), &rules, channels));
    match changed {
        Ok(((), version)) => Ok(publish(call, version, |reply| reply.ok())),
        Err(why) => Err(CommandError::with(format!("ERR {why}"))),
    }
}
