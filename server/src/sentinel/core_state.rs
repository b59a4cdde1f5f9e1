//! The state of a Sentinel on its core: the state machine, its links, and the clients that wait for a reply.
//!
//! Invariants:
//! - One save runs at a time. Of those requested meanwhile only the last follows, as it contains the others.
//! - The state machine runs at the end of a tick only, so its actions never meet a command that is being run.

use super::mailbox::Mailbox;
use super::scripts::{self, Running};
use super::start::Prepared;
use super::state_file::StateFile;
use crate::commands::config::rewrite::declared_users;
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::core::output::Output;
use crate::core::waiting::Waiting;
use crate::peers::links::{Owner, PeerEvent, PeerId, Route};
use crate::pubsub::Ports;
use crate::pubsub::Scope;
use crate::pubsub::delivery::Message;
use cluster::sentinel::{
    Action, ClientId, Event, Level, LinkId, SaveId, ScriptEnd, ScriptId, Sentinel,
};
use config::Settings;
use config::change::{self, Access};
use data::resp::value_reader::{ReadFault, ValueLimits, ValueReader};
use engine::command::args::Args;
use engine::order::ShardId;
use engine::time::SteadyMillis;
use peers::resolve::resolve;
use runtime::net::ConnId;
use std::collections::{HashMap, VecDeque};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

/// Limits of a reply of a monitored server. INFO, the longest one, has some KiB, or some hundred with many replicas.
const REPLY_LIMITS: ValueLimits = ValueLimits {
    depth: 8,
    elements: 64 << 10,
    bytes: 4 << 20,
};

/// The state machine of a Sentinel, with its links, scripts and file.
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
    pub(crate) groups: Vec<cluster::sentinel::GroupSummary>,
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
            groups: self.machine.summaries(),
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

    /// Passes all events since the last tick to the state machine, and carries out its actions.
    fn run(&mut self, core: &mut ServerCore) {
        let reported = self.mailbox.take();
        self.events.extend(reported);
        if core.context.steady >= self.machine.next_wake() {
            self.events.push_back(Event::Tick);
        }
        let mut actions = Vec::new();
        while let Some(event) = self.events.pop_front() {
            match &event {
                Event::Saved { .. } | Event::NotSaved { .. } => self.is_saving = false,
                Event::ScriptEnded { script, .. } => drop(self.scripts.remove(script)),
                _ => {}
            }
            self.machine.on(event, core.context.steady, &mut actions);
            for action in actions.drain(..) {
                self.carry_out(core, action);
            }
        }
        self.save(&mut core.context);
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
            Action::Resolve { name } => {
                let failed = name.clone();
                let failed = |why| Event::Resolved {
                    name: failed,
                    result: Err(why),
                };
                self.on_worker(&mut core.context, failed, move |mailbox| {
                    let result = resolve(&name, 0).map_err(|error| error.to_string());
                    let ips = |found: Vec<SocketAddr>| found.iter().map(SocketAddr::ip).collect();
                    let result = result.map(ips);
                    mailbox.put(Event::Resolved { name, result });
                });
            }
            Action::Save { save, lines } => self.next_save = Some((save, lines)),
            Action::Publish { channel, message } => {
                let message = Message {
                    ports: Ports::All,
                    scope: Scope::Global,
                    channel: channel.into_bytes().into(),
                    payload: message.into_bytes().into(),
                };
                core.pubsub.publish(&mut core.context, None, message);
            }
            Action::Reply { client, reply } => {
                if let Some(waiting) = self.clients.remove(&client) {
                    core.reply_to(waiting, |_, writer| {
                        reply.write(writer);
                        Ok(())
                    });
                }
            }
            Action::RunScript {
                script,
                path,
                arguments,
            } => {
                let running = Running::default();
                self.scripts.insert(script, running.clone());
                let failed = |why| Event::ScriptEnded {
                    script,
                    end: ScriptEnd::NotStarted { why },
                };
                self.on_worker(&mut core.context, failed, move |mailbox| {
                    let started = |pid| mailbox.put(Event::ScriptStarted { script, pid });
                    let end = scripts::run(&path, &arguments, &running, started);
                    mailbox.put(Event::ScriptEnded { script, end });
                });
            }
            Action::KillScript { script } => {
                if let Some(running) = self.scripts.get(&script) {
                    running.kill();
                }
            }
            Action::Log { level, line } => log(level, &line),
            Action::SetLogLevel(level) => self.set_log_level(&level),
            Action::End { status } => std::process::exit(status),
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

    /// Starts the requested save, unless one is running.
    fn save(&mut self, context: &mut CoreContext) {
        if self.is_saving {
            return;
        }
        let Some((save, lines)) = self.next_save.take() else {
            return;
        };
        self.is_saving = true;
        let (file, settings) = (self.file.clone(), self.written.clone());
        let users = declared_users(context);
        let failed = |why| Event::NotSaved { save, why };
        self.on_worker(context, failed, move |mailbox| {
            mailbox.put(match file.save(&settings, users, &lines) {
                Ok(()) => Event::Saved { save },
                Err(error) => Event::NotSaved {
                    save,
                    why: error.to_string(),
                },
            });
        });
    }

    /// Runs `work` on another thread. If there is none, the state machine receives the event `failed`.
    fn on_worker(
        &mut self,
        context: &mut CoreContext,
        failed: impl FnOnce(String) -> Event,
        work: impl FnOnce(&Mailbox) + Send + 'static,
    ) {
        let (process, mailbox) = (context.process.clone(), self.mailbox.clone());
        let job = move || {
            work(&mailbox);
            process.threads.wake(ShardId(0));
        };
        if let Err(error) = context.process.threads.workers.run(job) {
            self.events.push_back(failed(error.to_string()));
        }
    }

    fn set_log_level(&mut self, level: &str) {
        let access = Access {
            protected: false,
            loading: false,
        };
        let words = [&b"loglevel"[..], level.as_bytes()];
        if let Ok(changed) = change::set(&self.written, &words, access) {
            launch::logging::set_level(changed.settings.general.loglevel);
            self.written = changed.settings;
        }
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

/// Makes this core that of a Sentinel.
pub(crate) fn begin_sentinel(core: &mut ServerCore, prepared: Prepared) {
    core.sentinel = Some(Box::new(CoreSentinel::new(prepared)));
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
        sentinel.events.push_back(Event::Closed { link, why });
        core.peers.hang_up(&mut core.context, peer);
    }
}

fn log(level: Level, line: &str) {
    match level {
        Level::Debug => tracing::trace!("{line}"),
        Level::Verbose => tracing::debug!("{line}"),
        Level::Notice => tracing::info!("{line}"),
        Level::Warning => tracing::warn!("{line}"),
    }
}
