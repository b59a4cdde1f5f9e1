//! Commands for the state machine, and replies that it receives.

use data::resp::value::Value;
use sentinel_protocol::{ClientId, Event};

use super::{Asked, Asker, Ours};
use crate::network::SocketId;
use crate::sentinel::address::Address;
use crate::sentinel::around::Around;
use crate::sentinel::failure::Rule;
use crate::sentinel::fault::Fault;
use crate::sentinel::message::{Answer, Message, Request};
use crate::sentinel::words;

fn text(value: &Value) -> Option<&str> {
    match value {
        Value::Bulk(bytes) | Value::Simple(bytes) => std::str::from_utf8(bytes).ok(),
        _ => None,
    }
}

/// Reads a reply to GET-MASTER-ADDR-BY-NAME.
pub(super) fn address(value: &Value) -> Option<Address> {
    match value {
        Value::Array(fields) => match &fields[..] {
            [host, port] => Address::read(text(host)?, text(port)?),
            _ => None,
        },
        _ => None,
    }
}

/// A number in a reply to MASTER.
pub(super) fn field(value: &Value, name: &str) -> Option<u64> {
    let found = match value {
        Value::Map(pairs) => {
            let pair = pairs.iter().find(|(key, _)| text(key) == Some(name));
            pair.map(|(_, value)| value)
        }
        Value::Array(fields) => {
            let position = fields.iter().position(|key| text(key) == Some(name));
            position.and_then(|position| fields.get(position + 1))
        }
        _ => None,
    };
    text(found?)?.parse().ok()
}

/// True if a failover was refused, and not because one is in progress.
fn is_refused(reply: &Value) -> bool {
    matches!(reply, Value::Error(why) if !why.starts_with(b"INPROG"))
}

/// Replaces the value of a line of INFO.
fn replace_line(info: &str, name: &str, value: &str) -> String {
    let lines = info.split("\r\n").map(|line| match line.split_once(':') {
        Some((key, _)) if key == name => format!("{name}:{value}"),
        _ => line.to_owned(),
    });
    lines.collect::<Vec<String>>().join("\r\n")
}

impl Ours {
    /// A client sent a command.
    pub(super) fn asked(&mut self, socket: SocketId, request: Request, around: &mut Around) {
        let known = self.askers.iter_mut().find(|it| it.socket == socket);
        if let Some(asker) = known {
            asker.waiting.push_back(request);
        } else {
            self.askers.push(Asker {
                socket,
                request: None,
                waiting: [request].into(),
            });
        }
        self.serve_next(socket, around);
        self.run(around);
    }

    /// Runs the next command of a client, unless one of its commands runs.
    pub(super) fn serve_next(&mut self, socket: SocketId, around: &mut Around) {
        loop {
            let mut askers = self.askers.iter_mut();
            let asker = askers.find(|it| it.socket == socket && it.request.is_none());
            let Some(asker) = asker else {
                return;
            };
            let Some(request) = asker.waiting.pop_front() else {
                return;
            };
            let is_lost = around.is_broken(Fault::HellosLost);
            let answer = match &request {
                Request::Ping => Answer::Pong,
                Request::Accepted => Answer::Ok,
                Request::Publish(_) if is_lost => Answer::Integer(1),
                _ => {
                    let Some(words) = words::words(&request, &around.ids) else {
                        let why = "ERR unknown command";
                        around.send(socket, Message::Answer(Answer::Error(why)));
                        continue;
                    };
                    if let Request::Switch(group) = request {
                        around.switch_requested(self.node, usize::from(group), true);
                    }
                    asker.request = Some(request);
                    let client = ClientId(socket.0);
                    self.events.push_back(Event::Asked { client, words });
                    return;
                }
            };
            around.send(socket, Message::Answer(answer));
        }
    }

    /// Records a reply, and returns it as it is sent.
    pub(super) fn note_answer(
        &self,
        request: &Request,
        mut answer: Answer,
        around: &mut Around,
    ) -> Answer {
        match (request, &mut answer) {
            (
                Request::IsDown {
                    address,
                    epoch: asked,
                    candidate,
                },
                Answer::IsDown { leader, epoch, .. },
            ) => {
                if around.is_broken(Fault::VotedTwice) && candidate.is_some() {
                    (*leader, *epoch) = (*candidate, *asked);
                }
                if let Some(leader) = *leader {
                    let group = Ours::group_of(&around.settings, *address);
                    around.voted(self.node, group, *epoch, leader);
                }
            }
            (Request::Switch(group), Answer::Other(reply)) if is_refused(reply) => {
                around.switch_requested(self.node, usize::from(*group), false);
            }
            (Request::Publish(_) | Request::IsDown { .. } | Request::PrimaryOf(_), answer) => {
                if let Answer::Other(reply) = answer {
                    let what = format_args!("replies {reply:?} to {request:?}");
                    around.fail(Rule::Protocol, what);
                }
            }
            _ => {}
        }
        answer
    }

    /// A reply or message arrived on a link.
    pub(super) fn answered(&mut self, socket: SocketId, answer: Answer, around: &mut Around) {
        let Some(link) = self.links.iter_mut().find(|link| link.socket == socket) else {
            return;
        };
        let is_message = matches!(answer, Answer::Hello(_));
        let asked = if is_message {
            None
        } else {
            link.asked.pop_front()
        };
        if is_message && around.is_broken(Fault::HellosLost) {
            return;
        }
        let (id, target) = (link.id, link.target);
        let answer = match (asked, target) {
            (Some(asked), Some(target)) => self.note_reply(asked, target, answer, around),
            _ => answer,
        };
        let reply = words::value(answer, &around.ids);
        self.feed(Event::Replied { link: id, reply }, around);
    }

    /// Records a reply, and returns it as the state machine gets it.
    fn note_reply(&self, asked: Asked, from: usize, answer: Answer, around: &mut Around) -> Answer {
        let node = self.node;
        match (asked, answer) {
            (Asked::Ping, answer) => {
                let is_valid = match &answer {
                    Answer::Pong => true,
                    Answer::Error(why) => {
                        why.starts_with("LOADING") || why.starts_with("MASTERDOWN")
                    }
                    _ => false,
                };
                if is_valid {
                    around.valid_reply(node, from);
                }
                match around.is_broken(Fault::RepliesLost) {
                    true => Answer::Error("ERR lost"),
                    false => answer,
                }
            }
            (Asked::Info, Answer::Info(text)) => {
                around.info_received(node, from, &text);
                if around.is_broken(Fault::PriorityMisreported) {
                    return Answer::Info(replace_line(&text, "slave_priority", "100").into());
                }
                if around.is_broken(Fault::OffsetMisreported) {
                    let offset = around.dice.below(1000).to_string();
                    return Answer::Info(replace_line(&text, "slave_repl_offset", &offset).into());
                }
                Answer::Info(text)
            }
            (
                Asked::IsDown(group, requested, is_vote),
                Answer::IsDown {
                    mut is_down,
                    mut leader,
                    mut epoch,
                },
            ) => {
                let vote = leader.map(|leader| (leader, epoch));
                around.answer_received(node, from, group, is_down, vote);
                is_down |= around.is_broken(Fault::DownInvented);
                if is_vote && around.is_broken(Fault::VotesInvented) {
                    leader = around.id_of(node);
                    epoch = requested;
                }
                Answer::IsDown {
                    is_down,
                    leader,
                    epoch,
                }
            }
            (_, answer) => answer,
        }
    }
}
