//! CONFIG SET: core 0 creates the new configuration, all cores adopt it, then the client gets its reply.

use crate::commands::call::{Answered, Call, Done, Handler};
use crate::core::ServerCore;
use crate::core::background::thread_result;
use crate::core::context::CoreContext;
use crate::core::process::Process;
use config::Settings;
use config::change::{self, Access, Fault};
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
use storage::aof::start::check_folder;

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
    let names_audit = arguments
        .iter()
        .any(|word| word.eq_ignore_ascii_case(b"audit-log"));
    let unaudited = (names_audit && !security.audit_log).then(|| call.connection.identity());
    let (context, waiting) = (&mut call.core.context, call.waiting);
    let with_aof = turning_aof_on(&context.settings, &arguments, access);
    let reconfigure = move |core: &mut ServerCore| core.reconfigure(&arguments, access);
    call.core.sessions.turns.spreading_changes += 1;
    let end = move |core: &mut ServerCore, result| {
        core.sessions.turns.spreading_changes -= 1;
        core.reply_to(waiting, |_, reply| {
            reply.ok();
            result
        });
    };
    let apply = move |context: &mut CoreContext| {
        context.ask_one(ShardId(0), reconfigure, move |core, made| match made {
            Ok(change) => core.context.ask_each(
                move |core| core.adopt(&change),
                move |core, _| {
                    if let Some(client) =
                        unaudited.filter(|_| core.context.settings.security.audit_log)
                    {
                        reports::records::audit::log_start(&client);
                    }
                    end(core, Ok(()));
                },
            ),
            Err(fault) => end(core, Err(CommandError::with(fault.to_string()))),
        });
    };
    // During DEBUG PAUSE-CRON no result of a thread is taken.
    let Some(settings) = with_aof.filter(|_| !call.core.cron.paused) else {
        apply(context);
        return Ok(Answered::Later);
    };
    let check = move |process: &Process| {
        let file = &settings.append_only.appenddirname;
        check_folder(&process.storage, &settings).map_err(|why| tracing::warn!(%file, "{why}"))
    };
    context.on_thread(check, move |core, checked| {
        if thread_result(checked) == Some(Ok(())) {
            return apply(&mut core.context);
        }
        let reason = "Unable to turn on AOF. Check server logs.";
        let fault = Fault::Refused(b"appendonly".to_vec(), reason.into());
        end(core, Err(CommandError::with(fault.to_string())));
    });
    Ok(Answered::Later)
}

/// The new parameters, if the arguments are valid and turn the AOF on in the present directory.
fn turning_aof_on(present: &Settings, arguments: &[Vec<u8>], access: Access) -> Option<Settings> {
    let words: Vec<&[u8]> = arguments.iter().map(Vec::as_slice).collect();
    if present.append_only.appendonly
        || !words
            .iter()
            .any(|word| word.eq_ignore_ascii_case(b"appendonly"))
    {
        return None;
    }
    let next = change::set(present, &words, access).ok()?.settings;
    let stays = next.general.dir.as_path() == present.general.dir.as_path();
    (next.append_only.appendonly && stays).then_some(next)
}
