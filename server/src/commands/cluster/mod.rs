//! CLUSTER, ASKING, READONLY and READWRITE. A server that is neither a node of a cluster nor emulates one refuses all of them.

pub(crate) mod deletion;
mod moves;
mod run;
pub(crate) mod scan;
mod slot_stats;
mod subcommands;

use crate::commands::call::{Answered, Call, Handler};
use crate::core::ServerCore;
use cluster::client_modes::ClientCluster;
use cluster::slots::SlotSet;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Route};
use engine::command::row::{container, row};
use engine::command::spec::{Arity, Command, Docs};
use engine::command::traits::Traits;
use engine::resp::reply::ReplyWriter;

/// Commands of this module.
pub const FAMILY: &[&Command] = &[
    &CLUSTER,
    &ASKING,
    &READONLY,
    &READWRITE,
    &deletion::TRIMSLOTS,
    &scan::CLUSTERSCAN,
];

type Done = Result<Answered, CommandError>;

/// Handler of all subcommands.
const HANDLER: Handler = Handler(run::run);

const CLUSTER: Command = container(
    Head::server("cluster", Route::Local),
    Docs::new(
        "cluster",
        "3.0.0",
        "Depends on the subcommand",
        "Inspects and manages the cluster",
    ),
    subcommands::ROWS,
);
const ASKING: Command = about_connection(
    Head::server("asking", Route::Cluster).with(Traits::PRIVATE),
    &Handler(|call, _, reply| set_mode(call, reply, ClientCluster::ask)),
    Flags::FAST,
    "Allows the next command to use a slot that is being imported",
);
const READONLY: Command = about_connection(
    Head::server("readonly", Route::Cluster).with(Traits::PRIVATE),
    &Handler(|call, _, reply| set_mode(call, reply, |modes| modes.reads_replicas = true)),
    READS,
    "Allows this connection to read from a cluster replica",
);
const READWRITE: Command = about_connection(
    Head::server("readwrite", Route::Cluster).with(Traits::PRIVATE),
    &Handler(|call, _, reply| set_mode(call, reply, |modes| modes.reads_replicas = false)),
    READS,
    "Ends the effect of READONLY on this connection",
);
const READS: Flags = Flags::LOADING.union(Flags::STALE).union(Flags::FAST);

const fn about_connection(
    head: Head,
    handler: &'static Handler,
    flags: Flags,
    summary: &'static str,
) -> Command {
    Command {
        acl: Acl::CONNECTION,
        ..row(
            head,
            handler,
            Arity::Exactly(1),
            flags,
            Docs::new("cluster", "3.0.0", "O(1)", summary),
        )
    }
}

fn require_cluster(call: &Call<'_>) -> Result<(), CommandError> {
    match call.core.context.settings.cluster.answers_as_cluster() {
        true => Ok(()),
        false => Err(CommandError::new(
            "ERR This instance has cluster support disabled",
        )),
    }
}

fn set_mode(
    call: &mut Call<'_>,
    reply: &mut ReplyWriter<'_>,
    change: fn(&mut ClientCluster),
) -> Done {
    if !call.connection.options.follows_redirects() {
        require_cluster(call)?;
    }
    change(&mut call.connection.cluster);
    reply.ok();
    Ok(Answered::Now)
}

/// The slots whose keys this server has, as their owner or its replica.
pub(super) fn served_slots(core: &ServerCore) -> SlotSet {
    core.cluster.as_ref().map_or_else(SlotSet::all, |cluster| {
        cluster
            .view
            .mine
            .union(&cluster.view.copied)
            .union(&cluster.view.paused)
    })
}
