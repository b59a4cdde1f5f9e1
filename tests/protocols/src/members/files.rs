//! Files of the servers, and restarts from them.

use replication::members::{Membership, Origin, Term};

use super::fault::Fault;
use super::links::offset;
use super::server::{Entry, has, without_notices};
use super::world::World;

/// Persistence of all servers in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Storage {
    /// Files store no origin, and may be lost.
    Volatile,
    /// A power cut costs the last writes, but no list of members.
    Delayed,
    /// A primary syncs before it replies. Replicas may lose any number of writes and lists.
    Synced,
}

/// Content of a server's files.
#[derive(Clone, Debug, Default)]
pub(super) struct Files {
    log: Vec<Entry>,
    origin: Option<Origin>,
}

impl World {
    /// Brings the files of a server up to date.
    pub(super) fn sync(&mut self, index: usize) {
        let server = &mut self.servers[index];
        server.files = Files {
            log: without_notices(&server.log),
            origin: server.membership.origin(),
        };
    }

    /// Syncs the files of a primary that is about to reply, as far as the storage promises that.
    pub(super) fn sync_before_reply(&mut self, index: usize) {
        let server = &self.servers[index];
        let is_due = match self.storage {
            Storage::Volatile => false,
            Storage::Delayed => !server.membership.has_origin(server.files.origin.as_ref()),
            Storage::Synced => self.fault != Fault::ReplyBeforeFile,
        };
        if is_due {
            self.sync(index);
        }
    }

    /// Stops a server, cleanly or by a power cut. It has the state of its next start afterwards.
    pub(super) fn stop(&mut self, index: usize, is_clean: bool) {
        if is_clean {
            self.sync(index);
        }
        self.disconnect(index, true);
        let (random, fault) = (self.new_member(), self.fault);
        let server = &mut self.servers[index];
        let (former, Files { log, origin }) = (server.me(), server.files.clone());
        let is_same = is_clean || fault == Fault::SameAfterPowerCut;
        let promised = server.membership.promised();
        let origin =
            origin.filter(|it| it.roster.has_server_of(former) && fault != Fault::OriginForgotten);
        server.membership = match origin {
            Some(origin) if is_same => Membership::restored(former, promised, origin),
            Some(origin) => {
                Membership::restored(former.after_restart(random), Term::default(), origin)
            }
            None => Membership::new(random),
        };
        (server.log, server.loading) = (log, None);
        (server.is_up, server.may_found) = (false, false);
        server.unanswered.clear();
        let (me, end) = (server.me(), offset(server.log.len()));
        if server.follows.is_none() {
            server.membership.lead(self.copies, end, self.now);
        }
        let report = server.membership.report(end, String::new());
        let claimed = report.roster.as_ref().map(|it| (it.term, report.offset));
        for write in self
            .acknowledged
            .iter_mut()
            .filter(|it| it.holders.contains(&former))
        {
            if claimed >= Some((write.term, offset(write.at)))
                && has(&server.log, write.at, write.number)
            {
                write.holders.insert(me);
            }
        }
        if me != former {
            self.forget_member(former);
        }
        self.note(|| format!("{index} stops, and starts as {report}"));
    }
}
