//! Fields of an instance, as `SENTINEL MASTERS` and others return them, and INFO's section.
//!
//! Clients and tests count the fields, so new ones come last.

use std::fmt::Write as _;

use data::resp::value::Value;

use super::Sentinel;
use super::address::joined;
use super::context::Context;
use super::failover::Failover;
use super::group::Group;
use super::link::Link;
use super::peer::Peers;
use super::server::{Down, Reconf, Server};

/// Fields of an instance: names and values, all strings.
struct Fields(Vec<(Value, Value)>);

impl Fields {
    fn text(&mut self, name: &str, value: impl AsRef<[u8]>) {
        self.0.push((Value::bulk(name), Value::bulk(value)));
    }

    fn number(&mut self, name: &str, value: impl ToString) {
        self.text(name, value.to_string());
    }

    fn time(&mut self, name: &str, down: Down, cx: &Context) {
        if let Some(since) = down.since.filter(|_| down.is_down) {
            self.number(name, cx.age(since));
        }
    }
}

/// Fields that all kinds of instances have.
struct Common<'i> {
    name: String,
    host: String,
    port: u16,
    run_id: &'i str,
    flags: Vec<&'static str>,
    link: &'i Link,
    /// Number of groups that share the link.
    groups: usize,
    failover: Option<&'i Failover>,
    s_down: Down,
    o_down: Down,
    down_after: i64,
}

impl Common<'_> {
    fn fields(self, cx: &Context) -> Fields {
        let mut fields = Fields(Vec::with_capacity(32));
        fields.text("name", &self.name);
        fields.text("ip", &self.host);
        fields.number("port", self.port);
        fields.text("runid", self.run_id);
        fields.text("flags", self.flags.join(","));
        fields.number("link-pending-commands", self.link.pending());
        fields.number("link-refcount", self.groups);
        if let Some(failover) = self.failover {
            fields.text("failover-state", failover.state());
        }
        let waiting = self.link.unanswered().map_or(0, |since| cx.age(since));
        fields.number("last-ping-sent", waiting);
        fields.number("last-ok-ping-reply", cx.age(self.link.valid()));
        fields.number("last-ping-reply", cx.age(self.link.replied()));
        fields.time("s-down-time", self.s_down, cx);
        fields.time("o-down-time", self.o_down, cx);
        fields.number("down-after-milliseconds", self.down_after);
        fields
    }
}

/// Names of the flags that are set.
fn set_flags(flags: &[(&'static str, bool)]) -> Vec<&'static str> {
    let set = flags.iter().filter(|(_, is_set)| *is_set);
    set.map(|(name, _)| *name).collect()
}

/// A group's primary.
pub(super) fn primary(group: &Group, cx: &Context) -> Value {
    let (server, options) = (&group.primary, &group.options);
    let failover = group.failover.as_ref();
    let flags = set_flags(&[
        ("s_down", server.down.is_down),
        ("o_down", group.o_down.is_down),
        ("master", true),
        ("disconnected", !server.link.is_established()),
        ("failover_in_progress", failover.is_some()),
        ("force_failover", failover.is_some_and(Failover::is_forced)),
        ("script_kill_sent", server.is_script_killed),
        ("master_reboot", server.rebooted.is_some()),
    ]);
    let mut fields = server_fields(&group.name, server, flags, group, cx);
    fields.number("config-epoch", group.config_epoch);
    fields.number("num-slaves", group.replicas.len());
    fields.number("num-other-sentinels", group.voters.len());
    fields.number("quorum", options.quorum);
    fields.number("failover-timeout", options.failover_timeout);
    fields.number("parallel-syncs", options.parallel_syncs);
    if let Some(path) = &options.notification_script {
        fields.text("notification-script", path);
    }
    if let Some(path) = &options.reconfig_script {
        fields.text("client-reconfig-script", path);
    }
    Value::Map(fields.0)
}

/// A replica of a group.
pub(super) fn replica(group: &Group, replica: &Server, cx: &Context) -> Value {
    let selected = group.failover.as_ref().and_then(Failover::selected);
    let flags = set_flags(&[
        ("s_down", replica.down.is_down),
        ("slave", true),
        ("disconnected", !replica.link.is_established()),
        ("promoted", selected == Some(replica.id)),
        ("reconf_sent", matches!(replica.reconf, Reconf::Sent(_))),
        ("reconf_inprog", replica.reconf == Reconf::InProgress),
        ("reconf_done", replica.reconf == Reconf::Done),
        ("script_kill_sent", replica.is_script_killed),
    ]);
    let name = joined(&cx.shown(&replica.address), replica.address.port());
    let mut fields = server_fields(&name, replica, flags, group, cx);
    let status = if replica.is_link_up { "ok" } else { "err" };
    fields.number("master-link-down-time", replica.link_down);
    fields.text("master-link-status", status);
    fields.text(
        "master-host",
        replica.primary_host.as_deref().unwrap_or("?"),
    );
    fields.number("master-port", replica.primary_port);
    fields.number("slave-priority", replica.priority);
    fields.number("slave-repl-offset", replica.offset);
    fields.number("replica-announced", u8::from(replica.is_announced));
    Value::Map(fields.0)
}

fn server_fields(
    name: &str,
    server: &Server,
    flags: Vec<&'static str>,
    group: &Group,
    cx: &Context,
) -> Fields {
    let is_primary = group.is_primary(server.id);
    let common = Common {
        name: name.to_owned(),
        host: cx.shown(&server.address),
        port: server.address.port(),
        run_id: server.run_id.as_deref().unwrap_or_default(),
        flags,
        link: &server.link,
        groups: 1,
        failover: group.failover.as_ref().filter(|_| is_primary),
        s_down: server.down,
        o_down: if is_primary {
            group.o_down
        } else {
            Down::default()
        },
        down_after: group.options.down_after,
    };
    let mut fields = common.fields(cx);
    let info_age = server.info.as_ref().map_or(0, |info| cx.age(info.at));
    fields.number("info-refresh", info_age);
    fields.text("role-reported", server.role.name());
    fields.number("role-reported-time", cx.age(server.role_since));
    fields
}

/// Another Sentinel of a group. None if it is unknown.
pub(super) fn sentinel(group: &Group, id: &str, peers: &Peers, cx: &Context) -> Option<Value> {
    let (voter, peer) = (group.voters.get(id)?, peers.get(id)?);
    let flags = set_flags(&[
        ("s_down", voter.down.is_down),
        ("sentinel", true),
        ("disconnected", !peer.link.is_established()),
        ("master_down", voter.says_down),
    ]);
    let common = Common {
        name: id.to_owned(),
        host: cx.shown(&peer.address),
        port: peer.address.port(),
        run_id: id,
        flags,
        link: &peer.link,
        groups: peer.groups,
        failover: None,
        s_down: voter.down,
        o_down: Down::default(),
        down_after: group.options.down_after,
    };
    let mut fields = common.fields(cx);
    let leader = voter.vote.as_ref().map_or("?", |vote| &vote.leader);
    let epoch = voter.vote.as_ref().map_or(0, |vote| vote.epoch);
    fields.number("last-hello-message", cx.age(voter.received_at));
    fields.text("voted-leader", leader);
    fields.number("voted-leader-epoch", epoch);
    Some(Value::Map(fields.0))
}

impl Sentinel {
    /// Lines of INFO's section `Sentinel`, without its heading. Scripts take the primary from the last one.
    pub fn info(&self) -> String {
        let cx = &self.cx;
        let tilt = cx.tilt.since().map_or(-1, |since| cx.age(since) / 1000);
        let failures = u8::from(cx.failures.after_election);
        let failures = failures + 2 * u8::from(cx.failures.after_promotion);
        let mut text = format!(
            "sentinel_masters:{}\r\nsentinel_tilt:{}\r\nsentinel_tilt_since_seconds:{tilt}\r\n\
             sentinel_running_scripts:{}\r\nsentinel_scripts_queue_length:{}\r\n\
             sentinel_simulate_failure_flags:{failures}\r\n",
            self.groups.len(),
            u8::from(cx.tilt.is_active()),
            cx.scripts.running(),
            cx.scripts.len(),
        );
        for (number, group) in self.summaries().iter().enumerate() {
            let _ = write!(
                text,
                "master{number}:name={},status={},address={},slaves={},sentinels={}\r\n",
                group.name, group.status, group.address, group.replicas, group.sentinels
            );
        }
        text
    }

    /// True if the last attempt to save the state has failed.
    pub fn is_save_failing(&self) -> bool {
        self.cx.saves.is_failing()
    }

    /// Names of the groups, for ROLE.
    pub fn groups(&self) -> Vec<String> {
        self.groups.keys().cloned().collect()
    }
}
