//! Gate of a cluster node: redirects commands whose keys it does not serve.

use super::core_state::node;
use super::open_slots::find_presence;
use crate::core::ServerCore;
use crate::sessions::gates::{Candidate, Gate, Stop, When};
use crate::sessions::{Connection, Hold};
use bus::settings::{endpoint_kind, service};
use cluster::redirect::{Access, Refusal, Route};
use cluster::routing::{Kind, Spread, each_key};
use cluster::slots::Slot;
use cluster::view::View;
use config::identity::reports_redis_8;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::table::CommandId;

/// Admits commands without keys, and those on slots that this node serves.
pub(crate) static CLUSTER: Gate = Gate {
    when: When::Core(|core| core.cluster.is_some()),
    check,
};

/// The usual case of [`CLUSTER`], which it would admit: one key in a settled slot of a cluster that is ok, and no ASKING. `slot`
/// is that of the key, if it is known.
#[inline]
pub(crate) fn serves_plainly(
    core: &ServerCore,
    connection: &mut Connection,
    command: CommandId,
    args: &Args<'_>,
    slot: Option<Slot>,
) -> bool {
    let (Kind::OneKey(at), Some(cluster), Some(bus)) = (
        Kind::of(command),
        &core.cluster,
        &core.context.process.cluster,
    ) else {
        return false;
    };
    let slot = slot.or_else(|| args.get(at.into()).map(Slot::of));
    cluster.view.is_ok
        && bus.may_serve(core.context.steady)
        && slot.is_some_and(|slot| is_settled(&cluster.view, slot))
        && connection.cluster.begin_without_asking()
}

fn check(candidate: &mut Candidate<'_>) -> Result<(), Stop> {
    let kind = Kind::of(candidate.command);
    // ASKING before MULTI applies to the whole transaction.
    let lasts = kind == Kind::Multi
        || candidate.connection.transaction.is_open() && kind != Kind::EndOfMulti;
    let is_asking = candidate.connection.cluster.begin_command(lasts);
    let mut spread = Spread::default();
    candidate.for_each(|command, args| {
        // On `plain-port` every node serves every sharded channel.
        if Kind::of(command) != Kind::ShardSubscription
            || !candidate.connection.forwarding.is_plain()
        {
            spread.add(command, args);
        }
    });
    let core = &mut *candidate.core;
    let (Some(cluster), Some(bus)) = (&mut core.cluster, &core.context.process.cluster) else {
        return Ok(());
    };
    if matches!(kind, Kind::Publish | Kind::ShardPublish) && bus.holds_publishers() {
        cluster.has_held_publishers = true;
        return Err(Stop::Hold(Hold::Cluster));
    }
    if let Some(slot) = spread.first {
        let view = &cluster.view;
        let is_ok = view.is_ok && bus.may_serve(core.context.steady);
        if !is_ok || spread.is_mixed || !is_settled(view, slot) {
            let view = view.clone();
            let command = Command {
                slot,
                is_mixed: spread.is_mixed,
                is_asking,
            };
            route(candidate, &view, is_ok, command)?;
        }
    }
    Ok(kind.check(candidate.args, reports_redis_8)?)
}

/// True if this node owns a slot and has all its keys.
#[inline]
fn is_settled(view: &View, slot: Slot) -> bool {
    view.mine.contains(slot) && !view.migrating.contains_key(&slot)
}

/// Facts about a command with keys.
struct Command {
    /// Slot of its first key.
    slot: Slot,
    /// True if it has keys in other slots, too.
    is_mixed: bool,
    is_asking: bool,
}

/// Decides about a command that is not simply for this node.
#[cold]
fn route(
    candidate: &mut Candidate<'_>,
    view: &View,
    is_ok: bool,
    command: Command,
) -> Result<(), Stop> {
    let (mut keys, mut is_channel) = (Vec::<Box<[u8]>>::new(), true);
    candidate.for_each(|command, args| {
        each_key(command, args, |key| {
            is_channel &= Kind::of(command).is_channel();
            keys.push(key.into());
        });
    });
    let access = Access {
        writes: candidate.has_any(Flags::WRITE),
        is_channel,
        moves_keys: Kind::of(candidate.command) == Kind::Migrate,
        has_several_keys: keys.iter().any(|key| *key != keys[0]),
        reads_replicas: candidate.connection.cluster.reads_replicas,
        is_asking: command.is_asking || candidate.row().flags.contains(Flags::ASKING),
        presence: node(&mut candidate.core.cluster)
            .open_slots
            .take_presence(&keys),
    };
    let settings = &candidate.core.context.settings;
    let service = service(is_ok, settings);
    let route = match view.route(command.slot, access, service) {
        route if !command.is_mixed => route,
        route @ (Route::Later | Route::Refused(Refusal::Unserved)) => route,
        _ if !settings.cluster.cross_slot && !candidate.connection.forwarding.takes_part() => {
            Route::Refused(Refusal::CrossSlot)
        }
        route => view.route_across_slots(&keys, route),
    };
    match route {
        Route::Here => Ok(()),
        Route::Later => Err(Stop::Hold(Hold::Cluster)),
        Route::NeedsPresence => {
            let conn = candidate.connection.conn;
            find_presence(&mut candidate.core.context, conn, command.slot, keys);
            Err(Stop::Hold(Hold::OpenSlot))
        }
        Route::Refused(refusal) => {
            let socket = &candidate.connection.socket;
            let line = refusal.line(endpoint_kind(settings), socket.is_tls, socket.is_ipv6());
            Err(Stop::Redirect(CommandError::with(line)))
        }
    }
}
