//! DEBUG CLUSTERLINK and DEBUG DROP-CLUSTER-PACKET-FILTER: faults on the cluster bus, for tests.

use crate::cluster::core_state::order_cluster;
use crate::commands::call::{Answered, Call, Done};
use cluster::bus::Kind;
use cluster::machine::Order;
use cluster::nodes::NodeId;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::number::integer;
use engine::resp::reply::ReplyWriter;

/// DEBUG CLUSTERLINK KILL TO|FROM|ALL node-id
pub(super) fn close_links(call: &mut Call<'_>, args: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    let text = |at| String::from_utf8_lossy(args.at(at));
    let refuse = |line| Err(CommandError::with(line));
    if !args.is(2, "kill") {
        return refuse(format!(
            "ERR unknown subcommand or wrong number of arguments for '{}'. Try DEBUG HELP.",
            text(1)
        ));
    }
    if !call.core.context.settings.cluster.enabled {
        return refuse(
            "ERR Debug option only available for cluster mode enabled setup!".to_owned(),
        );
    }
    let Some(node) = NodeId::parse(args.at(4)) else {
        return refuse(format!("ERR Unknown node {}", text(4)));
    };
    let [to, from] = ["to", "from"].map(|word| args.is(3, word) || args.is(3, "all"));
    if !to && !from {
        return refuse(format!("ERR Unknown direction {}", text(3)));
    }
    order_cluster(
        call.core,
        Order::CloseLinks { node, to, from },
        call.waiting,
    );
    Ok(Answered::Later)
}

/// DEBUG DROP-CLUSTER-PACKET-FILTER type. A number that is no type ignores nothing.
pub(super) fn ignore_messages(
    call: &mut Call<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Done {
    let kind = u16::try_from(integer(args.at(2))?).ok().and_then(Kind::of);
    if !call.core.context.settings.cluster.enabled {
        reply.ok();
        return Ok(Answered::Now);
    }
    order_cluster(call.core, Order::Ignore(kind), call.waiting);
    Ok(Answered::Later)
}
