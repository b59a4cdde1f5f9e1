//! Runs the subcommands of CLUSTER: here, on the core of a slot, or on the bus thread.

use super::{Done, require_cluster};
use crate::cluster::core_state::{order_cluster, tell_bus};
use crate::cluster::slot_keys::{count_in_slot, list_slot};
use crate::commands::call::{Answered, Call};
use bus::emulated;
use bus::exchange::{Asker, ToBus};
use bus::settings::endpoint_kind;
use cluster::commands::question::Question;
use cluster::commands::{help, slot_of};
use cluster::machine::Order;
use cluster::slots::Slot;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::number::integer;
use engine::resp::reply::ReplyWriter;
use runtime::waiting::Waiting;

const ALONE: CommandError = CommandError::new(
    "ERR This is a cluster of one node. Start it with cluster-enabled yes to add others",
);

pub(super) fn run(call: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    require_cluster(call)?;
    let socket = &call.connection.socket;
    if let Some(question) = Question::parse(args, socket.is_tls, socket.is_ipv6()) {
        return describe(call, question, reply);
    }
    match &args.at(1).to_ascii_lowercase()[..] {
        b"help" => help::write(reply),
        b"keyslot" => reply.count(Slot::of(args.at(2)).index()),
        b"countkeysinslot" => return count_keys(call, args),
        b"getkeysinslot" => return list_keys(call, args),
        _ => return change(call, args),
    }
    Ok(Answered::Now)
}

fn describe(call: &mut Call<'_>, question: Question, reply: &mut ReplyWriter<'_>) -> Done {
    let core = &*call.core;
    if core.context.settings.cluster.emulated {
        let local = &call.connection.socket.local;
        let (process, settings) = (&core.context.process, &core.context.settings);
        let offset = process.replication.history().offset().0;
        let description = emulated::describe(&process.run_id, offset, settings, local);
        question.answer(description, endpoint_kind(settings), reply)?;
        return Ok(Answered::Now);
    }
    let asker = Asker {
        core: core.context.me(),
        waiting: call.waiting,
    };
    tell_bus(&core.context, ToBus::Question(asker, question));
    Ok(Answered::Later)
}

fn count_keys(call: &mut Call<'_>, args: &Args<'_>) -> Done {
    let slot = slot_of(integer(args.at(2))?).ok_or(CommandError::new("ERR Invalid slot"))?;
    count_in_slot(call.core, slot, call.waiting, |core, waiting, count| {
        core.reply_to(waiting, |_, reply| {
            reply.count(count);
            Ok(())
        });
    });
    Ok(Answered::Later)
}

fn list_keys(call: &mut Call<'_>, args: &Args<'_>) -> Done {
    let (slot, most) = (integer(args.at(2))?, integer(args.at(3))?);
    let (Some(slot), Ok(most)) = (slot_of(slot), usize::try_from(most)) else {
        return Err(CommandError::new("ERR Invalid slot or number of keys"));
    };
    list_slot(call.core, slot, most, call.waiting);
    Ok(Answered::Later)
}

fn change(call: &mut Call<'_>, args: &Args<'_>) -> Done {
    if call.core.context.settings.cluster.emulated {
        return Err(ALONE);
    }
    let words: Vec<&[u8]> = args.iter().skip(1).collect();
    let order = match call.waiting {
        Waiting::NoReply => Order::parse_replicated(&words).map(Ok),
        _ => Order::parse(&words),
    };
    let order = order.unwrap_or_else(|| {
        let name = String::from_utf8_lossy(args.at(1));
        Err(format!(
            "ERR unknown subcommand or wrong number of arguments for '{name}'. Try CLUSTER HELP."
        ))
    });
    order_cluster(call.core, order.map_err(CommandError::with)?, call.waiting);
    Ok(Answered::Later)
}
