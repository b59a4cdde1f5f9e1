//! Redirection of blocked commands whose keys MIGRATE moves.
//!
//! MIGRATE deletes a stream, which ends XREADGROUP with NOGROUP. At that error consumers stop, or create the group anew.

use super::core_state::CoreCluster;
use crate::core::ServerCore;
use crate::sessions::Connection;
use bus::settings::endpoint_kind;
use cluster::redirect::Refusal;
use cluster::routing::{Spread, each_key};
use cluster::slots::Slot;
use cluster::view::View;
use config::Settings;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::table::{CommandId, table};
use engine::command::traits::Traits;
use runtime::net::ConnId;

impl CoreCluster {
    /// The redirection that replaces the reply to a blocked command, if its keys may be on another node now. If they were deleted
    /// instead, that node replies with the same error.
    pub(crate) fn redirect_reader(
        &self,
        client: &Connection,
        reply: &[u8],
        settings: &Settings,
    ) -> Option<CommandError> {
        if !reply.starts_with(b"-NOGROUP ") {
            return None;
        }
        let slot: Slot = Spread::of(client.last_command?, &client.pending.args()).first?;
        let refusal = self.view.other_place(slot)?;
        Some(CommandError::with(refusal.line(
            endpoint_kind(settings),
            client.socket.is_tls,
            client.socket.is_ipv6(),
        )))
    }
}

/// Refuses a waiting write on several slots if one of them is being moved. A command on another of
/// these slots would serve it, and so write to the moving one without passing the gate.
pub(super) fn refusal_across_slots(
    view: &View,
    command: CommandId,
    args: &Args<'_>,
) -> Option<Refusal<'static>> {
    let mut is_moving = false;
    if table().row(command).flags.contains(Flags::WRITE) && Spread::of(command, args).is_mixed {
        each_key(command, args, |key| {
            let slot = Slot::of(key);
            is_moving |= view.paused.contains(slot) || view.is_open(slot);
        });
    }
    is_moving.then_some(Refusal::TryAgain)
}

/// Routes the waits of `plain-port` again whose key is in an open slot and `may_have_left`, as the
/// writes to a missing key go to the target. The target refuses a wait for several keys until it has them all, so a wait for elements
/// stays, and finds them later. A read of streams must not time out here, as its next `$` would skip the entries of that time.
pub(crate) fn reroute_waits(
    core: &mut ServerCore,
    only: Option<ConnId>,
    may_have_left: impl Fn(&[u8]) -> bool,
) {
    let view = core.cluster.as_ref().map(|cluster| cluster.view.clone());
    let Some(view) = view.filter(|view| !view.migrating.is_empty()) else {
        return;
    };
    core.redirect_waits(only, |client, command, args| {
        if !client.forwarding.takes_part() {
            return None;
        }
        let mut keys = 0;
        let mut is_affected = false;
        each_key(command, args, |key| {
            keys += 1;
            is_affected |= view.migrating.contains_key(&Slot::of(key)) && may_have_left(key);
        });
        let may_leave = keys == 1 || table().row(command).has(Traits::BLOCK_OPTION);
        (is_affected && may_leave).then(|| CommandError::new("the slot is being moved"))
    });
}
