//! The state of a Sentinel on its core: the state machine, its links, and the clients that wait for a reply.
//!
//! Invariant: the state machine runs at the end of a tick only, so its actions never meet a command that is being run.

use crate::commands::config::rewrite::declared_users;
use crate::core::ServerCore;
use crate::core::output::Output;
use crate::peers::links::Owner;
use crate::pubsub::{Ports, Scope};
use data::resp::value_reader::{ReadFault, ValueLimits, ValueReader};
use engine::command::args::Args;
use peers::links::{PeerEvent, PeerId, Route};
use runtime::net::ConnId;
use runtime::waiting::Waiting;
use sentinel::{Prepared, Runner};
use sentinel_protocol::{Action, ClientId, Event, LinkId};
use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

/// Limits of a reply of a monitored server. INFO, the longest one, has some KiB, or some hundred with many replicas.
const REPLY_LIMITS: ValueLimits = ValueLimits {
    depth: 8,
    elements: 64 << 10,
    bytes: 4 << 20,
};

/// A Sentinel with its links and clients.
pub(crate) struct CoreSentinel {
    pub(crate) runner: Runner,
    links: HashMap<LinkId, Link>,
    clients: HashMap<ClientId, Waiting>,
    last_client: u64,
}

/// A connection to a server or to another Sentinel.
struct Link {
    peer: PeerId,
    /// The socket, which may still be connecting.
    conn: Option<ConnId>,
    replies: ValueReader,
}

impl CoreSentinel {
    /// Passes a command to the state machine, which replies to `waiting`.
    pub(crate) fn ask(&mut self, waiting: Waiting, args: &Args<'_>) {
        self.last_client += 1;
        let client = ClientId(self.last_client);
        self.clients.insert(client, waiting);
        let words = args.iter().map(<[u8]>::to_vec).collect();
        self.runner.put(Event::Asked { client, words });
    }

    /// Passes all events since the last tick to the state machine, and carries out its actions.
    fn run(&mut self, core: &mut ServerCore) {
        self.runner.set_input_lag(core.context.input_lag());
        self.runner.collect_events(core.context.steady);
        while let Some(actions) = self.runner.step(core.context.steady) {
            for action in actions {
                self.carry_out(core, action);
            }
        }
        self.runner.save(|| declared_users(&core.context));
    }

    fn carry_out(&mut self, core: &mut ServerCore, action: Action) {
        match action {
            Action::Connect { link, address } => self.connect(core, link, address),
            Action::Send { link, bytes } => {
                let conn = self.links.get(&link).and_then(|link| link.conn);
                if let Some(conn) = conn {
                    core.context.act(Output::Send(conn, bytes));
                }
            }
            Action::Close { link } => {
                if let Some(link) = self.links.remove(&link) {
                    core.peers.hang_up(&mut core.context, link.peer);
                }
            }
            Action::Publish { channel, message } => {
                core.pubsub.publish(
                    &mut core.context,
                    Scope::Global,
                    channel.as_bytes(),
                    message.as_bytes(),
                    Ports::All,
                );
            }
            Action::Reply { client, reply } => {
                if let Some(waiting) = self.clients.remove(&client) {
                    core.reply_to(waiting, |_, writer| {
                        reply.write(writer);
                        Ok(())
                    });
                }
            }
            action => self.runner.carry_out(action),
        }
    }

    fn connect(&mut self, core: &mut ServerCore, link: LinkId, address: SocketAddr) {
        let source = core.context.settings.network.bind_source_addr.as_ref();
        let route = Route {
            host: address.ip().to_string(),
            port: address.port(),
            source: source.and_then(|source| source.to_string().parse::<IpAddr>().ok()),
            // The state machine ends attempts that take too long.
            timeout: Duration::ZERO,
        };
        let peer = core
            .peers
            .connect_to(&mut core.context, Owner::Sentinel(link), route);
        let replies = ValueReader::new(REPLY_LIMITS);
        let opened = Link {
            peer,
            conn: None,
            replies,
        };
        self.links.insert(link, opened);
    }

    /// Handles an event of a connection.
    fn receive(&mut self, link: LinkId, event: PeerEvent<'_>) -> Result<(), ReadFault> {
        let Some(known) = self.links.get_mut(&link) else {
            return Ok(());
        };
        match event {
            PeerEvent::Opened { conn, local } => {
                known.conn = Some(conn);
                let local = local.unwrap_or(IpAddr::from([0, 0, 0, 0]));
                self.runner.put(Event::Connected { link, local });
            }
            PeerEvent::Connected(_) => {}
            PeerEvent::Received(mut bytes) => {
                while let Some(reply) = known.replies.read(&mut bytes)? {
                    self.runner.put(Event::Replied { link, reply });
                }
            }
            PeerEvent::Closed(why) => {
                self.links.remove(&link);
                self.runner.put(Event::Closed { link, why });
            }
        }
        Ok(())
    }
}

/// Makes this core that of a Sentinel.
pub(crate) fn begin_sentinel(core: &mut ServerCore, prepared: Prepared) {
    core.sentinel = Some(Box::new(CoreSentinel {
        runner: Runner::new(
            prepared,
            core.context.process.threads.clone(),
            declared_users(&core.context),
        ),
        links: HashMap::new(),
        clients: HashMap::new(),
        last_client: 0,
    }));
}

/// Runs the state machine of a Sentinel, if this core has one.
#[inline]
pub(super) fn run_sentinel(core: &mut ServerCore) {
    if let Some(mut sentinel) = core.sentinel.take() {
        sentinel.run(core);
        core.sentinel = Some(sentinel);
    }
}

/// Handles an event of a connection to a server or to another Sentinel.
pub(crate) fn sentinel_event(
    core: &mut ServerCore,
    link: LinkId,
    peer: PeerId,
    event: PeerEvent<'_>,
) {
    let Some(sentinel) = &mut core.sentinel else {
        return core.peers.hang_up(&mut core.context, peer);
    };
    if let Err(fault) = sentinel.receive(link, event) {
        sentinel.links.remove(&link);
        let why = fault.to_string();
        sentinel.runner.put(Event::Closed { link, why });
        core.peers.hang_up(&mut core.context, peer);
    }
}
