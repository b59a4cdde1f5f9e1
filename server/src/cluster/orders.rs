//! Passes an operator's command to the bus thread, with the facts about keys that it depends on.
//!
//! Some commands give up slots only if these are empty. A write between that check and the next
//! view would be acknowledged and lost, so writes pause for that time.

use super::core_state::{node, tell_bus};
use super::slot_keys::count_in_slot;
use crate::core::ServerCore;
use crate::replication::pause_writes::{pause_writes, resume_writes};
use crate::sessions::pause::Reason;
use bus::exchange::{Asker, ToBus};
use cluster::machine::{Facts, Needs, Order, SlotChange};
use cluster::view::View;
use engine::order::ShardId;
use engine::shard::DbIndex;
use runtime::waiting::Waiting;

pub(super) fn pass_order(core: &mut ServerCore, order: Order, waiting: Waiting) {
    let asker = Asker {
        core: core.context.me(),
        waiting,
    };
    // A transaction releases its locks for an order, so only a script has to do without pauses and turns.
    let may_pause = !matches!(waiting, Waiting::Script(..));
    let reader = if may_pause { Waiting::NoReply } else { waiting };
    find_facts(core, order.needs(), reader, move |core, facts| {
        let is_at_risk = core
            .cluster
            .as_ref()
            .is_some_and(|cluster| gives_up_writable_slots(&order, &cluster.view));
        if is_at_risk && may_pause && !facts.has_keys {
            core.context
                .tell_one(ShardId(0), move |core| pass_in_pause(core, order, asker));
        } else {
            tell_bus(&core.context, ToBus::Order(asker, order, facts));
        }
    });
}

fn gives_up_writable_slots(order: &Order, view: &View) -> bool {
    match order {
        // No key is created in a slot that is migrating.
        Order::SetSlot(slot, SlotChange::Node(id)) => {
            view.me != Some(*id)
                && (view.mine.contains(*slot) || view.claiming.contains(*slot))
                && !view.migrating.contains_key(slot)
        }
        _ => {
            order.needs() == Needs::Keys
                && !(view.mine.is_empty() && view.claiming.is_empty() && view.importing.is_empty())
        }
    }
}

fn pass_in_pause(core: &mut ServerCore, order: Order, asker: Asker) {
    node(&mut core.cluster).pausing_orders += 1;
    let pass = move |core: &mut ServerCore| {
        let order = order.clone();
        find_facts(core, order.needs(), Waiting::NoReply, move |core, facts| {
            tell_bus(&core.context, ToBus::Order(asker, order, facts));
            // The reply may wait for the disk, which the writes need not.
            tell_bus(&core.context, ToBus::ConfirmOrders);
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
