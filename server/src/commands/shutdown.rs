//! SHUTDOWN.

use super::call::{Answered, Call, Handler};
use crate::core::shutdown::{Caller, ShutdownOptions, on_abort, request_shutdown};
use config::topic::general::SaveOnSignal;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Route};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::order::ShardId;
use engine::resp::reply::ReplyWriter;

/// `SHUTDOWN [NOSAVE | SAVE] [NOW] [FORCE] [ABORT]`
pub(super) const SHUTDOWN: Command = Command {
    head: Head::server("shutdown", Route::Local),
    arity: Arity::AtLeast(1),
    flags: Flags::ADMIN
        .union(Flags::NOSCRIPT)
        .union(Flags::LOADING)
        .union(Flags::STALE)
        .union(Flags::NO_MULTI)
        .union(Flags::SENTINEL)
        .union(Flags::ALLOW_BUSY),
    acl: Acl::empty(),
    keys: &[],
    tips: &[],
    docs: Docs::new(
        "server",
        "1.0.0",
        "O(N) for N keys in all databases if a snapshot is saved, otherwise O(1)",
        "Saves the data if configured, and stops the server",
    )
    .arguments(&[
        Argument::new(
            "save-selector",
            ArgumentKind::OneOf(&[
                Argument::word("nosave", "NOSAVE"),
                Argument::word("save", "SAVE"),
            ]),
        )
        .optional(),
        Argument::word("now", "NOW").optional().since("7.0.0"),
        Argument::word("force", "FORCE").optional().since("7.0.0"),
        Argument::word("abort", "ABORT").optional().since("7.0.0"),
    ])
    .history(&[("7.0.0", "Takes the options `NOW`, `FORCE` and `ABORT`.")]),
    run: Run::Session(&Handler(shutdown)),
    subcommands: &[],
};

/// A parsed request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Request {
    /// Shuts the server down.
    End(ShutdownOptions),
    /// Cancels a pending shutdown.
    Abort,
}

fn shutdown(
    call: &mut Call<'_>,
    args: &Args<'_>,
    _: &mut ReplyWriter<'_>,
) -> Result<Answered, CommandError> {
    match read(args)? {
        Request::End(options) => {
            // The final snapshot would have to wait for the running script, which may never end.
            if let Some(origin) = call.core.context.process.busy.origin()
                && options.save != SaveOnSignal::Nosave
            {
                return Err(CommandError::new(origin.busy()));
            }
            let caller = Caller {
                core: call.core.context.me(),
                client: call.connection.next_client(),
            };
            call.core.sessions.begin_wait_for_end(call.connection);
            request_shutdown(&mut call.core.context, options, caller);
            Ok(Answered::InTurn)
        }
        Request::Abort => {
            let (context, waiting) = (&mut call.core.context, call.waiting);
            context.ask_one(ShardId(0), on_abort, move |core, result| {
                core.reply_to(waiting, |_, reply| result.map(|()| reply.ok()));
            });
            Ok(Answered::Later)
        }
    }
}

/// Parses the arguments.
fn read(args: &Args<'_>) -> Result<Request, CommandError> {
    let (mut save, mut nosave, mut now, mut force, mut abort) = (false, false, false, false, false);
    let mut failover = false;
    for word in args.skip(1).iter() {
        match word.to_ascii_lowercase().as_slice() {
            b"save" => save = true,
            b"nosave" => nosave = true,
            b"now" => now = true,
            b"force" => force = true,
            b"failover" => failover = true,
            b"abort" => abort = true,
            _ => return Err(CommandError::SYNTAX),
        }
    }
    let save_on = match (save, nosave) {
        (true, true) => return Err(CommandError::SYNTAX),
        (true, false) => SaveOnSignal::Save,
        (false, true) => SaveOnSignal::Nosave,
        (false, false) => SaveOnSignal::Default,
    };
    match abort {
        true if save || nosave || now || force || failover => Err(CommandError::SYNTAX),
        true => Ok(Request::Abort),
        false => Ok(Request::End(ShutdownOptions {
            save: save_on,
            now,
            force,
            failover,
        })),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use engine::command::args::OwnedArgs;

    fn options(words: &str) -> Option<Request> {
        let args: OwnedArgs = words.split(' ').map(str::as_bytes).collect();
        read(&args.as_args()).ok()
    }

    #[test]
    fn conflicting_options_are_refused() {
        for good in [
            "shutdown",
            "shutdown NOSAVE now",
            "shutdown save FORCE now",
            "shutdown now now",
        ] {
            let is_end = matches!(options(good), Some(Request::End(_)));
            assert!(is_end, "{good}");
        }
        assert_eq!(options("shutdown abort"), Some(Request::Abort));
        for bad in [
            "shutdown later",
            "shutdown save nosave",
            "shutdown abort now",
            "shutdown nosave abort",
        ] {
            assert_eq!(options(bad), None, "{bad}");
        }
    }
}
