//! ACL SETUSER, DELUSER and LOAD: change users, on all cores.

use crate::commands::call::{Answered, Call, Done, Handler};
use crate::core::ServerCore;
use crate::sessions::admitted::{Stopped, close_gate};
use crate::sessions::users::published_users;
use acl::commands::ADMIN;
use acl::commands::save::path_of;
use acl::file;
use acl::published::Version;
use acl::start::{new_channels, password};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Route};
use engine::command::row::{ON_ALL_NODES, row};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::command::traits::Secrets;
use engine::resp::reply::ReplyWriter;
use runtime::waiting::Waiting;

/// ACL SETUSER name [rule ..]
pub(super) const SETUSER: Command = Command {
    tips: ON_ALL_NODES,
    ..row(
        Head::server("setuser", Route::Local).secrets(Secrets::From(2)),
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

/// ACL DELUSER name [name ..]
pub(super) const DELUSER: Command = Command {
    tips: ON_ALL_NODES,
    ..row(
        Head::server("deluser", Route::Local).secrets(Secrets::From(2)),
        &Handler(delete),
        Arity::AtLeast(3),
        ADMIN,
        Docs::new(
            "server",
            "6.0.0",
            "O(N) for N users to delete",
            "Deletes users and closes their connections",
        )
        .arguments(&[Argument::new("username", ArgumentKind::String).multiple()]),
    )
};

fn delete(call: &mut Call<'_>, args: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    let names = args.skip(2);
    if names.iter().any(|name| name == b"default") {
        return Err(CommandError::new(
            "ERR The 'default' user cannot be removed",
        ));
    }
    let mut removed = 0;
    let version = published_users(&call.core.context).change(|users| {
        removed = names.iter().filter(|name| users.remove(name)).count();
    });
    Ok(publish(call, version, move |reply| reply.count(removed)))
}

/// ACL LOAD
pub(super) const LOAD: Command = row(
    Head::server("load", Route::Local),
    &Handler(load),
    Arity::Exactly(2),
    ADMIN,
    Docs::new(
        "server",
        "6.0.0",
        "O(N) for N users",
        "Replaces all users with those of the ACL file",
    ),
);

/// Replaces all users. Redis 8 closes the clients of those that are gone, Redis 7.2 of all but `default`.
pub(super) fn load(call: &mut Call<'_>, _: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    let settings = &call.core.context.settings;
    let path = path_of(settings)?.as_path();
    let users = file::load(path, password(settings), new_channels(settings))
        .map_err(|why| CommandError::with(format!("ERR {why}")))?;
    let version = published_users(&call.core.context)
        .change(|old| old.replace(&users, config::identity::reports_redis_8()));
    Ok(publish(call, version, |reply| reply.ok()))
}

/// Makes all cores adopt a new version of the users, then replies. If the calling client has to be disconnected, too, it still
/// gets the reply.
fn publish(
    call: &mut Call<'_>,
    version: Version,
    answer: impl FnOnce(&mut ReplyWriter<'_>) + 'static,
) -> Answered {
    let (asker, conn, waiting) = (call.connection.id, call.connection.conn, call.waiting);
    let adopt = move |core: &mut ServerCore| core.adopt_users(&version, asker);
    call.core.context.ask_each(adopt, move |core, put_out| {
        let confirm = move |core: &mut ServerCore| {
            core.reply_to(waiting, |core, reply| {
                answer(reply);
                if put_out.contains(&true) {
                    core.context.close_after_reply(conn);
                }
                Ok(())
            });
        };
        // A shard learns that a blocking command is no longer allowed only once that command is blocked. A transaction has waited
        // for that before it took its locks.
        match waiting {
            Waiting::Client(_) => close_gate(&mut core.context, Stopped::Blocking, |_| (), confirm),
            _ => confirm(core),
        }
    });
    Answered::Later
}
