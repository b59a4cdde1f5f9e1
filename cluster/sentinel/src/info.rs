//! Parser for a server's reply to INFO.
//!
//! Invariant: any bytes have a result. Lines that are missing, cut off or malformed leave their field empty.

use data::resp::info::{fields, replicas};
use replication::DataVersion;
use replication::members::Report;

/// Role that a server reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Primary,
    Replica,
}

impl Role {
    /// Name in replies and events.
    pub(super) fn name(self) -> &'static str {
        match self {
            Role::Primary => "master",
            Role::Replica => "slave",
        }
    }
}

/// Lines of INFO that concern Sentinels.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Info {
    pub(super) run_id: Option<String>,
    /// None if the text is not that of a server, or ends too early.
    pub(super) role: Option<Role>,
    /// Hosts and ports of connected replicas, as the primary names them.
    pub(super) replicas: Vec<(String, u16)>,
    /// The listed replicas that have finished their full sync.
    pub(super) online: Vec<(String, u16)>,
    pub(super) is_loading: bool,
    pub(super) primary_host: Option<String>,
    pub(super) primary_port: Option<u16>,
    pub(super) is_link_up: Option<bool>,
    /// Seconds since the link to the primary was lost.
    pub(super) link_down_seconds: Option<i64>,
    pub(super) priority: Option<i64>,
    pub(super) offset: Option<u64>,
    /// None for a server that keeps no version of its data.
    pub(super) version: Option<DataVersion>,
    /// End of the stream of a primary.
    pub(super) written: Option<u64>,
    pub(super) is_announced: Option<bool>,
    /// A handover by FAILOVER is in progress on this primary.
    pub(super) hands_over: Option<bool>,
    /// State of a server with `replicas-before-reply`.
    pub(super) member: Option<Report>,
    /// Group of a server with `sentinels` or `with-sentinel`.
    pub(super) group: Option<String>,
    /// `replica-announce-ip` of such a server.
    pub(super) host: Option<String>,
    /// This primary has restarted, and lacks data that the listed replicas have.
    pub(super) is_outdated: bool,
    /// Current and former replication ID.
    pub(super) history: Option<String>,
    pub(super) former: Option<String>,
    /// None if the text ends before the section about keys.
    pub(super) has_keys: Option<bool>,
}

impl Info {
    /// Parses the text.
    pub(super) fn parse(text: &[u8]) -> Info {
        let text = String::from_utf8_lossy(text);
        let mut info = Info {
            has_keys: text.contains("# Keyspace").then_some(false),
            ..Info::default()
        };
        for (name, value) in fields(&text) {
            info.take(name, value);
        }
        for replica in replicas(&text).filter(|replica| replica.port != 0) {
            let address = (replica.host.to_owned(), replica.port);
            if replica.is_online {
                info.online.push(address.clone());
            }
            info.replicas.push(address);
        }
        info
    }

    fn take(&mut self, name: &str, value: &str) {
        match name {
            "run_id" if value.len() == 40 => self.run_id = Some(value.to_owned()),
            "role" => {
                self.role = match value {
                    "master" => Some(Role::Primary),
                    "slave" => Some(Role::Replica),
                    _ => None,
                }
            }
            "loading" => self.is_loading = value == "1",
            "master_host" => self.primary_host = Some(value.to_owned()),
            "master_port" => self.primary_port = value.parse().ok(),
            "master_link_status" => self.is_link_up = Some(value == "up"),
            "master_link_down_since_seconds" => self.link_down_seconds = value.parse().ok(),
            "slave_priority" => self.priority = value.parse().ok(),
            // A replica without data reports -1.
            "slave_repl_offset" => self.offset = Some(value.parse().unwrap_or(0)),
            "data_version" => self.version = DataVersion::parse(value),
            "master_repl_offset" => self.written = value.parse().ok(),
            "replica_announced" => self.is_announced = Some(value != "0"),
            "master_failover_state" => self.hands_over = Some(value != "no-failover"),
            "member_report" => self.member = value.parse().ok(),
            "sentinel_group" => self.group = Some(value.to_owned()),
            "announced_host" => self.host = Some(value.to_owned()),
            "master_outdated" => self.is_outdated = value == "1",
            "master_replid" => self.history = Some(value.to_owned()),
            "master_replid2" if value.bytes().any(|digit| digit != b'0') => {
                self.former = Some(value.to_owned())
            }
            _ if name.starts_with("db") && value.starts_with("keys=") => self.has_keys = Some(true),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_primary_lists_its_replicas() {
        let text = b"# Server\r\nrun_id:0123456789012345678901234567890123456789\r\n\r\n# Replication\r\nrole:master\r\n\
            connected_slaves:2\r\nslave0:ip=10.0.0.2,port=6379,state=online,offset=14,lag=0\r\n\
            slave1:ip=::1,port=6380,state=online,offset=14,lag=0\r\nslave2:ip=a,port=0,state=wait_bgsave\r\n\
            master_failover_state:no-failover\r\nslave_expires_tracked_keys:0\r\n";
        let info = Info::parse(text);
        assert_eq!(info.role, Some(Role::Primary));
        assert_eq!(info.run_id.as_deref().map(str::len), Some(40));
        let replicas = [("10.0.0.2".to_owned(), 6379), ("::1".to_owned(), 6380)];
        assert_eq!(info.replicas, replicas);
        assert_eq!(info.hands_over, Some(false));
    }

    #[test]
    fn a_replica_reports_its_primary_and_its_progress() {
        let text = b"role:slave\r\nmaster_host:10.0.0.1\r\nmaster_port:6379\r\nmaster_link_status:down\r\n\
            slave_repl_offset:-1\r\nmaster_link_down_since_seconds:7\r\nslave_priority:0\r\nreplica_announced:0\r\n";
        let info = Info::parse(text);
        assert_eq!(info.role, Some(Role::Replica));
        assert_eq!(info.primary_host.as_deref(), Some("10.0.0.1"));
        assert_eq!(info.primary_port, Some(6379));
        assert_eq!(
            (info.is_link_up, info.link_down_seconds),
            (Some(false), Some(7))
        );
        assert_eq!((info.priority, info.offset), (Some(0), Some(0)));
        assert_eq!(info.is_announced, Some(false));
    }

    #[test]
    fn a_text_that_is_cut_off_has_no_role() {
        assert_eq!(Info::parse(b"# Server\r\nrole:mas").role, None);
        assert_eq!(Info::parse(b"").role, None);
    }

    proptest! {
        #[test]
        fn any_bytes_can_be_parsed(text: Vec<u8>) {
            Info::parse(&text);
        }

        #[test]
        fn any_values_can_be_parsed(lines in prop::collection::vec(("(role|slave0|slave99999999999|master_port|run_id)", ".*"), 0..8)) {
            let text: String = lines.iter().map(|(name, value)| format!("{name}:{value}\r\n")).collect();
            Info::parse(text.as_bytes());
        }
    }
}
