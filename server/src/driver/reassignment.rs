//! Borrows all cores for a [reassignment](crate::balance::reassignment).

use super::Driver;
use crate::balance::layout::Layout;
use crate::balance::reassignment::{is_ready, reassign};
use engine::order::ShardId;
use runtime::event_loop::CoreId;
use runtime::lending::{Lent, Peers, Taking};

/// On core 0, at the end of a tick: changes the layout if that is wanted and possible. Returns true
/// if it has to be tried again soon.
#[inline]
pub(super) fn attempt(driver: &mut Driver, peers: &Peers<Driver>) -> bool {
    let (context, balance) = (&mut driver.core.context, &mut driver.core.balance);
    let wanted = balance
        .planner
        .as_mut()
        .and_then(|it| it.wanted(context, &balance.layout));
    wanted.cloned().is_some_and(|layout| {
        let has_succeeded = change_layout(driver, peers, layout).is_some();
        let planner = driver.core.balance.planner.as_mut();
        planner.is_some_and(|it| it.conclude(&driver.core.context, has_succeeded))
    })
}

#[cold]
fn change_layout(own: &mut Driver, peers: &Peers<Driver>, layout: Layout) -> Option<()> {
    let is_at_rest = |driver: &Driver| {
        !driver.port.has_mail() && !driver.port.has_unsent() && is_ready(&driver.core, &layout)
    };
    let borrow = |core: ShardId| {
        // A core with background work is between two ticks only for a moment.
        let borrow = |taking| peers.borrow(CoreId(core.0), taking);
        let mut lent = borrow(Taking::Lent).or_else(|| borrow(Taking::Any))?;
        is_at_rest(lent.task()).then_some(lent)
    };
    is_at_rest(own).then_some(())?;
    let others = ShardId::first(own.core.context.process.threads.cores).skip(1);
    let mut lent: Vec<_> = others.map(borrow).collect::<Option<_>>()?;
    let visible = own.port.collect();
    let mut all: Vec<&mut Driver> = [own]
        .into_iter()
        .chain(lent.iter_mut().map(Lent::task))
        .collect();
    // A core that was borrowed later may have sent something to an earlier one.
    all.iter()
        .all(|it| !it.port.has_mail() && it.port.is_new(visible))
        .then_some(())?;
    for driver in &mut all {
        driver.take_blocks(visible);
        driver.core.context.forget_tick();
    }
    reassign(
        &mut Vec::from_iter(all.into_iter().map(|it| &mut it.core)),
        layout,
    );
    Some(())
}
