//! The hosts of a simulated network, and their processes.
//!
//! A process that ends is never resumed, and not unwound: no destructor runs, as after a kill. So its memory stays allocated, and a
//! test runs each simulation with hosts in a real process of its own. That is also because the table of commands is one for all
//! real threads, and changes whenever another simulated process runs.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use engine::command::table::CommandTable;
use persistence::disk::LocalDisk;

/// A machine on the network, from its start to its next power cut.
pub struct Host {
    pub(crate) name: String,
    pub(super) address: IpAddr,
    pub(crate) disk: Arc<dyn LocalDisk>,
    /// Milliseconds by which its wall clock is ahead.
    pub(super) clock_error: Cell<i64>,
    is_behind_nat: Cell<bool>,
}

impl Host {
    /// A host whose wall clock is right. It has power once a [`Simulation`](super::Simulation) has added it.
    pub fn new(name: &str, address: IpAddr, disk: Arc<dyn LocalDisk>) -> Rc<Host> {
        Rc::new(Host {
            name: name.to_owned(),
            address,
            disk,
            clock_error: Cell::default(),
            is_behind_nat: Cell::default(),
        })
    }

    /// Its IP address.
    pub fn address(&self) -> IpAddr {
        self.address
    }

    /// From now on its processes don't recognize its address as their own, as in a container whose port is published.
    pub fn put_behind_nat(&self) {
        self.is_behind_nat.set(true);
    }

    pub(crate) fn has_address(&self, ip: IpAddr) -> bool {
        ip.is_loopback() || ip == self.address && !self.is_behind_nat.get()
    }

    /// Moves its wall clock.
    pub fn step_clock(&self, millis: i64) {
        self.clock_error.update(|error| error + millis);
    }
}

/// The state of a [`Process`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProcessState {
    /// Its threads run.
    Running,
    /// As after SIGSTOP: its threads stand still, while its sockets go on accepting connections and bytes.
    Frozen,
    /// It has ended by itself, with this status.
    Exited(i32),
    /// It was killed, or its host has lost power.
    Killed,
}

/// A process of a [`Host`].
pub struct Process {
    pub(crate) host: Rc<Host>,
    pub(crate) id: u32,
    /// Time of its start, from which its monotonic clocks count.
    pub(super) started: Duration,
    pub(super) state: Cell<ProcessState>,
    /// Its table of commands, while another process runs.
    pub(super) table: Cell<Option<&'static CommandTable>>,
    /// Its values of [`ProcessLocal`](crate::host::ProcessLocal)s, by the address of the real value.
    locals: RefCell<BTreeMap<usize, &'static dyn Any>>,
}

impl Process {
    pub(super) fn new(host: Rc<Host>, id: u32, started: Duration) -> Self {
        Process {
            host,
            id,
            started,
            state: Cell::new(ProcessState::Running),
            table: Cell::default(),
            locals: RefCell::default(),
        }
    }

    /// Its present state.
    pub fn state(&self) -> ProcessState {
        self.state.get()
    }

    /// True until it has ended.
    pub fn is_alive(&self) -> bool {
        matches!(self.state(), ProcessState::Running | ProcessState::Frozen)
    }

    /// Stops its threads wherever they are, unless it has ended.
    pub fn freeze(&self) {
        if self.is_alive() {
            self.state.set(ProcessState::Frozen);
        }
    }

    /// Lets its threads go on, unless it has ended.
    pub fn thaw(&self) {
        if self.is_alive() {
            self.state.set(ProcessState::Running);
        }
    }

    /// This process's own value in place of the static `real`.
    pub(crate) fn local<T: Default>(&self, real: &'static T) -> &'static T {
        let mut locals = self.locals.borrow_mut();
        let entry = locals.entry(std::ptr::from_ref(real).addr());
        let own: &'static dyn Any = *entry.or_insert_with(|| Box::leak(Box::<T>::default()));
        own.downcast_ref().expect("a static has one type")
    }
}
