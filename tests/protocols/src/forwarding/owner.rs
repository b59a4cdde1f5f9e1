//! The main port of a server, which runs the commands of links and of its own clients.

use cluster::describe::EndpointKind;
use cluster::forwarding::owner::{IncomingLink, Request, Verdict, WatchedSlots, is_transient};
use cluster::forwarding::wire::{RESUMED, Refusal, welcome};
use cluster::redirect::{self, Access, Presence, Route, Service};
use engine::command::error::CommandError;
use engine::resp::elements::{array_elements, bulk, element_len};
use engine::time::SteadyMillis;

use super::changes::{key_named, slot_of, tag_of};
use super::ledger::{Kind, Process};
use super::server::history;
use super::world::World;
use super::{Fault, Figure, Violation};

/// A command or one of its parts. Its request is its number, followed by its keys.
pub(super) struct Call {
    pub(super) command: usize,
    pub(super) keys: Vec<usize>,
    pub(super) since: SteadyMillis,
    pub(super) is_asking: bool,
}

/// Result of an attempt to run a call.
pub(super) enum Progress {
    Done(Vec<u8>),
    Blocked,
    Refused(Refusal),
}

/// The owner's end of a link.
#[derive(Default)]
pub(super) struct Session {
    pub(super) input: Vec<u8>,
    /// Its number at the owner; 0 before the greeting.
    pub(super) id: u64,
    link: IncomingLink,
    /// Revision of the users at its login.
    users: Option<u64>,
    begun: Begun,
}

/// The state of a link that a refusal ends.
#[derive(Default)]
struct Begun {
    is_asking: bool,
    is_in_multi: bool,
    queued: Option<Call>,
    blocked: Option<Call>,
    watch: Option<Watch>,
}

struct Watch {
    client: usize,
    key: usize,
    slots: WatchedSlots,
}

impl Session {
    pub(super) fn is_blocked(&self) -> bool {
        self.begun.blocked.is_some()
    }
}

fn status(text: &str) -> Progress {
    Progress::Done(format!("+{text}\r\n").into_bytes())
}

const NO_REPLY: Progress = Progress::Done(Vec::new());

impl World {
    /// Runs the requests that have arrived on a link, and returns their replies.
    pub(super) fn serve_link(&mut self, server: usize, session: &mut Session) -> Vec<u8> {
        let mut replies = Vec::new();
        loop {
            let progress = match (session.begun.blocked.take(), element_len(&session.input)) {
                (Some(_), Some(_)) if self.one_in(3) => {
                    self.figures.count(Figure::Cancelled);
                    Progress::Refused(Refusal::Later("the wait was cancelled".to_owned()))
                }
                (Some(call), _) => self.run_on_link(server, &mut session.begun, call),
                (None, Some(len)) => {
                    let request: Vec<u8> = session.input.drain(..len).collect();
                    let words = array_elements(&request).into_iter().filter_map(bulk);
                    self.take_request(server, session, &Vec::from_iter(words))
                }
                (None, None) => return replies,
            };
            match progress {
                Progress::Done(reply) => replies.extend(reply),
                Progress::Blocked => return replies,
                Progress::Refused(refusal) => {
                    replies.extend(session.link.refuse(&refusal));
                    session.begun = Begun::default();
                }
            }
        }
    }

    fn take_request(&mut self, server: usize, session: &mut Session, words: &[&[u8]]) -> Progress {
        let (state, begun) = (&mut self.servers[server], &mut session.begun);
        let request = match words {
            [b"AUTH", ..] => return status("OK"),
            [b"FORWARD", b"OPEN", ..] => {
                session.users = Some(state.users);
                let node = state.as_owner().view.and_then(|view| view.me);
                state.greeted += 1;
                session.id = state.greeted;
                let run_id = format!("{:016x}", state.process_number(server));
                return status(&welcome(run_id, session.id, history(), node));
            }
            [b"FORWARD", b"RESUME"] => Request::Resume,
            [b"FORWARD", b"SCRIPTS"] => Request::Scripts,
            [b"FORWARD", ..] => Request::Other,
            [_, _, ..] if begun.is_in_multi => Request::Other,
            _ => Request::Command,
        };
        let is_revoked = session.users != Some(state.users);
        match session.link.admit(request, is_revoked) {
            Verdict::Pass { has_scripts } => state.has_script |= has_scripts,
            Verdict::Skip if self.fault == Fault::NoFence => {}
            Verdict::Skip => {
                self.figures.count(Figure::Skip);
                return NO_REPLY;
            }
            Verdict::Resumed => return Progress::Done(RESUMED.to_vec()),
            Verdict::Refuse(refusal) => return Progress::Refused(refusal),
        }
        let call = match words {
            [b"FORWARD", word] => return self.control(server, begun, word),
            [b"FORWARD", b"ABANDON", id] => {
                if self.fault != Fault::AbandonedLinkKept {
                    let id = String::from_utf8_lossy(id).parse().expect("a number");
                    self.end_session(server, id);
                }
                return NO_REPLY;
            }
            [b"EXEC"] => match begun.queued.take() {
                Some(call) => call,
                None => return Progress::Done(b"-ERR EXEC without MULTI\r\n".to_vec()),
            },
            _ => Call {
                command: String::from_utf8_lossy(words[0]).parse().expect("a number"),
                keys: words[1..].iter().map(|name| key_named(name)).collect(),
                since: self.now,
                is_asking: std::mem::take(&mut begun.is_asking),
            },
        };
        if std::mem::take(&mut begun.is_in_multi) {
            begun.queued = Some(call);
            return status("QUEUED");
        }
        self.run_on_link(server, begun, call)
    }

    fn control(&mut self, server: usize, begun: &mut Begun, word: &[u8]) -> Progress {
        match word {
            b"MULTI" => begun.is_in_multi = true,
            b"UNWATCH" => begun.watch = None,
            b"ASKING" => {
                begun.is_asking = true;
                self.figures.count(Figure::Asking);
            }
            b"OFFSET" => {
                let owner = self.servers[server].as_owner();
                return match owner.obstacle_for_all_keys(None, true) {
                    Some(refusal) => Progress::Refused(refusal),
                    None => status(&format!("{} {}", history(), self.ledger.offset())),
                };
            }
            b"SLOTS" => {
                let age = if self.one_in(4) {
                    0
                } else {
                    self.now.0 + 60_000
                };
                return Progress::Done(format!("*3\r\n:16384\r\n:{age}\r\n:0\r\n").into_bytes());
            }
            b"CANCEL" | b"SCRIPTS" => {}
            _ => panic!("FORWARD {} is out of place", word.escape_ascii()),
        }
        NO_REPLY
    }

    fn run_on_link(&mut self, server: usize, begun: &mut Begun, call: Call) -> Progress {
        if self.ledger.commands[call.command].kind != Kind::Watch
            && let Some(watch) = &begun.watch
            && let Some(refusal) = watch.slots.obstacle(&self.servers[server].departures)
        {
            return Progress::Refused(refusal);
        }
        let progress = self.run_call(server, &call);
        let entry = &self.ledger.commands[call.command];
        let (kind, client) = (entry.kind, entry.client);
        match (&progress, kind) {
            (Progress::Refused(_), _) => {}
            (Progress::Blocked, _) => begun.blocked = Some(call),
            (_, Kind::Watch) => {
                let key = call.keys[0];
                let mut slots = WatchedSlots::default();
                slots.add(slot_of(key), &self.servers[server].departures);
                begun.watch = Some(Watch { client, key, slots });
            }
            _ if self.strikes(Fault::ReplyOmitted) => return NO_REPLY,
            _ if self.strikes(Fault::RefusalAfterWrite) => {
                return Progress::Refused(Refusal::NoScript);
            }
            _ => {
                let is_watched = kind == Kind::Transaction { is_watched: true };
                let watch = begun.watch.take();
                let view = self.servers[server].as_owner().view;
                let has_left = watch.as_ref().is_some_and(|watch| {
                    !self.layout.has_key(server, watch.key)
                        || view.is_some_and(|view| view.is_open(slot_of(watch.key)))
                });
                if has_left || watch.map(|watch| watch.client) != is_watched.then_some(client) {
                    self.ledger.blame(Violation::WrongWatch, call.command);
                } else if is_watched {
                    self.figures.count(Figure::Watched);
                }
            }
        }
        progress
    }

    /// Runs a call, if the server takes itself for the owner of its keys.
    pub(super) fn run_call(&mut self, server: usize, call: &Call) -> Progress {
        let kind = self.ledger.commands[call.command].kind;
        if let Some(refusal) = self.refusal(server, call, kind) {
            return Progress::Refused(refusal);
        }
        for key in call.keys.iter().copied() {
            if !self.layout.has_key(server, key) {
                self.ledger.blame(Violation::WrongServer, call.command);
            }
            match (kind, self.elements[key]) {
                (Kind::Pop(Some(timeout)), 0) if self.now.0 - call.since.0 >= timeout => {
                    return Progress::Done(b"*-1\r\n".to_vec());
                }
                (Kind::Pop(_), 0) => return Progress::Blocked,
                (Kind::Pop(_), _) => self.elements[key] -= 1,
                // Elements are rare, so that commands do block.
                (Kind::Write, _) => self.elements[key] = self.one_in(3).into(),
                _ => {}
            }
        }
        let process = Process {
            server,
            restarts: self.servers[server].process,
        };
        if kind.writes() {
            self.ledger.commands[call.command].uncopied.push(process);
            for key in &call.keys {
                self.ledger.check_late_write(call.command, *key, server);
            }
        }
        match kind {
            Kind::Watch => status("OK"),
            Kind::Wait if self.one_in(3) => Progress::Done(b":0\r\n".to_vec()),
            Kind::Wait => {
                self.ledger.note_copy(call.command, process);
                Progress::Done(b":1\r\n".to_vec())
            }
            Kind::Everywhere => Progress::Done(b":1\r\n".to_vec()),
            _ => Progress::Done(self.record(call)),
        }
    }

    /// Notes in the ledger that a call runs, and returns its reply.
    pub(super) fn record(&mut self, call: &Call) -> Vec<u8> {
        self.trace(format_args!("command {} runs", call.command));
        let mut reply = format!("*{}\r\n", call.keys.len());
        for key in &call.keys {
            reply += &format!(":{}\r\n", self.ledger.run(call.command, *key));
        }
        reply.into_bytes()
    }

    fn refusal(&self, server: usize, call: &Call, kind: Kind) -> Option<Refusal> {
        let state = &self.servers[server];
        let owner = state.as_owner();
        let obstacle = owner.obstacle(|needs_whole| {
            if matches!(kind, Kind::Script | Kind::Watch) {
                call.keys.iter().for_each(|key| needs_whole(slot_of(*key)));
            }
        });
        let no_script = (kind == Kind::Script && !state.has_script).then_some(Refusal::NoScript);
        obstacle.or(no_script).or_else(|| {
            let error = CommandError::with(self.error_of_gates(server, call, kind)?);
            assert!(is_transient(&error), "{} is passed on", error.line());
            Some(owner.refusal_for(&error))
        })
    }

    /// The error that a client of the main port would get.
    fn error_of_gates(&self, server: usize, call: &Call, kind: Kind) -> Option<String> {
        if self.servers[server].refuses_until > self.now {
            return Some("LOADING".to_owned());
        }
        let (view, keys) = (self.servers[server].as_owner().view?, &call.keys);
        let first = *keys.first()?;
        let present = keys.iter().filter(|key| self.layout.has_key(server, **key));
        let access = Access {
            writes: kind.writes(),
            has_several_keys: keys.len() > 1,
            is_asking: call.is_asking,
            presence: Some(match present.count() {
                0 => Presence::Absent,
                count if count < keys.len() => Presence::Partial,
                _ => Presence::All,
            }),
            ..Access::default()
        };
        let is_mixed = keys.iter().any(|key| tag_of(*key) != tag_of(first));
        let is_settled = |slot| view.mine.contains(slot) && !view.migrating.contains_key(&slot);
        let refusal = match view.route(slot_of(first), access, Service::Up) {
            Route::Refused(moved @ redirect::Refusal::Moved(..)) => moved,
            Route::Refused(refusal) if !is_mixed => refusal,
            Route::Here if !is_mixed || keys.iter().all(|it| is_settled(slot_of(*it))) => {
                return None;
            }
            _ => redirect::Refusal::TryAgain,
        };
        Some(refusal.line(EndpointKind::Address, false, false))
    }
}
