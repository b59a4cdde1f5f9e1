//! The state of a Sentinel on its core: the state machine, its links, and the clients that wait for a reply.
//!
//! Invariants:
//! - One save runs at a time. Of those requested meanwhile only the last follows, as it contains the others.
//! - The state machine runs at the end of a tick only, so its actions never meet a command that is being run.

mod on_core;

use std::collections::{HashMap, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;

use cluster::sentinel::{ClientId, Event, LinkId, SaveId, ScriptId, Sentinel};
use data::resp::value_reader::{ReadFault, ValueLimits, ValueReader};
use engine::command::args::Args;
use engine::time::SteadyMillis;
use runtime::net::ConnId;

use super::mailbox::Mailbox;
use super::scripts::Running;
use super::start::Prepared;
use super::state_file::StateFile;
use crate::config::Settings;
use crate::core::waiting::Waiting;
use crate::peers::links::{PeerEvent, PeerId};

/// Limits of a reply of a monitored server. INFO, the longest one, has some KiB, or some hundred with many replicas.
const REPLY_LIMITS: ValueLimits = ValueLimits {
    depth: 8,
    elements: 64 << 10,
    bytes: 4 << 20,
};

/// See the module comment.
pub(crate) struct CoreSentinel {
    machine: Sentinel,
    /// Events that the state machine has not received yet.
    events: VecDeque<Event>,
    mailbox: Arc<Mailbox>,
    links: HashMap<LinkId, Link>,
    clients: HashMap<ClientId, Waiting>,
    last_client: u64,
    scripts: HashMap<ScriptId, Running>,
    file: Arc<StateFile>,
    /// Parameters as the configuration file has them.
    written: Settings,
    is_saving: bool,
    next_save: Option<(SaveId, Vec<String>)>,
}

/// Contribution of a Sentinel to INFO.
pub(crate) struct SentinelInfo {
    /// Lines of the section `Sentinel`.
    pub(crate) section: String,
    pub(crate) is_save_failing: bool,
}

/// A connection to a server or to another Sentinel.
struct Link {
    peer: PeerId,
    /// The socket, which may still be connecting.
    conn: Option<ConnId>,
    replies: ValueReader,
}

impl CoreSentinel {
    pub(crate) fn new(prepared: Prepared) -> CoreSentinel {
        CoreSentinel {
            machine: prepared.machine,
            events: VecDeque::new(),
            mailbox: Arc::default(),
            links: HashMap::new(),
            clients: HashMap::new(),
            last_client: 0,
            scripts: HashMap::new(),
            file: Arc::new(prepared.file),
            written: prepared.written,
            is_saving: false,
            next_save: None,
        }
    }

    /// True if the state machine has something to do at once.
    pub(crate) fn has_work(&self) -> bool {
        !self.events.is_empty()
    }

    /// Time at which the state machine has to run at the latest.
    pub(crate) fn next_wake(&self) -> SteadyMillis {
        self.machine.next_wake()
    }

    /// Lines of INFO.
    pub(crate) fn info(&self) -> SentinelInfo {
        SentinelInfo {
            section: self.machine.info(),
            is_save_failing: self.machine.is_save_failing(),
        }
    }

    /// Names of the monitored groups.
    pub(crate) fn groups(&self) -> Vec<String> {
        self.machine.groups()
    }

    /// Passes a command to the state machine, which replies to `waiting`.
    pub(crate) fn ask(&mut self, waiting: Waiting, args: &Args<'_>) {
        self.last_client += 1;
        let client = ClientId(self.last_client);
        self.clients.insert(client, waiting);
        let words = args.iter().map(<[u8]>::to_vec).collect();
        self.events.push_back(Event::Asked { client, words });
    }

    /// Handles an event of a connection.
    fn hear(&mut self, link: LinkId, event: PeerEvent<'_>) -> Result<(), ReadFault> {
        let Some(known) = self.links.get_mut(&link) else {
            return Ok(());
        };
        match event {
            PeerEvent::Opened { conn, local } => {
                known.conn = Some(conn);
                let local = local.unwrap_or(IpAddr::from([0, 0, 0, 0]));
                self.events.push_back(Event::Connected { link, local });
            }
            PeerEvent::Connected(_) => {}
            PeerEvent::Received(mut bytes) => {
                while let Some(reply) = known.replies.read(&mut bytes)? {
                    self.events.push_back(Event::Replied { link, reply });
                }
            }
            PeerEvent::Closed(why) => {
                self.links.remove(&link);
                self.events.push_back(Event::Closed { link, why });
            }
        }
        Ok(())
    }
}
