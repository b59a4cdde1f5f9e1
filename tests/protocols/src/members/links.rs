//! Connections of replicas to their primaries. Each direction delivers its messages in order, at any time, and until its sender
//! has closed it.

use std::collections::BTreeSet;

use replication::ReplicationOffset;
use replication::members::{Hello, MemberId, Membership, Welcome};

use super::fault::Fault;
use super::server::{Entry, has, without_notices};
use super::world::World;
use crate::network::ConnId;

#[derive(Debug)]
pub(super) enum Message {
    ToPrimary(ToPrimary),
    ToReplica(ToReplica),
}

#[derive(Debug)]
pub(super) enum ToPrimary {
    Hello(Hello),
    /// Request for the stream, with the end of the replica's data and the number of its last entry.
    Sync(usize, u32),
    Acknowledged(usize),
}

#[derive(Debug)]
pub(super) enum ToReplica {
    Welcome(Option<Welcome>),
    Continue,
    Copy(Vec<Entry>),
    Entries(Vec<Entry>),
}

#[derive(Debug)]
pub(super) struct Link {
    number: u64,
    pub(super) replica: usize,
    pub(super) primary: usize,
    conn: ConnId,
    hello: Hello,
    /// Answer that the primary has sent.
    sent_welcome: Option<Welcome>,
    /// Answer that the replica has received.
    welcome: Option<Welcome>,
    /// Next entry that the primary sends. None before it has decided on the kind of sync.
    next: Option<usize>,
    /// Entries before this one come from files, which lack notices.
    from_files: usize,
    /// Number of the replica, once the primary counts it as a follower.
    member: Option<MemberId>,
    /// True if the replica gets a full copy.
    is_copied: bool,
    /// Highest offset that the replica has acknowledged.
    acknowledged: usize,
}

impl World {
    /// Connects a replica to its primary, if it has no connection.
    pub(super) fn connect(&mut self, replica: usize) {
        let Some(primary) = self.servers[replica].follows else {
            return;
        };
        let is_connected = self.link_of(replica).is_some();
        let server = &self.servers[replica];
        if is_connected || !server.is_up || !self.servers[primary].is_up || server.loading.is_some()
        {
            return;
        }
        let spare = match self.fault {
            Fault::SameAfterCopy => server.me(),
            _ => server.me().after_copy(),
        };
        let server = &self.servers[replica];
        let end = offset(server.log.len());
        let hello = server.membership.hello(spare, end, address(primary));
        let number = u64::from(self.next_number());
        let conn = self.network.connect(replica, primary);
        let greeting = Message::ToPrimary(ToPrimary::Hello(hello.clone()));
        self.network.send(conn.opener(), [greeting]);
        self.links.push(Link {
            number,
            replica,
            primary,
            conn,
            hello,
            sent_welcome: None,
            welcome: None,
            next: None,
            from_files: 0,
            member: None,
            is_copied: false,
            acknowledged: 0,
        });
    }

    /// Closes the connections of a server: those to its primary, and with `all` also those of its replicas.
    pub(super) fn disconnect(&mut self, server: usize, all: bool) {
        for index in 0..self.links.len() {
            if self.links[index].replica == server {
                self.close_at_replica(index);
            } else if self.links[index].primary == server && all {
                self.close_at_primary(index);
            }
        }
    }

    fn send_to_primary(&mut self, index: usize, message: ToPrimary) {
        let socket = self.links[index].conn.opener();
        self.network.send(socket, [Message::ToPrimary(message)]);
    }

    fn send_to_replica(&mut self, index: usize, message: ToReplica) {
        let socket = self.links[index].conn.acceptor();
        self.network.send(socket, [Message::ToReplica(message)]);
    }

    /// Index of the link that a replica has open.
    fn link_of(&self, replica: usize) -> Option<usize> {
        let mut links = self.links.iter();
        links.position(|link| link.replica == replica && self.network[link.conn.opener()].is_open)
    }

    /// True if the primary has begun to sync this replica.
    pub(super) fn is_syncing(&self, replica: usize) -> bool {
        self.link_of(replica)
            .is_some_and(|index| self.links[index].next.is_some())
    }

    fn is_open_at_primary(&self, link: &Link) -> bool {
        self.network[link.conn.acceptor()].is_open
    }

    fn close_at_replica(&mut self, index: usize) {
        self.network.close(self.links[index].conn.opener());
    }

    fn close_at_primary(&mut self, index: usize) {
        let link = &self.links[index];
        if self.is_open_at_primary(link) {
            self.network.close(link.conn.acceptor());
            let primary = &mut self.servers[link.primary];
            primary.membership.leave(link.number, self.now);
        }
    }

    /// Closes a connection on both sides.
    pub(super) fn cut(&mut self, index: usize) {
        self.close_at_replica(index);
        self.close_at_primary(index);
    }

    pub(super) fn drop_closed_links(&mut self) {
        self.links.retain(|link| self.network.contains(link.conn));
    }

    /// Lets the primary send some entries.
    pub(super) fn send(&mut self, index: usize, most: usize) {
        let link = &self.links[index];
        let log = &self.servers[link.primary].log;
        let Some(next) = link.next.filter(|_| self.is_open_at_primary(link)) else {
            return;
        };
        let end = log.len().min(next + most);
        if end <= next {
            return;
        }
        let mut entries = log[next..end].to_vec();
        let old = link.from_files.saturating_sub(next);
        entries
            .iter_mut()
            .take(old)
            .for_each(|entry| entry.notice = None);
        self.links[index].next = Some(end);
        self.send_to_replica(index, ToReplica::Entries(entries));
    }

    /// Delivers the next message to the primary.
    pub(super) fn reach_primary(&mut self, index: usize) -> Result<(), String> {
        let now = self.now;
        let link = &mut self.links[index];
        let primary = link.primary;
        let socket = link.conn.acceptor();
        if self.network.is_hung_up(socket) {
            self.close_at_primary(index);
            return Ok(());
        }
        let Some(Message::ToPrimary(message)) = self.network.receive(socket, 1).pop() else {
            return Ok(());
        };
        match message {
            ToPrimary::Hello(hello) => {
                let server = &mut self.servers[primary];
                match server.membership.greet(&hello, now) {
                    Ok(welcome) => {
                        link.sent_welcome = welcome;
                        self.send_to_replica(index, ToReplica::Welcome(welcome));
                    }
                    Err(_) => self.close_at_primary(index),
                }
            }
            ToPrimary::Sync(..)
                if !self.servers[primary]
                    .membership
                    .keeps(link.sent_welcome.as_ref()) =>
            {
                self.close_at_primary(index);
            }
            ToPrimary::Sync(at, last) => {
                let log = &self.servers[primary].log;
                let is_included = at == 0 || has(log, at, last);
                if let Some(welcome) = &link.sent_welcome {
                    let server = &mut self.servers[primary];
                    let votes = is_included || self.fault == Fault::NewerVoters;
                    server.membership.accepted(&link.hello, welcome, votes);
                    self.work(primary)?;
                }
                let log = &self.servers[primary].log;
                if is_included && self.dice.below(100) < 80 {
                    let from_files = if self.dice.below(100) < 20 {
                        log.len()
                    } else {
                        0
                    };
                    let link = &mut self.links[index];
                    (link.next, link.from_files) = (Some(at), from_files);
                    self.send_to_replica(index, ToReplica::Continue);
                    self.arrive(index);
                } else {
                    let copy = without_notices(log);
                    let link = &mut self.links[index];
                    (link.next, link.is_copied) = (Some(copy.len()), true);
                    let membership = &mut self.servers[primary].membership;
                    membership.expect(link.hello.spare, link.number, &address(link.replica));
                    self.send_to_replica(index, ToReplica::Copy(copy));
                }
                self.work(primary)?;
            }
            ToPrimary::Acknowledged(at) => {
                if link.member.is_none() {
                    self.arrive(index);
                }
                let link = &mut self.links[index];
                link.acknowledged = at;
                link.acknowledge(&mut self.servers[primary].membership, at);
                if let Some(member) = link.member {
                    self.hold(primary, member, at);
                }
                self.work(primary)?;
            }
        }
        Ok(())
    }

    /// The replica gets the stream from now on. After a full copy the primary learns that by the first acknowledgement.
    fn arrive(&mut self, index: usize) {
        let link = &mut self.links[index];
        let member = match link.is_copied {
            true => link.hello.spare,
            false => link.hello.member,
        };
        link.member = Some(member);
        let primary = &mut self.servers[link.primary];
        primary.membership.arrive(
            member,
            link.number,
            link.hello.promised,
            &address(link.replica),
        );
    }

    /// Lets the loading of a full copy fail, after the old data was deleted.
    pub(super) fn fail_load(&mut self, replica: usize) {
        let server = &mut self.servers[replica];
        if server.loading.take().is_some() {
            server.log.clear();
            match self.fault {
                Fault::SameAfterCopy => server.membership = Membership::new(server.me()),
                _ => server.membership.lose_data(),
            }
            self.disconnect(replica, true);
            self.note(|| format!("{replica} can't load its copy"));
        }
    }

    /// Ends the loading of a full copy.
    pub(super) fn load(&mut self, replica: usize) {
        let server = &mut self.servers[replica];
        let Some((copy, welcome)) = server.loading.take() else {
            return;
        };
        server.log = copy;
        server.membership.go_on(welcome.as_ref());
        let at = server.log.len();
        if let Some(index) = self.link_of(replica) {
            self.send_to_primary(index, ToPrimary::Acknowledged(at));
        }
        self.dismiss(replica);
    }

    /// Delivers the next message to the replica.
    pub(super) fn reach_replica(&mut self, index: usize) -> Result<(), String> {
        let link = &mut self.links[index];
        let (replica, primary) = (link.replica, link.primary);
        let server = &mut self.servers[replica];
        if server.loading.is_some() {
            return Ok(());
        }
        let socket = link.conn.opener();
        if self.network.is_hung_up(socket) {
            self.close_at_replica(index);
            return Ok(());
        }
        let Some(Message::ToReplica(message)) = self.network.receive(socket, 1).pop() else {
            return Ok(());
        };
        match message {
            ToReplica::Welcome(welcome) => {
                let mut membership = server.membership.clone();
                let joined = membership.join(welcome.as_ref());
                if self.fault != Fault::NoPromises {
                    server.membership = membership;
                }
                if joined.is_err() {
                    self.close_at_replica(index);
                    return Ok(());
                }
                link.welcome = welcome;
                let last = server.log.last().map_or(0, |entry| entry.number);
                let sync = ToPrimary::Sync(server.log.len(), last);
                self.send_to_primary(index, sync);
            }
            ToReplica::Continue => {
                if server.membership.go_on(link.welcome.as_ref()) {
                    self.dismiss(replica);
                }
            }
            ToReplica::Copy(copy) => {
                let (own, end) = (offset(server.log.len()), offset(copy.len()));
                let (spare, from) = (link.hello.spare, server.me());
                let welcome = link.welcome.as_ref();
                let roster = server.membership.roster();
                let is_member = roster.is_some_and(|own| own.members.contains_key(&from));
                let exchanged = server.membership.exchange_data(own, welcome, end, spare);
                if exchanged.is_err() {
                    self.figures.refused_copies += 1;
                    if self.fault != Fault::AnyCopy {
                        self.close_at_replica(index);
                        return Ok(());
                    }
                    server.membership = Membership::new(spare);
                    let _ = server.membership.join(welcome);
                }
                self.figures.copies += 1;
                let (had, welcome) = (own.0, link.welcome);
                self.note(|| {
                    format!("{replica} gives up {had} entries for {end} of {primary} {welcome:?}, and is {spare}")
                });
                self.exchange(from, is_member, &copy)?;
                self.servers[replica].loading = Some((copy, welcome));
            }
            ToReplica::Entries(entries) => {
                for entry in entries {
                    if let Some(notice) = &entry.notice {
                        server.membership.learn(notice.clone());
                    }
                    server.log.push(entry);
                }
                let at = ToPrimary::Acknowledged(server.log.len());
                self.send_to_primary(index, at);
            }
        }
        Ok(())
    }

    /// Lets a primary do its work as a member: it sends notices, and answers clients.
    pub(super) fn work(&mut self, primary: usize) -> Result<(), String> {
        let server = &self.servers[primary];
        let before = server.term();
        if before.is_none() && !server.membership.awaits_election() {
            return Ok(());
        }
        let (now, copies) = (self.now, self.copies);
        loop {
            let server = &mut self.servers[primary];
            let (mut end, mut notices) = (server.log.len(), Vec::new());
            let calls = server.membership.step(copies, now, |notice| {
                notices.push(notice);
                end += 1;
                offset(end)
            });
            let is_done = notices.is_empty() || self.fault != Fault::ListsNotAwaited;
            for notice in notices {
                let number = self.next_number();
                self.note(|| format!("{primary} puts {notice}"));
                let notice = Some(notice);
                self.servers[primary].log.push(Entry { number, notice });
            }
            if calls {
                self.dismiss(primary);
            }
            if self.servers[primary].term() != before {
                self.figures.elected += 1;
                self.check_primary(primary)?;
            }
            if is_done {
                return self.answer(primary);
            }
            let (server, links) = (&mut self.servers[primary], &self.links);
            let links = links.iter().filter(|link| link.primary == primary);
            links.for_each(|link| link.acknowledge(&mut server.membership, end));
        }
    }

    /// Closes the connections of all replicas that follow a primary.
    fn dismiss(&mut self, primary: usize) {
        for index in 0..self.links.len() {
            let link = &self.links[index];
            if link.primary == primary && link.next.is_some() {
                self.close_at_primary(index);
            }
        }
    }

    /// Replicas whose acknowledgements count, and that have the stream of a primary up to `at`.
    pub(super) fn acknowledged_by(&self, primary: usize, at: usize) -> BTreeSet<MemberId> {
        let counts =
            |id: &MemberId| self.fault == Fault::UnlistedCounted || self.counts(primary, *id);
        let links = self.links.iter().filter(|link| link.primary == primary);
        let have = links.filter(|link| self.is_open_at_primary(link) && link.acknowledged >= at);
        have.filter_map(|link| link.member).filter(counts).collect()
    }

    /// Offset up to which a primary takes its stream for confirmed.
    pub(super) fn confirmed(&self, primary: usize) -> usize {
        if self.fault == Fault::UnlistedCounted {
            let links = self.links.iter();
            let links =
                links.filter(|link| link.primary == primary && self.is_open_at_primary(link));
            let mut offsets: Vec<usize> = links.map(|link| link.acknowledged).collect();
            offsets.sort_unstable_by(|one, other| other.cmp(one));
            return offsets.get(self.copies - 1).copied().unwrap_or_default();
        }
        let leading = self.servers[primary].membership.leading();
        leading.map_or(0, |leading| leading.confirmed().0 as usize)
    }
}

impl Link {
    fn acknowledge(&self, membership: &mut Membership, at: usize) {
        if let Some(member) = self.member {
            membership.acknowledge(member, offset(at));
        }
    }
}

pub(super) fn offset(at: usize) -> ReplicationOffset {
    ReplicationOffset(at as u64)
}

pub(super) fn address(server: usize) -> String {
    format!("server-{server}")
}
