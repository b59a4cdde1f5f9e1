//! Sentinel: monitors groups of a primary and its replicas, and promotes a replica if the primary fails.
//!
//! A state machine without I/O: it receives events with the current time, and the caller carries out its actions in order.
//!
//! ```text
//! group ──┬─ primary, replicas ── link ── INFO, PING     down ─> election ─> choice ─> failover ─> reconfigure
//!         └─ voters ───────────── peers                  hello ─> discovery, adoption            repair
//! ```
//!
//! Invariants:
//! - Votes, epochs and addresses are on disk before another process sees them; see `saves`.
//! - Each command of a client gets one reply.

#![forbid(unsafe_code)]

mod access;
mod action;
mod address;
mod adoption;
mod choice;
mod commands;
mod context;
mod discovery;
mod down;
mod election;
mod event;
mod failover;
mod forget;
mod group;
mod handover;
mod hello;
mod identity;
mod info;
mod link;
mod load;
mod members;
mod names;
mod notice;
mod observation;
mod peer;
mod periods;
mod reconfigure;
mod repair;
mod replies;
mod report;
mod role;
mod saves;
mod scripts;
mod server;
mod setup;
mod state;
mod summary;
mod switch_request;
mod tilt;
mod trust;

use data::ordered::OrderedMap;
use data::resp::value::Value;
use data::time::SteadyMillis;

pub use action::{Action, Level, LogSubject};
pub use event::{ClientId, Event, LinkId, SaveId, ScriptEnd, ScriptId};
pub use setup::{ConfigFault, NumberedLine, Setup};
pub use summary::{GroupSummary, SentinelInfo};

use address::Address;
use context::Context;
use group::Group;
use peer::Peers;
use switch_request::SwitchRequest;

/// Longest time between two timers, in milliseconds. It varies, so that Sentinels do not run in step.
const TIMER: i64 = 100;

/// State machine of a Sentinel.
#[derive(Debug)]
pub struct Sentinel {
    cx: Context,
    peers: Peers,
    groups: OrderedMap<String, Group>,
    /// MONITOR commands that wait for the address of a host name.
    waiting: Vec<(Address, ClientId, Vec<Vec<u8>>)>,
    /// FAILOVER commands that wait for reports of the servers.
    switch_requests: Vec<SwitchRequest>,
    /// Last address at which another Sentinel had the id of this one.
    twin: Option<Address>,
    next_wake: SteadyMillis,
}

impl Sentinel {
    /// Creates a Sentinel from its configuration. Its first actions follow with the first event.
    ///
    /// # Errors
    /// [`ConfigFault`] for an invalid line.
    pub fn new(setup: Setup, now: SteadyMillis) -> Result<Sentinel, ConfigFault> {
        let mut sentinel = Sentinel {
            cx: setup.context(now),
            peers: Peers::default(),
            groups: OrderedMap::new(),
            waiting: Vec::new(),
            switch_requests: Vec::new(),
            twin: None,
            next_wake: now,
        };
        sentinel.load(&setup)?;
        sentinel.start();
        Ok(sentinel)
    }

    fn start(&mut self) {
        let cx = &mut self.cx;
        cx.epoch.saved = cx.epoch.current;
        if !cx.is_id_saved {
            cx.saves.need();
        }
        cx.log(Level::Notice, format!("Sentinel ID is {}", cx.id));
        if cx.announced_port() == 0 {
            let line = "This Sentinel has no port, so others can't find it: set `port` or `sentinel announce-port`";
            cx.log(Level::Warning, line);
        }
        self.peers.set_access(cx.peer_access());
        for group in self.groups.values() {
            group.emit_monitor(cx);
        }
    }

    /// Handles an event and appends the resulting actions to `out`.
    pub fn on(&mut self, event: Event, now: SteadyMillis, out: &mut Vec<Action>) {
        self.cx.now = self.cx.now.max(now);
        match event {
            Event::Tick => self.tick(),
            Event::Connected { link, local } => self.connected(link, local),
            Event::Closed { link, why } => self.closed(link, &why),
            Event::Replied { link, reply } => self.replied(link, &reply),
            Event::Resolved { name, result } => {
                if let Err(why) = &result {
                    let line = format!("Failed to resolve host name {name}: {why}");
                    self.cx.log_for(Some(name.clone()), Level::Warning, line);
                }
                self.cx.names.resolved(&name, result, self.cx.now);
                self.retry_commands(&name);
            }
            Event::Saved { save } => self.saved(save, None),
            Event::NotSaved { save, why } => self.saved(save, Some(why)),
            Event::Asked { client, words } => {
                if let Some(reply) = self.command(client, &words) {
                    self.cx.out.push(Action::Reply { client, reply });
                }
            }
            Event::ScriptStarted { script, pid } => self.cx.scripts.started(script, pid),
            Event::ScriptEnded { script, end } => self.cx.script_ended(script, end),
        }
        self.start_save();
        out.append(&mut self.cx.out);
    }

    /// Sets the last milliseconds before the next events that don't count as silence, as their input may still be unread.
    pub fn set_input_lag(&mut self, millis: i64) {
        self.cx.input_lag = millis;
    }

    /// Time at which the next [`Event::Tick`] is due.
    pub fn next_wake(&self) -> SteadyMillis {
        self.next_wake
    }

    fn tick(&mut self) {
        let cx = &mut self.cx;
        if cx.check_tilt() {
            let servers = self.groups.values_mut().flat_map(Group::servers_mut);
            servers.for_each(|server| server.link.excuse_silence(cx.now));
            let peers = self.peers.iter_mut();
            peers.for_each(|peer| peer.link.excuse_silence(cx.now));
        }
        for group in self.groups.values_mut() {
            group.tick(&mut self.peers, cx);
        }
        cx.run_scripts();
        self.next_wake = SteadyMillis(cx.now.0 + TIMER - cx.jitter(TIMER / 2));
        self.retry_switch_requests();
    }

    /// Runs commands again that waited for this host name.
    fn retry_commands(&mut self, name: &str) {
        let is_it = |(address, ..): &mut (Address, _, _)| address.host().eq_ignore_ascii_case(name);
        let ready: Vec<_> = self.waiting.extract_if(.., is_it).collect();
        for (_, client, words) in ready {
            if let Some(reply) = self.command(client, &words) {
                self.cx.out.push(Action::Reply { client, reply });
            }
        }
    }

    /// Handles the end of a save; `why` is the reason if it failed.
    fn saved(&mut self, save: SaveId, why: Option<String>) {
        let cx = &mut self.cx;
        let was_failing = cx.saves.is_failing();
        if !cx.saves.end(save, why.is_none(), cx.now) {
            return;
        }
        match why {
            None => {
                cx.epoch.saved = cx.epoch.saving;
                cx.is_id_saved = true;
                if was_failing {
                    cx.log_about_file(Level::Notice, "The Sentinel's state can be saved again");
                }
            }
            Some(why) if !was_failing => {
                let line = format!(
                    "The Sentinel's state can't be saved: {why}. Until it can, this Sentinel gives no votes and leads no failover"
                );
                cx.log_about_file(Level::Warning, line);
            }
            Some(_) => {}
        }
        for (client, reply) in cx.saves.due_replies() {
            cx.out.push(Action::Reply { client, reply });
        }
        for group in self.groups.values_mut() {
            group.proceed(&mut self.peers, cx);
        }
    }

    /// Makes the next event save the state, also if nothing has changed.
    pub fn schedule_save(&mut self) {
        self.cx.saves.need();
    }

    /// The `sentinel` lines of the present state, without that word.
    pub fn lines(&self) -> Vec<String> {
        state::lines(self.groups.values(), &self.peers, &self.cx)
    }

    /// Requests a save if one is due.
    fn start_save(&mut self) {
        let cx = &mut self.cx;
        if let Some(save) = cx.saves.start(cx.now) {
            cx.epoch.saving = cx.epoch.current;
            let lines = state::lines(self.groups.values(), &self.peers, cx);
            cx.out.push(Action::Save { save, lines });
        }
    }
}

/// Text of an error reply.
fn error_text(reply: &Value) -> Option<String> {
    match reply {
        Value::Error(text) => Some(String::from_utf8_lossy(text).into_owned()),
        _ => None,
    }
}

#[cfg(test)]
mod tests;
