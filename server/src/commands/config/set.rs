//! CONFIG SET: core 0 creates the new configuration, all cores adopt it, then the client gets its reply.

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::order::ShardId;
use engine::resp::reply::ReplyWriter;

use super::{ADMIN, Done, row};
use crate::commands::call::{Answered, Call, Handler};
use crate::config::change::{Access, Fault};
use crate::core::ServerCore;
use crate::core::reconfigure::Change;
use crate::core::waiting::Waiting;

/// CONFIG SET parameter value ..
pub(super) const SET: Command = Command {
    tips: &["request_policy:all_nodes", "response_policy:all_succeeded"],
    ..row(
        "set",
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

fn set(call: &mut Call<'_>, args: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    let security = &call.core.context.settings.security;
    let access = Access {
        protected: security
            .enable_protected_configs
            .admits(call.connection.socket.peer.is_local()),
        loading: call.core.context.process.loading.is_under_way(),
    };
    let arguments: Vec<Vec<u8>> = args.skip(2).iter().map(<[u8]>::to_vec).collect();
    let core_zero = std::iter::once(ShardId(0));
    call.core.context.ask(
        core_zero,
        call.waiting,
        move |core| core.reconfigure(&arguments, access),
        spread,
    );
    Ok(Answered::Later)
}

fn spread(core: &mut ServerCore, waiting: Waiting, mut made: Vec<Result<Change, Fault>>) {
    match made.pop() {
        Some(Ok(change)) => core.context.ask_all(
            waiting,
            move |core| core.adopt(&change),
            |_, _, reply| {
                reply.ok();
                Ok(())
            },
        ),
        Some(Err(fault)) => {
            core.reply_to(waiting, |_, _| Err(CommandError::with(fault.to_string())))
        }
        None => {}
    }
}
