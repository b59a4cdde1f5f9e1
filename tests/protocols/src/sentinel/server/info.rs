//! INFO of a simulated server, and a reader of it.

use std::fmt::Write;
use std::rc::Rc;

use super::{Mood, Role as ServerRole, Server};
use crate::sentinel::address::Address;
use crate::sentinel::around::Around;
use crate::sentinel::ids::{Id, Ids};

/// Largest number of replicas that are read from INFO.
const REPLICAS: usize = 8;

impl Server {
    /// The text of INFO, cut off during some disturbances.
    pub(super) fn info(&self, around: &mut Around) -> Rc<str> {
        let mut text = String::with_capacity(512);
        let is_written = self.write_info(&mut text, around);
        debug_assert!(is_written.is_ok(), "a string has room");
        if self.mood == Mood::CutInfo {
            text.truncate(around.dice.below(text.len() as u64) as usize);
        }
        text.into()
    }

    fn write_info(&self, text: &mut String, around: &Around) -> std::fmt::Result {
        let run_id = around.ids.text(self.run_id);
        write!(text, "# Server\r\nrun_id:{run_id}\r\n\r\n# Replication\r\n")?;
        // While it loads a snapshot of its primary, a replica has no offset yet.
        let is_empty = matches!(&self.role, ServerRole::Replica(it) if it.is_loading());
        let offset = if is_empty { 1 } else { self.position.offset };
        match &self.role {
            ServerRole::Primary(_) => text.push_str("role:master\r\n"),
            ServerRole::Replica(following) => {
                let Address { host, port } = following.primary;
                let status = if following.is_up() { "up" } else { "down" };
                write!(
                    text,
                    "role:slave\r\nmaster_host:{host}\r\nmaster_port:{port}\r\nmaster_link_status:{status}\r\n\
                     slave_repl_offset:{offset}\r\n"
                )?;
                if !following.is_up() {
                    let since = following.down_since;
                    let seconds = since.map_or(-1, |since| (around.now - since) / 1000);
                    write!(text, "master_link_down_since_seconds:{seconds}\r\n")?;
                }
                let priority = self.priority;
                write!(text, "slave_priority:{priority}\r\nslave_read_only:1\r\n")?;
                text.push_str("replica_announced:1\r\n");
            }
        }
        write!(text, "connected_slaves:{}\r\n", self.replicas.len())?;
        for (number, replica) in self.replicas.iter().enumerate() {
            let Address { host, port } = replica.listed;
            let state = replica.acked.map_or("send_bulk", |_| "online");
            write!(
                text,
                "slave{number}:ip={host},port={port},state={state},offset={offset},lag=0\r\n"
            )?;
        }
        let state = match &self.role {
            ServerRole::Primary(Some(_)) => "waiting-for-sync",
            _ => "no-failover",
        };
        write!(
            text,
            "master_failover_state:{state}\r\nmaster_repl_offset:{offset}\r\n"
        )
    }
}

/// Role in INFO.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::sentinel) enum Role {
    Primary,
    Replica,
}

/// Contents of INFO. Lines may be missing.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::sentinel) struct Facts {
    pub(in crate::sentinel) run_id: Option<Id>,
    pub(in crate::sentinel) role: Option<Role>,
    pub(in crate::sentinel) primary: Option<Address>,
    pub(in crate::sentinel) is_link_up: Option<bool>,
    /// Milliseconds since the link to the primary was lost; 0 if it works.
    pub(in crate::sentinel) link_down: i64,
    pub(in crate::sentinel) priority: Option<u32>,
    pub(in crate::sentinel) offset: Option<u64>,
    pub(in crate::sentinel) replicas: [Option<Address>; REPLICAS],
    /// Which of them have their full copy.
    pub(in crate::sentinel) online: [bool; REPLICAS],
}

impl Facts {
    pub(in crate::sentinel) fn read(text: &str, ids: &mut Ids) -> Facts {
        let mut facts = Facts::default();
        let mut host = "";
        for line in text.split("\r\n") {
            let Some((key, value)) = line.trim_end().split_once(':') else {
                continue;
            };
            match key {
                "run_id" if value.len() == 40 => facts.run_id = Some(ids.find(value)),
                "role" if value == "master" => facts.role = Some(Role::Primary),
                "role" if value == "slave" => facts.role = Some(Role::Replica),
                "master_host" => host = value,
                "master_port" => facts.primary = Address::read(host, value),
                "master_link_status" => facts.is_link_up = Some(value == "up"),
                "master_link_down_since_seconds" => {
                    facts.link_down = value.parse::<i64>().map_or(0, |seconds| seconds * 1000);
                }
                "slave_priority" => facts.priority = value.parse().ok(),
                "slave_repl_offset" => facts.offset = value.parse().ok(),
                _ if key.starts_with("slave") => facts.add_replica(value),
                _ => {}
            }
        }
        facts
    }

    /// Reads `ip=..,port=..,..`.
    fn add_replica(&mut self, value: &str) {
        let mut fields = value.split(',');
        let host = fields.next().and_then(|field| field.strip_prefix("ip="));
        let port = fields.next().and_then(|field| field.strip_prefix("port="));
        let address = host
            .zip(port)
            .and_then(|(host, port)| Address::read(host, port));
        if let Some(free) = self.replicas.iter().position(Option::is_none) {
            self.replicas[free] = address;
            self.online[free] = fields.next() == Some("state=online");
        }
    }

    /// True if this primary lists the process as a replica that has its full copy.
    pub(in crate::sentinel) fn has_online(&self, node: usize) -> bool {
        let mut listed = self.replicas.iter().zip(self.online);
        listed.any(|(address, is_online)| is_online && address.is_some_and(|it| it.node() == node))
    }
}
