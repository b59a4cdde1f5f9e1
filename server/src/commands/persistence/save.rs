//! SAVE and BGSAVE. Both write the snapshot in the background; SAVE replies when it is complete.

use crate::commands::call::{Answered, Call, Done, Handler};
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::snapshot::save::{Claim, begin_save, claim_snapshot, claim_when_free};
use crate::snapshot::save_points::save_in_background;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Route};
use engine::command::row::row;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::resp::reply::ReplyWriter;
use runtime::waiting::Waiting;
use storage::snapshot::job::{Ended, Job, Outcome, Purpose};

const FLAGS: Flags = Flags::ADMIN
    .union(Flags::NOSCRIPT)
    .union(Flags::NO_ASYNC_LOADING);

/// SAVE
pub(super) const SAVE: Command = row(
    Head::server("save", Route::Local),
    &Handler(save),
    Arity::Exactly(1),
    FLAGS.union(Flags::NO_MULTI),
    Docs::new(
        "server",
        "1.0.0",
        "O(N) with N keys in all databases",
        "Writes a snapshot and replies when it is complete",
    ),
);

/// `BGSAVE [SCHEDULE | CANCEL]`
pub(super) const BGSAVE: Command = Command {
    head: Head::server("bgsave", Route::Local),
    arity: Arity::AtLeast(1),
    flags: FLAGS,
    docs: Docs::new(
        "server",
        "1.0.0",
        "O(1)",
        "Starts to write a snapshot in the background",
    )
    .arguments(&[Argument::new(
        "operation",
        ArgumentKind::OneOf(&[
            Argument::word("schedule", "SCHEDULE").since("3.2.2"),
            Argument::word("cancel", "CANCEL").since("8.1.0"),
        ]),
    )
    .optional()])
    .history(&[("3.2.2", "Takes `SCHEDULE`.")]),
    run: Run::Session(&Handler(bgsave)),
    ..SAVE
};

const UNDER_WAY: CommandError = CommandError::new("ERR Background save already in progress");
const OTHER_UNDER_WAY: CommandError = CommandError::new(
    "ERR Another child process is active (AOF?): can't BGSAVE right now. Use BGSAVE SCHEDULE in order to schedule a BGSAVE \
     whenever possible.",
);

fn save(call: &mut Call<'_>, _: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    let (core, waiting) = (&mut *call.core, call.waiting);
    if matches!(
        purpose_under_way(&core.context),
        Some(Purpose::Background | Purpose::Replicas)
    ) {
        return Err(UNDER_WAY);
    }
    claim_when_free(
        &mut core.context,
        Purpose::Foreground,
        move |context, claim| {
            let job = Job::dump(Purpose::Foreground, &context.settings);
            begin_save(
                context,
                claim,
                job,
                |_| (),
                move |core, ended| reply_saved(core, waiting, &ended),
            );
        },
    );
    Ok(Answered::Later)
}

fn reply_saved(core: &mut ServerCore, waiting: Waiting, ended: &Ended) {
    let outcome = ended.outcome;
    core.reply_to(waiting, |_, reply| match outcome {
        Outcome::Saved => {
            reply.ok();
            Ok(())
        }
        Outcome::Failed | Outcome::TooLarge | Outcome::GivenUp => Err(CommandError::new("ERR")),
    });
}

fn purpose_under_way(context: &CoreContext) -> Option<Purpose> {
    let running = context.process.storage.saves.running();
    running.map(|running| running.purpose)
}

fn bgsave(call: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let is_patient = match args.len() {
        1 => false,
        2 if args.is(1, "schedule") => true,
        2 if args.is(1, "cancel") => return cancel(&call.core.context, reply),
        _ => return Err(CommandError::SYNTAX),
    };
    let (context, waiting) = (&mut call.core.context, call.waiting);
    let in_exec = matches!(waiting, Waiting::Piece(..));
    let running = if in_exec {
        purpose_under_way(context)
    } else {
        match claim_snapshot(context, Purpose::Background) {
            Ok(claim) => {
                begin(context, claim, waiting);
                return Ok(Answered::Later);
            }
            Err(running) => Some(running),
        }
    };
    match running {
        Some(Purpose::Background | Purpose::Replicas) => return Err(UNDER_WAY),
        _ if in_exec => {}
        Some(Purpose::Rewrite | Purpose::Slots) if is_patient => {}
        Some(Purpose::Rewrite | Purpose::Slots) => return Err(OTHER_UNDER_WAY),
        // In Redis the other snapshots stop all clients, so BGSAVE follows them.
        _ => {
            claim_when_free(context, Purpose::Background, move |context, claim| {
                begin(context, claim, waiting)
            });
            return Ok(Answered::Later);
        }
    }
    context.process.storage.saves.schedule();
    reply.simple("Background saving scheduled");
    Ok(Answered::Now)
}

/// Starts a snapshot and replies as soon as its point in time is fixed. Writes that the client sends after the reply are not
/// included.
fn begin(context: &mut CoreContext, claim: Claim, waiting: Waiting) {
    save_in_background(context, claim, move |core| {
        core.reply_to(waiting, |_, reply| {
            reply.simple("Background saving started");
            Ok(())
        });
    });
}

fn cancel(context: &CoreContext, reply: &mut ReplyWriter<'_>) -> Done {
    let saves = &context.process.storage.saves;
    if saves.give_up(|purpose| purpose == Purpose::Background) {
        reply.simple("Background saving cancelled");
    } else if saves.unschedule() {
        reply.simple("Scheduled background saving cancelled");
    } else {
        return Err(CommandError::new(
            "ERR Background saving is currently not in progress or scheduled",
        ));
    }
    Ok(Answered::Now)
}
