//! Determines which gates are active.

use engine::command::flags::Flags;

use super::{GATES, Gate, When};
use crate::core::ServerCore;
use crate::sessions::Connection;
use crate::sessions::gate_set::GateSet;

const _: () = assert!(GATES.len() < 32, "the last bit means `UNKNOWN`");

impl GateSet {
    pub(super) fn of(mut is_active: impl FnMut(&When) -> bool) -> GateSet {
        let gates = GATES.iter().enumerate();
        GateSet(gates.fold(0, |set, (place, gate)| {
            set | u32::from(is_active(&gate.when)) << place
        }))
    }

    /// Gates that the state of a client activates.
    pub(super) fn of_client(client: &Connection) -> GateSet {
        GateSet::of(|when| matches!(when, When::Client(is_so) if is_so(client)))
    }

    /// Gates that the state of a core activates, or that of the whole server.
    pub(super) fn of_core(core: &ServerCore) -> GateSet {
        let (process, settings) = (&*core.context.process, &*core.context.settings);
        let of_server =
            |when: &When| matches!(when, When::Server(is_so) if is_so(process, settings));
        GateSet::of_core_alone(core) | GateSet::of(of_server)
    }

    /// Gates that the state of a core activates, without those that depend on other threads.
    pub(super) fn of_core_alone(core: &ServerCore) -> GateSet {
        GateSet::of(|when| matches!(when, When::Core(is_so) if is_so(core)))
    }

    /// Gates that check commands with one of these flags.
    pub(super) fn of_command(flags: Flags) -> GateSet {
        GateSet::of(|when| matches!(when, When::Command(flag) if flags.intersects(*flag)))
    }
}

impl IntoIterator for GateSet {
    type Item = &'static Gate;
    type IntoIter = Gates;

    fn into_iter(self) -> Gates {
        debug_assert!(self.0 & GateSet::UNKNOWN.0 == 0, "the set is determined");
        Gates(self.0)
    }
}

/// Iterates over the gates of a set in the order of the list.
pub(crate) struct Gates(u32);

impl Iterator for Gates {
    type Item = &'static Gate;

    #[inline]
    fn next(&mut self) -> Option<&'static Gate> {
        let gate = GATES.get(self.0.trailing_zeros() as usize)?;
        self.0 &= self.0 - 1;
        Some(gate)
    }
}
