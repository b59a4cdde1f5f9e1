//! A simulated server as a primary: connections of replicas, snapshots and the stream.

use engine::command::args::{Args, OwnedArgs};
use engine::resp::request::Span;
use engine::time::SteadyMillis;
use persistence::aof::commands::{CommandReader, Next};
use replication::primary::{Introduction, Link, ReplicaId, ResyncRequest, Stage};
use replication::{Primary, ReplicationId, ReplicationOffset};

use super::around::{Around, Settings};
use super::chronicle::StreamPosition;
use super::data::Image;
use super::failure::Failure;
use super::fault::Fault;
use super::server::Server;
use crate::network::ConnId;

/// Mark that ends a snapshot of unknown size.
const MARK: &str = "mmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmm";
/// Number of snapshot bytes sent at once.
const CHUNK: usize = 64;

/// Data that a replica currently receives.
#[derive(Debug)]
enum Supply {
    Nothing,
    /// A snapshot, or parts of the stream from files.
    Before {
        rest: Vec<u8>,
        /// True if the replica must confirm the snapshot.
        confirms: bool,
    },
    Stream,
}

/// Connection of a replica.
#[derive(Debug)]
pub(super) struct Session {
    input: Vec<u8>,
    introduction: Introduction,
    supply: Supply,
}

impl Session {
    pub(super) fn new() -> Self {
        Session {
            input: Vec::new(),
            introduction: Introduction::default(),
            supply: Supply::Nothing,
        }
    }

    /// The next complete command.
    fn next(&mut self) -> Result<Option<OwnedArgs>, Failure> {
        // Empty lines are heartbeats.
        let life = self.input.iter().take_while(|byte| **byte == b'\n').count();
        self.input.drain(..life);
        let mut spans: Vec<Span> = Vec::new();
        match CommandReader::default().next(&self.input, &mut spans) {
            Ok(Next::Command { consumed }) => {
                let words = OwnedArgs::copy(&Args::new(&self.input, &spans));
                self.input.drain(..consumed);
                Ok(Some(words))
            }
            Ok(_) => Ok(None),
            Err(_) => Err(Failure::BadStream("a replica sends no commands".into())),
        }
    }
}

/// A snapshot for waiting replicas.
#[derive(Debug)]
pub(super) struct FullSync {
    members: Vec<ConnId>,
    /// Offset at which the stream continues after it.
    start: Option<ReplicationOffset>,
    image: Image,
    is_diskless: bool,
    /// Time at which it is stored.
    stored: SteadyMillis,
}

fn replica_id(conn: ConnId) -> ReplicaId {
    ReplicaId(conn.0)
}

impl Server {
    pub(super) fn session_receives(&mut self, conn: ConnId, bytes: &[u8], around: &mut Around) {
        let Some(session) = self.sessions.get_mut(&conn) else {
            return;
        };
        session.input.extend_from_slice(bytes);
        while let Some(session) = self.sessions.get_mut(&conn) {
            let next = session.next();
            let Some(Some(words)) = around.note(next) else {
                return;
            };
            self.answer(conn, &words.as_args(), around);
        }
    }

    pub(super) fn session_closed(&mut self, conn: ConnId, around: &mut Around) {
        self.sessions.remove(&conn);
        self.primary.remove(replica_id(conn), around.now);
    }

    fn answer(&mut self, conn: ConnId, words: &Args<'_>, around: &mut Around) {
        let word = |index| {
            let word = words.get(index).and_then(|word| str::from_utf8(word).ok());
            word.unwrap_or_default()
        };
        let number = || word(2).parse::<i64>().ok();
        let reply = match (word(0), word(1)) {
            ("PING", _) => "+PONG\r\n",
            ("REPLCONF", "ACK") => {
                let offset = number().and_then(|offset| u64::try_from(offset).ok());
                let offset = ReplicationOffset(offset.unwrap_or_default());
                let (id, now) = (replica_id(conn), around.now);
                if self.primary.acknowledge(id, offset, None, now) {
                    self.supply(conn, Supply::Stream);
                }
                return;
            }
            ("REPLCONF", "listening-port") => {
                if let Some(session) = self.sessions.get_mut(&conn) {
                    session.introduction.port = word(2).parse().unwrap_or_default();
                }
                "+OK\r\n"
            }
            ("REPLCONF", "capa") => {
                if let Some(session) = self.sessions.get_mut(&conn) {
                    session.introduction.knows_eof = true;
                    session.introduction.knows_psync2 = true;
                }
                "+OK\r\n"
            }
            ("PSYNC", _) if self.is_loading() => "-LOADING\r\n",
            ("PSYNC", _) if self.failover.is_under_way() => "-NOMASTERLINK\r\n",
            ("PSYNC", _) if self.is_cut_off() && word(3) != "FAILOVER" => "-NOMASTERLINK\r\n",
            ("PSYNC", id) => {
                let history = ReplicationId::parse(id.as_bytes());
                let offset = number().and_then(ReplicationOffset::before_byte);
                let request = history.zip(offset);
                let request = request.map(|(history, offset)| ResyncRequest { history, offset });
                return match word(3) {
                    "FAILOVER" => self.take_over(conn, request, around),
                    _ => self.admit(conn, request, around),
                };
            }
            _ => "+OK\r\n",
        };
        around.network.send(conn.acceptor(), reply.as_bytes());
    }

    /// True for a replica that is not connected to its primary.
    fn is_cut_off(&self) -> bool {
        let following = self.following.as_ref();
        following.is_some_and(|following| !following.is_connected())
    }

    fn supply(&mut self, conn: ConnId, supply: Supply) {
        if let Some(session) = self.sessions.get_mut(&conn) {
            session.supply = supply;
        }
    }

    pub(super) fn admit(
        &mut self,
        conn: ConnId,
        request: Option<ResyncRequest>,
        around: &mut Around,
    ) {
        let Some(session) = self.sessions.get(&conn) else {
            return;
        };
        let connection = conn.0;
        let link = Link {
            core: 0,
            connection,
        };
        let introduction = session.introduction.clone();
        let replica = Primary::newcomer(replica_id(conn), link, introduction, around.now);
        let seen = self.as_seen(request, around);
        let resumed =
            seen.map(|request| self.primary.resume(&self.history, request, replica.clone()));
        let older = match &resumed {
            Some(Ok(resumed)) => Some(resumed.older.clone()),
            _ => None,
        };
        let is_resumed = older.is_some();
        self.judge(request, is_resumed, around);
        around.trace.say(|| {
            let request =
                request.map(|request| (request.history.as_str()[..6].to_owned(), request.offset.0));
            format!("{} is asked for {request:?}: {resumed:?}", self.number)
        });
        if let Some(older) = older {
            around.figures.partial += 1;
            around.figures.from_files += usize::from(!older.is_empty());
            let rest = self.files.read(older, around);
            let answer = format!("+CONTINUE {}\r\n", self.history.id());
            around.network.send(conn.acceptor(), answer.as_bytes());
            self.supply(
                conn,
                Supply::Before {
                    rest,
                    confirms: false,
                },
            );
        } else {
            self.primary.admit(replica);
        }
    }

    /// The replica's request, modified by an injected fault.
    fn as_seen(&self, request: Option<ResyncRequest>, around: &Around) -> Option<ResyncRequest> {
        let request = request.filter(|_| !around.is_broken(Fault::AlwaysFull))?;
        let former = self.history.former();
        let is_former = former.is_some_and(|former| former.id == request.history);
        let history = match is_former && around.is_broken(Fault::EndOfFormerIgnored) {
            true => self.history.id(),
            false => request.history,
        };
        Some(ResyncRequest { history, ..request })
    }

    /// Compares the decision on a partial resync with the record of all histories.
    fn judge(&self, request: Option<ResyncRequest>, is_resumed: bool, around: &mut Around) {
        let (id, offset) = (self.history.id(), self.history.offset());
        let here = StreamPosition { id, offset };
        let Some(request) = request else {
            return around.fail(Failure::NeedlessResync("a replica asks for all".into()));
        };
        let there = StreamPosition {
            id: request.history,
            offset: request.offset,
        };
        let number = self.number;
        let is_same = around.chronicle.has(here, there);
        if is_resumed && !is_same {
            let what = format!("{number} at {here} continues {there}");
            return around.fail(Failure::WrongResync(what));
        }
        // A replica that gets a new ID from its primary does not learn where that history began. So it accepts only offsets
        // that it had itself.
        let former = self.history.former();
        let is_former = former.is_some_and(|former| former.id == request.history);
        let is_known = request.history == id || is_former && request.offset <= self.named_at;
        let is_kept = self.primary.backlog().is_some()
            && request.offset >= self.kept_since
            && offset - request.offset <= around.settings.backlog;
        if !is_resumed && is_same && is_known && is_kept {
            let what = format!("{number} at {here} does not continue {there}");
            around.fail(Failure::NeedlessResync(what));
        }
    }

    pub(super) fn look_for_full_sync(&mut self, around: &mut Around) {
        let waiting = self.primary.waiting();
        let waiting: Vec<ConnId> = waiting.map(|(it, _)| ConnId(it.id.0)).collect();
        if waiting.is_empty() {
            return self.send_snapshot(around);
        }
        match &self.sync {
            None => self.begin_full_sync(waiting, around),
            Some(_) => self.join_full_sync(&waiting, around),
        }
        self.send_snapshot(around);
    }

    fn begin_full_sync(&mut self, members: Vec<ConnId>, around: &mut Around) {
        self.settle(around);
        for conn in &members {
            self.primary.begin_loading(replica_id(*conn), around.now);
        }
        if self.primary.backlog().is_none() {
            self.begin_anew(around);
        }
        let db = self.following.as_ref().map_or(0, |it| it.units.db().0);
        let diskless = around.settings.diskless;
        self.sync = Some(FullSync {
            members,
            start: None,
            image: Image {
                data: self.data,
                db,
            },
            is_diskless: around.chance(diskless),
            stored: around.some_time_on(),
        });
        match &self.following {
            None => self.keeper.mark(),
            Some(_) => self.reach_mark(around),
        }
    }

    /// Lets waiting replicas share a snapshot that has not been sent, if the stream after it is still available.
    fn join_full_sync(&mut self, waiting: &[ConnId], around: &mut Around) {
        let backlog = self.primary.backlog();
        let holds = |start| backlog.is_some_and(|backlog| backlog.holds(start));
        let Some(sync) = &mut self.sync else {
            return;
        };
        let is_open = match sync.start {
            None => true,
            Some(start) => !sync.is_diskless && holds(start),
        };
        if !is_open {
            return;
        }
        sync.members.extend(waiting);
        let start = sync.start;
        for conn in waiting {
            self.primary.begin_loading(replica_id(*conn), around.now);
        }
        if let Some(start) = start {
            let start = match around.is_broken(Fault::JoinedLate) {
                true => self.history.offset(),
                false => start,
            };
            self.greet(waiting, start, around);
        }
    }

    /// Records the offset of the snapshot in the stream.
    pub(super) fn reach_mark(&mut self, around: &mut Around) {
        let Some(sync) = &mut self.sync else {
            return;
        };
        if sync.start.is_some() {
            return;
        }
        let start = self.history.offset();
        sync.start = Some(start);
        let (cut, members) = (sync.image.data, sync.members.clone());
        if around.is_broken(Fault::CutLate) {
            sync.image.data = self.data;
        }
        if self.primary.backlog().is_none() {
            self.keeper.logged = cut;
            self.open_backlog(around);
            self.record_beginning(None, cut, around);
        }
        self.greet(&members, start, around);
    }

    fn greet(&mut self, members: &[ConnId], start: ReplicationOffset, around: &mut Around) {
        let greeting = format!("+FULLRESYNC {} {start}\r\n", self.history.id());
        for conn in members {
            let known = self.primary.start_known(replica_id(*conn), start);
            if known.is_some() {
                around.network.send(conn.acceptor(), greeting.as_bytes());
            }
        }
    }

    fn send_snapshot(&mut self, around: &mut Around) {
        let now = around.now;
        let is_ready =
            |sync: &mut FullSync| sync.start.is_some() && (sync.is_diskless || now >= sync.stored);
        let Some(sync) = self.sync.take_if(is_ready) else {
            return;
        };
        let padding = around.dice.below(around.settings.padding + 1);
        let bytes = sync.image.bytes(padding as usize);
        let rest = match sync.is_diskless {
            true => [b"$EOF:", MARK.as_bytes(), b"\r\n", &bytes, MARK.as_bytes()].concat(),
            false => [format!("${}\r\n", bytes.len()).as_bytes(), &bytes].concat(),
        };
        let confirms = sync.is_diskless;
        for conn in sync.members {
            let rest = rest.clone();
            self.supply(conn, Supply::Before { rest, confirms });
        }
    }

    /// Sends a replica as much data as its connection accepts.
    pub(super) fn pump(&mut self, conn: ConnId, around: &mut Around) {
        let in_transit = around.network[conn.opener()].incoming.len();
        let room = around.window.saturating_sub(in_transit);
        let Some(session) = self.sessions.get_mut(&conn).filter(|_| room > 0) else {
            return;
        };
        let id = replica_id(conn);
        match &mut session.supply {
            Supply::Nothing => {}
            Supply::Stream => {
                for slice in self.primary.take(id, room) {
                    around.network.send(conn.acceptor(), slice.bytes());
                }
            }
            Supply::Before { rest, confirms } => {
                let chunk: Vec<u8> = rest.drain(..rest.len().min(room).min(CHUNK)).collect();
                around.network.send(conn.acceptor(), &chunk);
                self.primary.note_progress(id, around.now);
                if rest.is_empty() {
                    let stage = self.primary.delivered(id, *confirms, around.now);
                    session.supply = match stage {
                        Some(Stage::Follows { .. }) => Supply::Stream,
                        _ => Supply::Nothing,
                    };
                }
            }
        }
    }

    /// Handles heartbeats, limits and timeouts of replicas.
    pub(super) fn look_after_replicas(&mut self, around: &mut Around) {
        let (now, settings) = (around.now, around.settings);
        let mut going = self.primary.silent(settings.timeout, now);
        if !around.is_broken(Fault::LimitIgnored) {
            going.extend(self.primary.overdue(settings.limit, now));
        }
        for replica in going {
            around
                .trace
                .say(|| format!("{} drops {replica:?}", self.number));
            self.drop_session(ConnId(replica.0), around);
        }
        if self.next_ping <= now.0 {
            self.next_ping = now.0 + settings.ping_period;
            self.keep_alive(around);
        }
        let since = self
            .primary
            .alone_since()
            .filter(|_| self.following.is_none());
        if since.is_some_and(|since| now.0 - since.0 > settings.backlog_ttl) {
            around
                .trace
                .say(|| format!("{} forgets its stream", self.number));
            if now.0 - self.needed.0 < settings.backlog_ttl {
                let what = format!("{} forgets its stream too early", self.number);
                around.fail(Failure::NeedlessResync(what));
            }
            self.keep(usize::MAX, around);
            self.primary.drop_backlog();
            self.begin_anew(around);
        }
    }

    fn keep_alive(&mut self, around: &mut Around) {
        let has_replicas = !self.primary.replicas().is_empty();
        let is_still = self.failover.is_under_way();
        if self.following.is_none() && has_replicas && !is_still && self.primary.backlog().is_some()
        {
            self.put_silence(&["PING"], around);
        }
        let waits = |stage| matches!(stage, Stage::Waits { .. } | Stage::Loads { .. });
        for replica in self.primary.replicas() {
            let conn = ConnId(replica.id.0);
            let session = self.sessions.get(&conn);
            let has_nothing = session.is_some_and(|it| matches!(it.supply, Supply::Nothing));
            if waits(replica.stage) && has_nothing {
                around.network.send(conn.acceptor(), b"\n");
            }
        }
    }

    /// Checks that the backlog stays within its limits.
    pub(super) fn check_memory(&self, around: &mut Around) {
        /// Number of bytes that may be written at once.
        const SLACK: u64 = 400;
        let Settings { backlog, limit, .. } = around.settings;
        // The backlog is cut in pieces, each with half of its size.
        let piece = backlog / 2;
        let kept = self.primary.backlog().map_or(0, |backlog| backlog.len());
        if limit.hard > 0 && kept > backlog.max(limit.hard) + piece + SLACK {
            let what = format!("{} keeps {kept} bytes", self.number);
            around.fail(Failure::Unbounded(what));
        }
    }
}
