//! Passes an operator's command to the bus thread, with the facts about keys that it depends on.
//!
//! Some commands give up slots only if these are empty. A write between that check and the next
//! view would be acknowledged and lost, so writes pause for that time.
//!
//! The check follows the writes that were admitted before the pause. A script can't wait for them, as
//! they wait for its locks. So their keys count as present, and the script's command is refused.

use super::core_state::{node, tell_bus};
use super::slot_keys::count_in_slot;
use crate::core::ServerCore;
use crate::replication::pause_writes::{pause_writes, resume_writes};
use crate::sessions::gates::flags::WRITES;
use crate::sessions::pause::{Paused, Reason};
use bus::exchange::{Asker, ToBus};
use cluster::machine::{Facts, Needs, Order, SlotChange};
use cluster::slots::Slot;
use cluster::view::View;
use engine::command::execute::key_positions;
use engine::command::table::table;
use engine::order::ShardId;
use engine::shard::DbIndex;
use engine::time::SteadyMillis;
use runtime::waiting::Waiting;

pub(super) fn pass_order(core: &mut ServerCore, order: Order, waiting: Waiting) {
    let asker = Asker {
        core: core.context.me(),
        waiting,
    };
    // A transaction releases its locks for an order, so only a script has to do without turns.
    let is_script = matches!(waiting, Waiting::Script(..));
    let reader = if is_script { waiting } else { Waiting::NoReply };
    find_facts(core, order.needs(), reader, move |core, facts| {
        let is_at_risk = core
            .cluster
            .as_ref()
            .is_some_and(|cluster| gives_up_writable_slots(&order, &cluster.view, waiting));
        if is_at_risk && !facts.has_keys {
            core.context
                .tell_one(ShardId(0), move |core| pass_in_pause(core, order, asker));
        } else {
            tell_bus(&core.context, ToBus::Order(asker, order, facts));
        }
    });
}

fn gives_up_writable_slots(order: &Order, view: &View, waiting: Waiting) -> bool {
    match order {
        // No key is created in a slot that is migrating, except by a write that waits behind a script.
        Order::SetSlot(slot, SlotChange::Node(id)) => {
            view.me != Some(*id)
                && (view.mine.contains(*slot) || view.claiming.contains(*slot))
                && (matches!(waiting, Waiting::Script(..)) || !view.migrating.contains_key(slot))
        }
        _ => {
            order.needs() == Needs::Keys
                && !(view.mine.is_empty() && view.claiming.is_empty() && view.importing.is_empty())
        }
    }
}

fn pass_in_pause(core: &mut ServerCore, order: Order, asker: Asker) {
    node(&mut core.cluster).pausing_orders += 1;
    if matches!(asker.waiting, Waiting::Script(..)) {
        return pass_under_locks(core, order, asker);
    }
    let pass = move |core: &mut ServerCore| {
        let order = order.clone();
        find_facts(core, order.needs(), Waiting::NoReply, move |core, facts| {
            pass_and_confirm(core, order, asker, facts);
        });
    };
    pause_writes(
        &mut core.context,
        Reason::EmptySlots,
        Waiting::NoReply,
        |_, _| (),
        pass,
    );
}

/// Passes the order of a script, which holds all locks and has found no keys.
fn pass_under_locks(core: &mut ServerCore, order: Order, asker: Asker) {
    let pause = |core: &mut ServerCore| {
        core.sessions.begin_pause(
            &mut core.context,
            Reason::EmptySlots,
            SteadyMillis::NEVER,
            Paused::Writes,
        );
        core.sessions.forget_gates();
    };
    // Only a second round of messages finds the writes that were on their way to a shard.
    core.context.ask_each(pause, move |core, _| {
        let needs = order.needs();
        let find = move |core: &mut ServerCore| has_waiting_write(core, needs);
        core.context.ask_each(find, move |core, found| {
            let has_keys = found.contains(&true);
            pass_and_confirm(core, order, asker, Facts { has_keys });
        });
    });
}

/// True if a write waits for locks on this core, and has a key in the place that `needs` names. The undeclared keys of a script
/// don't matter, as it checks them against the view at its start.
fn has_waiting_write(core: &ServerCore, needs: Needs) -> bool {
    let clients = core.context.connections.iter();
    clients
        .flat_map(|client| client.transaction.waiting_commands())
        .chain(core.scripting.cross_shard.waiting_commands())
        .chain(core.context.engine.waiting_commands())
        .filter(|(command, _)| table().row(*command).flags.intersects(WRITES))
        .any(|(command, args)| {
            key_positions(table().row(command).keys, &args)
                .into_iter()
                .any(|at| needs == Needs::Keys || needs == Needs::KeysIn(Slot::of(args.at(at))))
        })
}

fn pass_and_confirm(core: &ServerCore, order: Order, asker: Asker, facts: Facts) {
    tell_bus(&core.context, ToBus::Order(asker, order, facts));
    // The reply may wait for the disk, which the writes need not.
    tell_bus(&core.context, ToBus::ConfirmOrders);
}

/// On core 0: ends the pause of one order, whose view is on its way to all cores.
pub(super) fn end_order_pause(core: &mut ServerCore) {
    let cluster = node(&mut core.cluster);
    cluster.pausing_orders -= 1;
    if cluster.pausing_orders == 0 {
        resume_writes(&mut core.context, Reason::EmptySlots);
    }
}

fn find_facts(
    core: &mut ServerCore,
    needs: Needs,
    waiting: Waiting,
    then: impl FnOnce(&mut ServerCore, Facts) + Send + 'static,
) {
    match needs {
        Needs::Nothing => then(core, Facts::default()),
        Needs::KeysIn(slot) => count_in_slot(core, slot, waiting, |core, _, count| {
            let has_keys = count > 0;
            then(core, Facts { has_keys });
        }),
        Needs::Keys => {
            let has_keys = |core: &mut ServerCore| {
                let shard = core.context.engine.shard_ref();
                !shard.database(DbIndex(0)).is_empty()
            };
            core.context.ask_each(has_keys, move |core, found| {
                let has_keys = found.contains(&true);
                then(core, Facts { has_keys });
            });
        }
    }
}
