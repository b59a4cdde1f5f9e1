//! Determines which gates are active.

use super::{GATES, Gate, When};
use crate::core::ServerCore;
use crate::sessions::Connection;
use crate::sessions::gate_set::GateSet;
use engine::command::flags::Flags;

const _: () = assert!(GATES.len() < 32, "the last bit means `UNKNOWN`");

impl GateSet {
    /// With constant places the compiler inlines the conditions. A loop calls each through its pointer, in every tick.
    #[inline(always)]
    pub(super) fn of(mut is_active: impl FnMut(&When) -> bool) -> GateSet {
        let mut set = 0;
        macro_rules! check {
            ($($place:literal)*) => {$(
                if let Some(gate) = GATES.get($place) {
                    set |= u32::from(is_active(&gate.when)) << $place;
                }
            )*};
        }
        check!(0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23 24 25 26 27 28 29 30);
        GateSet(set)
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
