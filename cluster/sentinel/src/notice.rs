//! Events as text: their channels, priorities and messages. No other file formats them.
//!
//! ```text
//! primary    master mymaster 10.0.0.1 6379
//! replica    slave 10.0.0.2:6379 10.0.0.2 6379 @ mymaster 10.0.0.1 6379
//! Sentinel   sentinel <id> 10.0.0.9 26379 @ mymaster 10.0.0.1 6379
//! ```

use super::action::{Action, Level, LogSubject};
use super::address::{Address, joined};
use super::context::Context;
use super::group::Group;

/// Kind of an event. Warnings also run the notification script of their group.
#[derive(Clone, Copy, Debug)]
pub(super) struct Topic {
    pub(super) channel: &'static str,
    level: Level,
}

const fn warning(channel: &'static str) -> Topic {
    let level = Level::Warning;
    Topic { channel, level }
}

const fn notice(channel: &'static str) -> Topic {
    let level = Level::Notice;
    Topic { channel, level }
}

const fn verbose(channel: &'static str) -> Topic {
    let level = Level::Verbose;
    Topic { channel, level }
}

pub(super) const MONITOR: Topic = warning("+monitor");
pub(super) const NO_MONITOR: Topic = warning("-monitor");
pub(super) const RESET: Topic = warning("+reset-master");
pub(super) const S_DOWN: Topic = warning("+sdown");
pub(super) const S_UP: Topic = warning("-sdown");
pub(super) const O_DOWN: Topic = warning("+odown");
pub(super) const O_UP: Topic = warning("-odown");
pub(super) const NEW_EPOCH: Topic = warning("+new-epoch");
pub(super) const VOTE: Topic = warning("+vote-for-leader");
pub(super) const TRY_FAILOVER: Topic = warning("+try-failover");
pub(super) const ELECTED: Topic = warning("+elected-leader");
pub(super) const SELECT_REPLICA: Topic = warning("+failover-state-select-slave");
pub(super) const SELECTED: Topic = warning("+selected-slave");
pub(super) const PROMOTE: Topic = notice("+failover-state-send-slaveof-noone");
pub(super) const AWAIT_PROMOTION: Topic = notice("+failover-state-wait-promotion");
pub(super) const PROMOTED: Topic = warning("+promoted-slave");
pub(super) const RECONFIGURE: Topic = warning("+failover-state-reconf-slaves");
pub(super) const RECONF_SENT: Topic = notice("+slave-reconf-sent");
pub(super) const RECONF_IN_PROGRESS: Topic = notice("+slave-reconf-inprog");
pub(super) const RECONF_DONE: Topic = notice("+slave-reconf-done");
pub(super) const RECONF_TIMEOUT: Topic = notice("-slave-reconf-sent-timeout");
pub(super) const RECONF_SENT_LATE: Topic = notice("+slave-reconf-sent-be");
pub(super) const END: Topic = warning("+failover-end");
pub(super) const END_BY_TIMEOUT: Topic = warning("+failover-end-for-timeout");
pub(super) const NOT_ELECTED: Topic = warning("-failover-abort-not-elected");
pub(super) const NO_GOOD_REPLICA: Topic = warning("-failover-abort-no-good-slave");
pub(super) const REPLICA_TIMEOUT: Topic = warning("-failover-abort-slave-timeout");
pub(super) const CONFIG_FROM: Topic = warning("+config-update-from");
const SWITCH: Topic = warning("+switch-master");
pub(super) const SET: Topic = warning("+set");
pub(super) const TILT: Topic = warning("+tilt");
pub(super) const NO_TILT: Topic = warning("-tilt");
pub(super) const SCRIPT_ERROR: Topic = warning("-script-error");
pub(super) const SCRIPT_TIMEOUT: Topic = warning("-script-timeout");
pub(super) const REPLICA_FOUND: Topic = notice("+slave");
pub(super) const SENTINEL_FOUND: Topic = notice("+sentinel");
pub(super) const SENTINEL_MOVED: Topic = notice("+sentinel-address-switch");
pub(super) const SENTINEL_UPDATED: Topic = notice("+sentinel-address-update");
pub(super) const SENTINEL_REPLACED: Topic = notice("+sentinel-invalid-addr");
pub(super) const REBOOT: Topic = notice("+reboot");
pub(super) const CONVERT: Topic = notice("+convert-to-slave");
pub(super) const FIX_CONFIG: Topic = notice("+fix-slave-config");
pub(super) const EXPECTED_ROLE: Topic = verbose("+role-change");
pub(super) const UNEXPECTED_ROLE: Topic = verbose("-role-change");

impl Context {
    /// Logs and publishes an event, and runs `script` if the event is important.
    pub(super) fn notify(
        &mut self,
        topic: Topic,
        script: Option<&str>,
        subject: Option<LogSubject>,
        message: String,
    ) {
        let Topic { channel, level } = topic;
        self.log_with(subject, level, format!("{channel} {message}"));
        if let Some(path) = script.filter(|_| level == Level::Warning) {
            let arguments = vec![channel.to_owned(), message.clone()];
            self.scripts.add(path, arguments);
        }
        let channel = channel.to_owned();
        self.out.push(Action::Publish { channel, message });
    }
}

impl Group {
    /// Reports an event of this group.
    pub(super) fn emit(&self, topic: Topic, message: String, cx: &mut Context) {
        let script = self.options.notification_script.as_deref();
        cx.notify(topic, script, None, message);
    }

    /// Reports an event about a server or Sentinel of this group.
    pub(super) fn emit_about(
        &self,
        peer: &Address,
        topic: Topic,
        message: String,
        cx: &mut Context,
    ) {
        let script = self.options.notification_script.as_deref();
        cx.notify(
            topic,
            script,
            Some(LogSubject::Peer(peer.to_string())),
            message,
        );
    }

    /// Reports that the primary changes.
    pub(super) fn emit_switch(&self, to: &Address, cx: &mut Context) {
        self.emit_about(to, SWITCH, switch(self, to, cx), cx);
    }

    /// Reports that this group is monitored.
    pub(super) fn emit_monitor(&self, cx: &mut Context) {
        let message = format!("{} quorum {}", primary(self, cx), self.options.quorum);
        self.emit_about(&self.primary.address, MONITOR, message, cx);
    }

    /// Reports an event about the primary.
    pub(super) fn emit_about_primary(&self, topic: Topic, cx: &mut Context) {
        self.emit_about(&self.primary.address, topic, primary(self, cx), cx);
    }
}

/// A group's primary.
pub(super) fn primary(group: &Group, cx: &Context) -> String {
    format!("master {}", place(group, cx))
}

/// A replica of a group.
pub(super) fn replica(group: &Group, address: &Address, cx: &Context) -> String {
    let (host, port) = (cx.shown(address), address.port());
    let name = joined(&host, port);
    format!("slave {name} {host} {port} @ {}", place(group, cx))
}

/// A primary or replica of a group.
pub(super) fn server(group: &Group, address: &Address, cx: &Context) -> String {
    if address == &group.primary.address {
        primary(group, cx)
    } else {
        replica(group, address, cx)
    }
}

/// Another Sentinel of a group.
pub(super) fn sentinel(group: &Group, id: &str, address: &Address, cx: &Context) -> String {
    let (host, port) = (cx.shown(address), address.port());
    format!("sentinel {id} {host} {port} @ {}", place(group, cx))
}

/// Change of a group's primary.
fn switch(group: &Group, to: &Address, cx: &Context) -> String {
    let from = group.predecessor(to, cx);
    let (old, new) = (cx.shown(from), cx.shown(to));
    format!("{} {old} {} {new} {}", group.name, from.port(), to.port())
}

fn place(group: &Group, cx: &Context) -> String {
    let address = &group.primary.address;
    format!("{} {} {}", group.name, cx.shown(address), address.port())
}
