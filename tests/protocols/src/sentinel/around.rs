//! State shared by all simulated processes: clock, random numbers, network, names, and the record for the rules.

use std::collections::BTreeSet;
use std::fmt;

use data::random::Random;

use super::Figures;
use super::address::{Address, Host};
use super::event::Event;
use super::failure::{Failure, Rule};
use super::fault::Fault;
use super::histories::Histories;
use super::hosts::Process;
use super::ids::Ids;
use super::message::Message;
use super::rules::Rules;
use super::settings::Settings;
use super::trace::Trace;
use crate::network::{Network, Queue, SocketId};

/// Result of name resolution during a disturbance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Naming {
    /// The current address.
    Right,
    /// No address.
    Fails,
    /// The address at which the process started first.
    Old,
}

/// State shared by all simulated processes.
#[derive(Debug)]
pub(super) struct Around {
    /// Milliseconds since the beginning of the run.
    pub(super) now: i64,
    pub(super) dice: Random,
    pub(super) queue: Queue<Event>,
    /// Carries each message with its arrival time.
    pub(super) network: Network<(i64, Message)>,
    /// Sockets whose messages wait for the path or the process. No event examines them meanwhile.
    pub(super) stalled: BTreeSet<SocketId>,
    pub(super) processes: Vec<Process>,
    pub(super) naming: Naming,
    /// Longest time for looking up a name.
    pub(super) naming_time: u64,
    pub(super) ids: Ids,
    pub(super) histories: Histories,
    pub(super) settings: Settings,
    pub(super) fault: Fault,
    pub(super) rules: Rules,
    pub(super) figures: Figures,
    pub(super) trace: Trace,
    failure: Option<Failure>,
}

impl Around {
    pub(super) fn new(dice: Random, settings: Settings, fault: Fault, trace: Trace) -> Self {
        let processes = (0..settings.processes()).map(Process::new).collect();
        Around {
            now: 0,
            dice,
            queue: Queue::new(),
            network: Network::new(),
            stalled: BTreeSet::new(),
            processes,
            naming: Naming::Right,
            naming_time: 1 + settings.jitter,
            ids: Ids::default(),
            histories: Histories::default(),
            rules: Rules::new(&settings),
            settings,
            fault,
            figures: Figures::default(),
            trace,
            failure: None,
        }
    }

    /// True with this probability in percent.
    pub(super) fn chance(&mut self, percent: u64) -> bool {
        self.dice.below(100) < percent
    }

    pub(super) fn is_broken(&self, fault: Fault) -> bool {
        self.fault == fault
    }

    pub(super) fn say(&mut self, line: impl FnOnce() -> String) {
        self.trace.say(self.now, line);
    }

    /// Records a violation. Only the first one is kept. If a fault is injected, only violations of its rule count.
    pub(super) fn fail(&mut self, rule: Rule, what: fmt::Arguments<'_>) {
        let is_excused = self.rules.has_twins && matches!(rule, Rule::Leaders | Rule::Promotion);
        let is_meant = self.fault.rule().is_none_or(|expected| expected == rule);
        if is_meant && !is_excused && self.failure.is_none() {
            let what = format!("at {:.3} s: {what}", self.now as f64 / 1000.0);
            self.failure = Some(Failure { rule, what });
        }
    }

    pub(super) fn take_failure(&mut self) -> Option<Failure> {
        self.failure.take()
    }

    /// Address of a process in messages.
    pub(super) fn address(&self, node: usize) -> Address {
        let host = if self.settings.has_names {
            Host::Name(node as u8)
        } else {
            Host::Ip(self.processes[node].ip)
        };
        Address::of(node, host)
    }

    /// The IP address of a host.
    pub(super) fn resolve(&self, host: Host) -> Option<u8> {
        match (host, self.naming) {
            (Host::Ip(ip), _) => Some(ip),
            (Host::Name(_), Naming::Fails) => None,
            (Host::Name(node), Naming::Old) => Some(node + 1),
            (Host::Name(node), Naming::Right) => {
                let process = self.processes.get(usize::from(node))?;
                Some(process.ip)
            }
        }
    }

    /// The process at an address, whether it runs or not.
    pub(super) fn owner(&self, address: Address) -> Option<usize> {
        let ip = match address.host {
            Host::Ip(ip) => ip,
            Host::Name(node) => self.processes.get(usize::from(node))?.ip,
        };
        self.process_at(ip, address.port)
    }

    /// Sets the timer of a process, unless it is set to an earlier time.
    pub(super) fn wake(&mut self, node: usize, time: i64) {
        let time = time.max(self.now);
        let process = &mut self.processes[node];
        if time < process.wake {
            process.wake = time;
            self.queue.push(time, Event::Wake(node as u8));
        }
    }
}
