//! Actions of the state machine.

use std::collections::VecDeque;

use data::resp::value::Value;
use sentinel_protocol::{Action, ClientId, Event, LinkId, ScriptEnd};

use super::{Asked, Link, Ours, known, replies};
use crate::network::SocketId;
use crate::sentinel::address::{Address, Host};
use crate::sentinel::around::Around;
use crate::sentinel::event::Event as Due;
use crate::sentinel::failure::Rule;
use crate::sentinel::fault::Fault;
use crate::sentinel::message::{Message, Request};
use crate::sentinel::redis::Hello;
use crate::sentinel::words;

/// Client number of questions that the simulation asks directly.
const PROBE: ClientId = ClientId(u64::MAX);

impl Ours {
    pub(super) fn carry_out(&mut self, action: Action, around: &mut Around) {
        let node = self.node;
        match action {
            Action::Connect { link, address } => {
                let Some(address) = Address::of_socket(address) else {
                    around.fail(Rule::Protocol, format_args!("connects to {address}"));
                    return;
                };
                self.connect(link, address, around);
            }
            Action::Send { link, bytes } => self.send(link, &bytes, around),
            Action::Close { link } => {
                let position = self.links.iter().position(|it| it.id == link);
                if let Some(position) = position {
                    let link = self.links.swap_remove(position);
                    around.close(link.socket);
                    self.count_links(link.target, around);
                }
            }
            Action::Resolve { name } => {
                let Some(Host::Name(name)) = Host::read(&name) else {
                    // A name that was cut off, as INFO is during a disturbance.
                    let result = Err("Name or service not known".to_owned());
                    self.events.push_back(Event::Resolved { name, result });
                    return;
                };
                let time = around.now + around.dice.below(around.naming_time) as i64;
                let life = around.processes[node].life;
                let node = node as u8;
                around.queue.push(time, Due::Resolve { node, life, name });
            }
            Action::Save { save, lines } => {
                self.disk.write(node, save, lines, around);
                if around.is_broken(Fault::SavedEarly) {
                    self.events.push_back(Event::Saved { save });
                }
            }
            Action::Publish { channel, message } => self.publish(&channel, &message, around),
            Action::Reply { client, reply } => self.reply(client, reply, around),
            Action::RunScript { script, .. } => {
                let (code, last_line) = (0, String::new());
                let end = ScriptEnd::Exited { code, last_line };
                self.events
                    .push_back(Event::ScriptStarted { script, pid: 1 });
                self.events.push_back(Event::ScriptEnded { script, end });
            }
            Action::KillScript { .. } | Action::SetLogLevel(_) => {}
            Action::Log { line, .. } => around.say(|| format!("sentinel {node}: {line}")),
            Action::End { status } => {
                around.fail(Rule::Protocol, format_args!("ends with status {status}"));
            }
        }
    }

    fn connect(&mut self, link: LinkId, address: Address, around: &mut Around) {
        let Host::Ip(ip) = address.host else {
            return;
        };
        let target = around.owner(address);
        self.links.push(Link {
            id: link,
            socket: around.connect(self.node, ip, address.port),
            target,
            asked: VecDeque::new(),
        });
        self.count_links(target, around);
        let local = Host::ip_address(around.processes[self.node].ip);
        self.events.push_back(Event::Connected { link, local });
    }

    fn send(&mut self, link: LinkId, mut bytes: &[u8], around: &mut Around) {
        let Some(position) = self.links.iter().position(|it| it.id == link) else {
            return;
        };
        while !bytes.is_empty() {
            let Some(request) = words::next_request(&mut bytes, &mut around.ids) else {
                around.fail(Rule::Protocol, format_args!("sends a malformed command"));
                return;
            };
            let (asked, request) = self.note(request, around);
            let link = &mut self.links[position];
            link.asked.push_back(asked);
            around.send(link.socket, Message::Ask(request));
        }
    }

    /// Records a command, and returns it as it is sent.
    fn note(&self, request: Request, around: &mut Around) -> (Asked, Request) {
        match request {
            Request::Ping => (Asked::Ping, request),
            Request::Info => (Asked::Info, request),
            Request::IsDown {
                address,
                epoch,
                candidate,
            } => {
                around.epoch_sent(self.node, epoch);
                let group = Ours::group_of(&around.settings, address);
                (Asked::IsDown(group, epoch, candidate.is_some()), request)
            }
            Request::Publish(text) => {
                let Some(mut hello) = Hello::read(&text, &mut around.ids) else {
                    around.fail(Rule::Protocol, format_args!("malformed hello '{text}'"));
                    return (Asked::Other, Request::Publish(text));
                };
                if around.is_broken(Fault::EpochKept) && hello.config_epoch > 0 {
                    hello.config_epoch -= 1;
                }
                around.hello_sent(self.node, &hello);
                (Asked::Other, Request::Publish(text))
            }
            Request::Follow(Some(_)) if around.is_broken(Fault::RepairLost) => {
                (Asked::Other, Request::Accepted)
            }
            Request::Follow(primary) => {
                let node = self.node;
                around.say(|| format!("sentinel {node} sends SLAVEOF {primary:?}"));
                (Asked::Other, request)
            }
            Request::Unknown(words) => {
                around.fail(Rule::Protocol, format_args!("sends '{words}'"));
                (Asked::Other, Request::Unknown(words))
            }
            _ => (Asked::Other, request),
        }
    }

    fn publish(&mut self, channel: &str, message: &str, around: &mut Around) {
        let node = self.node;
        let Some(machine) = &self.machine else {
            return;
        };
        let known = |group| known(&machine.info(), group, "sentinels");
        if let Some(change) = around.published(node, known, channel, message) {
            self.changes.push(change);
            if around.is_broken(Fault::PublishedTwice) {
                around.published(node, known, channel, message);
            }
        }
    }

    fn reply(&mut self, client: ClientId, reply: Value, around: &mut Around) {
        let socket = SocketId(client.0);
        let Some(asker) = self.askers.iter_mut().find(|it| it.socket == socket) else {
            // The client is gone.
            return;
        };
        let Some(request) = asker.request.take() else {
            around.fail(Rule::Protocol, format_args!("replies twice to a client"));
            return;
        };
        let answer = words::answer(&request, reply, &mut around.ids);
        let answer = self.note_answer(&request, answer, around);
        around.send(socket, Message::Answer(answer));
        self.serve_next(socket, around);
    }

    /// Asks the state machine directly. None if the process does not run or the reply waits for the disk.
    pub(super) fn probe(&mut self, words: &[&str], around: &mut Around) -> Option<Value> {
        let words = words.iter().map(|word| word.as_bytes().to_vec()).collect();
        let event = Event::Asked {
            client: PROBE,
            words,
        };
        let mut actions = Vec::new();
        let now = data::time::SteadyMillis(around.now + super::START);
        self.machine.as_mut()?.on(event, now, &mut actions);
        let mut answer = None;
        for action in actions {
            match action {
                Action::Reply { client, reply } if client == PROBE => answer = Some(reply),
                action => self.carry_out(action, around),
            }
        }
        answer
    }

    /// Checks that clients that ask after a published change get the new primary.
    pub(super) fn check_changes(&mut self, around: &mut Around) {
        while let Some((group, primary)) = self.changes.pop() {
            let replied = self.primary(group, around);
            if replied != Some(primary) {
                let what = format_args!("publishes a change to {primary}, but replies {replied:?}");
                around.fail(Rule::Protocol, what);
            }
            let state = self.probe(&["SENTINEL", "master", &format!("g{group}")], around);
            let epoch = state.and_then(|state| replies::field(&state, "config-epoch"));
            match epoch {
                Some(epoch) => around.switched_at(self.node, group, epoch),
                None => around.fail(Rule::Protocol, format_args!("has no config epoch")),
            }
        }
    }
}
