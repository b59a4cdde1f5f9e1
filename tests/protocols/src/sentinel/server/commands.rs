//! Replies of a simulated server to commands.

use std::rc::Rc;

use super::{Mood, Role, Server, Transaction};
use crate::network::SocketId;
use crate::sentinel::around::Around;
use crate::sentinel::fault::Fault;
use crate::sentinel::message::{Answer, Message, Request};

pub(super) const READONLY: &str = "READONLY You can't write against a read only replica.";
const LOADING: &str = "LOADING server is loading the dataset in memory";
const BUSY: &str = "BUSY server is busy running a script.";
const NOAUTH: &str = "NOAUTH Authentication required.";
const MISCONF: &str = "MISCONF Errors writing to the disk.";
const MASTERDOWN: &str = "MASTERDOWN Link with MASTER is down.";

impl Server {
    /// Runs a command. None means that the reply comes later.
    pub(super) fn serve(
        &mut self,
        client: SocketId,
        request: Request,
        around: &mut Around,
    ) -> Option<Answer> {
        let position = self.transactions.iter().position(|it| it.client == client);
        let refusal = self.refusal(&request, around);
        let Some(position) = position else {
            return match refusal {
                Some(why) => Some(Answer::Error(why)),
                None => self.run(client, request, around),
            };
        };
        let transaction = &mut self.transactions[position];
        if let Some(why) = refusal {
            transaction.is_aborted = true;
            return Some(Answer::Error(why));
        }
        if !matches!(request, Request::Exec) {
            transaction.queued.push(request);
            return Some(Answer::Queued);
        }
        let transaction = self.transactions.swap_remove(position);
        if transaction.is_aborted {
            let why = "EXECABORT Transaction discarded because of previous errors.";
            return Some(Answer::Error(why));
        }
        let count = transaction.queued.len();
        for request in transaction.queued {
            self.run(client, request, around);
        }
        Some(Answer::Executed(count))
    }

    /// Reason why the server's state forbids a command.
    fn refusal(&mut self, request: &Request, around: &Around) -> Option<&'static str> {
        let is_about_data = matches!(
            request,
            Request::Ping | Request::Write | Request::Follow(_) | Request::HandOver { .. }
        );
        let is_stale = self.followed().is_some_and(|(_, is_up)| !is_up);
        match (self.mood, request) {
            (Mood::LockedOut, Request::Accepted) => None,
            (Mood::LockedOut, _) => Some(NOAUTH),
            (Mood::Busy, Request::KillScript) => {
                self.mood = Mood::Normal;
                None
            }
            (Mood::Busy, Request::Multi | Request::Exec | Request::Accepted) => None,
            (Mood::Busy, _) => Some(BUSY),
            _ if is_about_data && self.is_loading(around) => Some(LOADING),
            (Mood::Misconfigured, Request::Ping | Request::Write) => Some(MISCONF),
            (Mood::RefusesStaleData, Request::Ping) if is_stale => Some(MASTERDOWN),
            _ => None,
        }
    }

    fn run(&mut self, client: SocketId, request: Request, around: &mut Around) -> Option<Answer> {
        let answer = match request {
            Request::Ping => Answer::Pong,
            Request::Info => Answer::Info(self.info(around)),
            Request::Accepted => Answer::Ok,
            Request::Subscribe => {
                self.subscribers.push(client);
                Answer::Subscribed
            }
            Request::Publish(text) => self.publish(&text, around),
            Request::KillScript => Answer::Ok,
            Request::Multi => {
                self.transactions.push(Transaction {
                    client,
                    queued: Vec::new(),
                    is_aborted: false,
                });
                Answer::Ok
            }
            Request::Exec => Answer::Error("ERR EXEC without MULTI"),
            Request::Follow(primary) => {
                self.follow(primary, around);
                Answer::Ok
            }
            Request::Rewrite if around.settings.rewrites => {
                self.configured = self.followed().map(|(primary, _)| primary);
                Answer::Ok
            }
            Request::Rewrite => Answer::Error("ERR The server is running without a config file"),
            Request::KillClients => self.kill(client, false, around),
            Request::KillSubscribers => self.kill(client, true, around),
            Request::HandOver { to, timeout } if around.settings.hands_over => {
                self.begin_handover(to, timeout, around)
            }
            Request::AbortHandOver if around.settings.hands_over => {
                self.abort_handover(around);
                Answer::Ok
            }
            Request::Write => return self.write(client, around),
            _ => Answer::Error("ERR unknown command"),
        };
        Some(answer)
    }

    fn publish(&mut self, text: &Rc<str>, around: &mut Around) -> Answer {
        for subscriber in &self.subscribers {
            let hello = Answer::Hello(Rc::clone(text));
            around.send(*subscriber, Message::Answer(hello));
        }
        Answer::Integer(self.subscribers.len() as i64)
    }

    /// CLIENT KILL TYPE, without the client that sent it.
    fn kill(&mut self, caller: SocketId, subscribers: bool, around: &mut Around) -> Answer {
        let is_meant = |client: &SocketId, all: &[SocketId]| {
            all.contains(client) == subscribers && *client != caller
        };
        let killed = self.clients.iter().copied();
        let killed = killed.filter(|client| is_meant(client, &self.subscribers));
        let killed: Vec<SocketId> = killed.collect();
        for client in &killed {
            around.close(*client);
            self.forget(*client, around);
        }
        Answer::Integer(killed.len() as i64)
    }

    /// Does a write, now or after a planned switch was given up.
    pub(super) fn write(&mut self, client: SocketId, around: &mut Around) -> Option<Answer> {
        if matches!(self.role, Role::Replica(_)) {
            return Some(Answer::Error(READONLY));
        }
        if self.hold(client) {
            return None;
        }
        self.position.offset += 1;
        self.stream(around);
        let is_confirmed = around.settings.awaited_replicas == 0;
        if is_confirmed || around.is_broken(Fault::AcknowledgedEarly) {
            return Some(Answer::Written(self.position));
        }
        self.unconfirmed.push((client, self.position.offset));
        None
    }
}
