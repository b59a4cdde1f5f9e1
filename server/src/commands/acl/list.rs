//! ACL LIST, USERS and WHOAMI.

use engine::command::args::Args;
use engine::command::head::{Head, Route};
use engine::command::spec::{Arity, Command, Docs};
use engine::resp::reply::ReplyWriter;

use super::{ADMIN, ANYTIME, Done, row};
use crate::commands::call::{Answered, Call, Handler};

/// ACL LIST
pub(super) const LIST: Command = row(
    Head::server("list", Route::Local),
    &Handler(list),
    Arity::Exactly(2),
    ADMIN,
    Docs::new(
        "server",
        "6.0.0",
        "O(N) for N users",
        "Lists all users with their rules, in the format of an ACL file",
    ),
);

/// ACL USERS
pub(super) const USERS: Command = row(
    Head::server("users", Route::Local),
    &Handler(users),
    Arity::Exactly(2),
    ADMIN,
    Docs::new("server", "6.0.0", "O(N) for N users", "Lists all usernames"),
);

/// ACL WHOAMI
pub(super) const WHOAMI: Command = row(
    Head::server("whoami", Route::Local),
    &Handler(who_am_i),
    Arity::Exactly(2),
    ANYTIME,
    Docs::new(
        "server",
        "6.0.0",
        "O(1)",
        "Returns the username of this connection",
    ),
);

pub(super) fn list(call: &mut Call<'_>, _: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let users = &call.core.context.users.users;
    reply.array(users.iter().count());
    users.iter().for_each(|user| reply.bulk(&user.line()));
    Ok(Answered::Now)
}

fn users(call: &mut Call<'_>, _: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let users = &call.core.context.users.users;
    reply.array(users.iter().count());
    users.iter().for_each(|user| reply.bulk(user.name()));
    Ok(Answered::Now)
}

fn who_am_i(call: &mut Call<'_>, _: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    reply.bulk(call.connection.login.user().name());
    Ok(Answered::Now)
}
