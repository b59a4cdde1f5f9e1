//! A process with our state machine: carries out its actions, as briefly as the real driver's work can be imitated.

mod actions;
mod disk;
mod replies;

use std::collections::VecDeque;

use data::resp::inline;
use data::time::SteadyMillis;
use disk::Disk;
pub(super) use disk::DiskState;
use sentinel_protocol::{Action, Event, LinkId, Sentinel, Setup};

use super::address::{Address, Host};
use super::around::Around;
use super::failure::Rule;
use super::fault::Fault;
use super::ids::Id;
use super::message::{Message, Request};
use super::settings::Settings;
use crate::network::SocketId;

/// Monotonic time at the beginning of a run.
const START: i64 = 1_000_000;

/// A command without a reply yet.
#[derive(Clone, Copy, Debug)]
enum Asked {
    Ping,
    Info,
    /// IS-MASTER-DOWN-BY-ADDR with its group, epoch, and a request for a vote.
    IsDown(usize, u64, bool),
    Other,
}

/// An outgoing connection.
#[derive(Debug)]
struct Link {
    id: LinkId,
    socket: SocketId,
    /// Process at the address.
    target: Option<usize>,
    asked: VecDeque<Asked>,
}

/// A connected client. Its commands run one after the other.
#[derive(Debug)]
struct Asker {
    socket: SocketId,
    /// The command that runs.
    request: Option<Request>,
    waiting: VecDeque<Request>,
}

/// A simulated process with our state machine.
#[derive(Debug)]
pub(super) struct Ours {
    node: usize,
    /// None while the process does not run.
    machine: Option<Box<Sentinel>>,
    pub(super) disk: Disk,
    links: Vec<Link>,
    askers: Vec<Asker>,
    events: VecDeque<Event>,
    /// Buffer for the actions of an event.
    actions: Vec<Action>,
    /// Changes of the primary that were just published: group and address.
    changes: Vec<(usize, Address)>,
}

/// Lines of a new Sentinel's file. `ids` are those of all Sentinels, if they are to know each other.
fn first_lines(node: usize, ids: Option<&[Id]>, around: &Around) -> Vec<String> {
    let settings = &around.settings;
    let mut lines = Vec::new();
    if settings.has_names {
        lines.push("resolve-hostnames yes".to_owned());
        lines.push("announce-hostnames yes".to_owned());
        lines.push(format!("announce-ip {}", around.address(node).host));
    }
    let first = settings.first_sentinel();
    if let Some(ids) = ids {
        lines.push(format!("myid {}", around.ids.text(ids[node - first])));
    }
    for group in 0..settings.groups {
        let Address { host, port } = around.address(settings.server(group, 0));
        lines.push(format!(
            "monitor g{group} {host} {port} {}",
            settings.quorum
        ));
        let mut add = |name: &str, value: i64| lines.push(format!("{name} g{group} {value}"));
        add("down-after-milliseconds", settings.down_after);
        add("failover-timeout", settings.failover_timeout);
        add("parallel-syncs", settings.parallel_syncs as i64);
        let Some(ids) = ids else {
            continue;
        };
        for number in 1..settings.servers {
            let Address { host, port } = around.address(settings.server(group, number));
            lines.push(format!("known-replica g{group} {host} {port}"));
        }
        for (other, id) in (first..).zip(ids).filter(|(other, _)| *other != node) {
            let Address { host, port } = around.address(other);
            let id = around.ids.text(*id);
            lines.push(format!("known-sentinel g{group} {host} {port} {id}"));
        }
    }
    lines
}

/// Words of a line, without quotes.
fn split(line: &str) -> Option<Vec<Vec<u8>>> {
    let mut spans = Vec::new();
    let plain = inline::split(line.as_bytes(), &mut spans).ok()?;
    Some(spans.iter().map(|span| span.of(&plain).to_vec()).collect())
}

/// Number of `slaves` or `sentinels` of a group in the state machine's section of INFO.
fn known(info: &str, group: usize, kind: &str) -> usize {
    let name = format!("name=g{group},");
    let line = info.lines().find(|line| line.contains(&name));
    let mut fields = line.unwrap_or_default().split(',');
    let count = fields.find_map(|field| field.strip_prefix(kind)?.strip_prefix('='));
    count.map_or(0, |count| count.trim().parse().unwrap_or(0))
}

impl Ours {
    /// Creates a process that does not run yet.
    pub(super) fn new(node: usize, ids: Option<&[Id]>, around: &Around) -> Self {
        Ours {
            node,
            machine: None,
            disk: Disk::new(first_lines(node, ids, around)),
            links: Vec::new(),
            askers: Vec::new(),
            events: VecDeque::new(),
            actions: Vec::new(),
            changes: Vec::new(),
        }
    }

    /// Starts the process from its file.
    pub(super) fn start(&mut self, around: &mut Around) {
        let file = self.disk.read(around.is_broken(Fault::OldFile));
        let mut lines = Vec::new();
        for (number, line) in file.iter().enumerate() {
            let Some(words) = split(line) else {
                around.fail(
                    Rule::File,
                    format_args!("a quote is not closed in '{line}'"),
                );
                return;
            };
            if let ([b'm', b'o', b'n', ..], [_, name, host, port, ..]) = (&words[0][..], &words[..])
            {
                let text = |word: &Vec<u8>| String::from_utf8_lossy(word).into_owned();
                let group = text(name).trim_start_matches('g').parse().unwrap_or(0);
                if let Some(primary) = Address::read(&text(host), &text(port)) {
                    around.primary_in_file(self.node, group, primary);
                }
            }
            lines.push((number + 1, words));
        }
        let setup = Setup {
            lines,
            port: around.processes[self.node].port,
            seed: around.dice.next_u64(),
            ..Setup::default()
        };
        match Sentinel::new(setup, SteadyMillis(around.now + START)) {
            Ok(machine) => self.machine = Some(Box::new(machine)),
            Err(fault) => {
                let line = file.get(fault.line.wrapping_sub(1));
                let what = format_args!("Sentinel {} refuses {line:?}: {fault}", self.node);
                around.fail(Rule::File, what);
                return;
            }
        }
        self.feed(Event::Tick, around);
    }

    /// Ends the process at once.
    pub(super) fn crash(&mut self, around: &mut Around) {
        self.machine = None;
        self.links.clear();
        self.askers.clear();
        self.events.clear();
        self.disk.crash(around);
    }

    pub(super) fn on_timer(&mut self, around: &mut Around) {
        let Some(machine) = &self.machine else {
            return;
        };
        if machine.next_wake().0 <= around.now + START {
            self.feed(Event::Tick, around);
            let wake = self
                .machine
                .as_ref()
                .map_or(i64::MAX, |it| it.next_wake().0);
            if wake <= around.now + START {
                around.fail(Rule::Protocol, format_args!("the timer never rests"));
            }
        } else {
            around.wake(self.node, machine.next_wake().0 - START);
        }
    }

    /// Gives the state machine an event, and those that result from its actions.
    pub(super) fn feed(&mut self, event: Event, around: &mut Around) {
        self.events.push_back(event);
        self.run(around);
    }

    fn run(&mut self, around: &mut Around) {
        while let Some(event) = self.events.pop_front() {
            let Some(machine) = &mut self.machine else {
                return;
            };
            let mut actions = std::mem::take(&mut self.actions);
            machine.on(event, SteadyMillis(around.now + START), &mut actions);
            for action in actions.drain(..) {
                self.carry_out(action, around);
            }
            self.actions = actions;
            self.check_changes(around);
        }
        if let Some(machine) = &self.machine {
            around.wake(self.node, machine.next_wake().0 - START);
        }
    }

    pub(super) fn receive(&mut self, socket: SocketId, message: Message, around: &mut Around) {
        match message {
            Message::Ask(request) => self.asked(socket, request, around),
            Message::Answer(answer) => self.answered(socket, answer, around),
            Message::End => self.closed(socket, around),
            _ => {}
        }
    }

    fn closed(&mut self, socket: SocketId, around: &mut Around) {
        self.askers.retain(|asker| asker.socket != socket);
        let position = self.links.iter().position(|link| link.socket == socket);
        if let Some(position) = position {
            let link = self.links.swap_remove(position);
            self.count_links(link.target, around);
            let why = "Connection reset by peer".to_owned();
            self.feed(Event::Closed { link: link.id, why }, around);
        }
    }

    /// Records whether both connections to a server exist.
    fn count_links(&self, target: Option<usize>, around: &mut Around) {
        let Some(server) = target else {
            return;
        };
        let links = self.links.iter().filter(|link| link.target == target);
        around.connected(self.node, server, links.count() >= 2);
    }

    /// A name was looked up.
    pub(super) fn resolved(&mut self, name: u8, around: &mut Around) {
        let ip = around.resolve(Host::Name(name));
        let result = match ip {
            Some(ip) => Ok(vec![Host::ip_address(ip)]),
            None => Err("Name or service not known".to_owned()),
        };
        let name = Host::Name(name).to_string();
        self.feed(Event::Resolved { name, result }, around);
    }

    /// Addresses of the primaries, as reported to clients. None while the process does not run.
    pub(super) fn primary(&mut self, group: usize, around: &mut Around) -> Option<Address> {
        let reply = self.probe(
            &["SENTINEL", "get-master-addr-by-name", &format!("g{group}")],
            around,
        );
        replies::address(&reply?)
    }

    /// True if this Sentinel runs, and does not know all servers of some group.
    pub(super) fn lacks_servers(&self, settings: &Settings) -> bool {
        let info = self.machine.as_ref().map(|machine| machine.info());
        let lacks = |info: &str, group| known(info, group, "slaves") + 1 < settings.servers;
        info.is_some_and(|info| (0..settings.groups).any(|group| lacks(&info, group)))
    }

    /// Group of the server that has or had this address.
    fn group_of(settings: &Settings, server: Address) -> usize {
        (server.node() / settings.servers).min(settings.groups - 1)
    }
}
