//! ACL LIST, USERS and WHOAMI.

use super::{ADMIN, ANYTIME, AclCall, OnUsers};
use engine::command::args::Args;
use engine::command::head::{Head, Route};
use engine::command::row::row;
use engine::command::spec::{Arity, Command, Docs};
use engine::resp::reply::ReplyWriter;
use engine::session::Done;

/// ACL LIST
pub const LIST: Command = row(
    Head::server("list", Route::Local),
    &OnUsers(list),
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
pub const USERS: Command = row(
    Head::server("users", Route::Local),
    &OnUsers(users),
    Arity::Exactly(2),
    ADMIN,
    Docs::new("server", "6.0.0", "O(N) for N users", "Lists all usernames"),
);

/// ACL WHOAMI
pub const WHOAMI: Command = row(
    Head::server("whoami", Route::Local),
    &OnUsers(who_am_i),
    Arity::Exactly(2),
    ANYTIME,
    Docs::new(
        "server",
        "6.0.0",
        "O(1)",
        "Returns the username of this connection",
    ),
);

fn list(call: &AclCall<'_>, _: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let users = call.users;
    reply.array(users.iter().count());
    users.iter().for_each(|user| reply.bulk(&user.line()));
    Ok(())
}

fn users(call: &AclCall<'_>, _: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let users = call.users;
    reply.array(users.iter().count());
    users.iter().for_each(|user| reply.bulk(user.name()));
    Ok(())
}

fn who_am_i(call: &AclCall<'_>, _: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    reply.bulk(call.user.name());
    Ok(())
}
