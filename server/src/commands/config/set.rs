//! CONFIG SET: core 0 creates the new configuration, all cores adopt it, then the client gets its reply.

use crate::commands::call::{Answered, Call, Done, Handler};
use crate::core::ServerCore;
use config::change::Access;
use config::commands::ADMIN;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Known, Route};
use engine::command::row::{ON_ALL_NODES, row};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::command::traits::Secrets;
use engine::order::ShardId;
use engine::resp::reply::ReplyWriter;
use reports::records::secrets;

/// CONFIG SET parameter value ..
pub(super) const SET: Command = Command {
    tips: ON_ALL_NODES,
    ..row(
        Head::server("set", Route::Local)
            .known_as(Known::ConfigSet)
            .secrets(Secrets::InOptions(2, secrets::parameter)),
        &Handler(set),
        Arity::AtLeast(4),
        ADMIN,
        Docs::new(
            "server",
            "2.0.0",
            "O(N) for N parameters given",
            "Changes configuration parameters",
        )
        .arguments(&[Argument::new(
            "data",
            ArgumentKind::Block(&[
                Argument::new("parameter", ArgumentKind::String),
                Argument::new("value", ArgumentKind::String),
            ]),
        )
        .multiple()])
        .history(&[("7.0.0", "Takes several parameters.")]),
    )
};

pub(super) fn set(call: &mut Call<'_>, args: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    let security = &call.core.context.settings.security;
    let access = Access {
        protected: security
            .enable_protected_configs
            .admits(call.connection.socket.peer.is_local()),
        loading: call.core.context.process.storage.loading.is_under_way(),
    };
    let arguments: Vec<Vec<u8>> = args.skip(2).iter().map(<[u8]>::to_vec).collect();
    let (context, waiting) = (&mut call.core.context, call.waiting);
    let reconfigure = move |core: &mut ServerCore| core.reconfigure(&arguments, access);
    call.core.sessions.turns.spreading_changes += 1;
    let end = move |core: &mut ServerCore, result| {
        core.sessions.turns.spreading_changes -= 1;
        core.reply_to(waiting, |_, reply| {
            reply.ok();
            result
        });
    };
    context.ask_one(ShardId(0), reconfigure, move |core, made| match made {
        Ok(change) => core.context.ask_each(
            move |core| core.adopt(&change),
            move |core, _| end(core, Ok(())),
        ),
        Err(fault) => end(core, Err(CommandError::with(fault.to_string()))),
    });
    Ok(Answered::Later)
}
