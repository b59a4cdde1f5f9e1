//! Runs the subcommands of CLUSTER: here, on the core of a slot, or on the bus thread.

use cluster::machine::Order;
use cluster::slots::Slot;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::number::integer;
use engine::resp::reply::ReplyWriter;

use super::{Done, help, require_cluster};
use crate::cluster::emulated;
use crate::cluster::exchange::{Asker, ToBus};
use crate::cluster::question::Question;
use crate::commands::context::{Answered, SessionContext};

const ALONE: CommandError = CommandError::new(
    "ERR This is a cluster of one node. Start it with cluster-enabled yes to add others",
);

pub(super) fn run(
    context: &mut SessionContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Done {
    require_cluster(context)?;
    if let Some(question) = Question::parse(args) {
        return describe(context, question, reply);
    }
    match &args.at(1).to_ascii_lowercase()[..] {
        b"help" => help::write(reply),
        b"keyslot" => reply.count(Slot::of(args.at(2)).index()),
        b"countkeysinslot" => return count_keys(context, args),
        b"getkeysinslot" => return list_keys(context, args),
        _ => return change(context, args),
    }
    Ok(Answered::Now)
}

fn describe(
    context: &mut SessionContext<'_>,
    question: Question,
    reply: &mut ReplyWriter<'_>,
) -> Done {
    let core = &*context.core;
    if core.settings.cluster.emulated {
        let local = &context.connection.socket.local;
        let description = emulated::describe(&core.process, &core.settings, local);
        question.answer(&description, &core.settings, reply)?;
        return Ok(Answered::Now);
    }
    let asker = Asker {
        core: core.me(),
        waiting: context.waiting,
    };
    core.tell_bus(ToBus::Question(asker, question));
    Ok(Answered::Later)
}

fn slot_of(number: i64) -> Option<Slot> {
    u16::try_from(number).ok().and_then(Slot::new)
}

fn count_keys(context: &mut SessionContext<'_>, args: &Args<'_>) -> Done {
    let slot = slot_of(integer(args.at(2))?).ok_or(CommandError::new("ERR Invalid slot"))?;
    context
        .core
        .count_in_slot(slot, context.waiting, |core, waiting, count| {
            core.reply_to(waiting, |_, reply| {
                reply.count(count);
                Ok(())
            });
        });
    Ok(Answered::Later)
}

fn list_keys(context: &mut SessionContext<'_>, args: &Args<'_>) -> Done {
    let (slot, most) = (integer(args.at(2))?, integer(args.at(3))?);
    let (Some(slot), Ok(most)) = (slot_of(slot), usize::try_from(most)) else {
        return Err(CommandError::new("ERR Invalid slot or number of keys"));
    };
    context.core.list_slot(slot, most, context.waiting);
    Ok(Answered::Later)
}

fn change(context: &mut SessionContext<'_>, args: &Args<'_>) -> Done {
    if context.core.settings.cluster.emulated {
        return Err(ALONE);
    }
    let words: Vec<&[u8]> = args.iter().skip(1).collect();
    let order = Order::parse(&words).unwrap_or_else(|| {
        let name = String::from_utf8_lossy(args.at(1));
        Err(format!(
            "ERR unknown subcommand or wrong number of arguments for '{name}'. Try CLUSTER HELP."
        ))
    });
    context
        .core
        .order_cluster(order.map_err(CommandError::with)?, context.waiting);
    Ok(Answered::Later)
}
