//! Clients: they write to any server that takes them for its clients, and record every acknowledged write.

use std::collections::BTreeSet;

use replication::members::{MemberId, Term};

use super::files::Storage;
use super::server::{Entry, Server, has};
use super::world::World;

/// An acknowledged write.
#[derive(Debug)]
pub(super) struct Acknowledged {
    /// Its end in the log.
    pub(super) at: usize,
    pub(super) number: u32,
    /// Term of the primary that acknowledged it.
    pub(super) term: Term,
    /// The primary and the members that have acknowledged it, as far as they still exist.
    pub(super) holders: BTreeSet<MemberId>,
}

impl World {
    pub(super) fn write(&mut self, primary: usize) {
        let number = self.next_number();
        let server = &mut self.servers[primary];
        server.log.push(Entry {
            number,
            notice: None,
        });
        server.unanswered.push_back((server.log.len(), number));
        self.note(|| format!("{primary} writes {number}"));
    }

    /// Answers the clients of a primary whose writes are confirmed.
    pub(super) fn answer(&mut self, primary: usize) -> Result<(), String> {
        let confirmed = self.confirmed(primary);
        let Some(term) = self.servers[primary].term() else {
            return Ok(());
        };
        while let Some((at, number)) = self.servers[primary].unanswered.front().copied()
            && at <= confirmed
        {
            self.servers[primary].unanswered.pop_front();
            self.sync_before_reply(primary);
            let mut holders = self.acknowledged_by(primary, at);
            holders.insert(self.servers[primary].me());
            holders.retain(|member| !self.forgotten.contains(member));
            self.note(|| format!("{primary} acknowledges {number} in {term}"));
            for (index, later) in self.servers.iter().enumerate() {
                if later.term() > Some(term) && !later.has(at, number) {
                    return Err(format!(
                        "{primary} acknowledged {number} in {term}, but {index} is the primary of a later term and lacks it"
                    ));
                }
            }
            self.figures.acknowledged += 1;
            self.acknowledged.push(Acknowledged {
                at,
                number,
                term,
                holders,
            });
        }
        Ok(())
    }

    /// Checks that an elected primary has all writes that were acknowledged in earlier terms.
    pub(super) fn check_primary(&mut self, index: usize) -> Result<(), String> {
        self.give_up_unlisted_holders(index);
        let server = &self.servers[index];
        let Some(term) = server.term() else {
            return Ok(());
        };
        let mut earlier = self.acknowledged.iter().filter(|write| write.term < term);
        match earlier.find(|write| !server.has(write.at, write.number)) {
            Some(Acknowledged { number, .. }) => Err(format!(
                "{index} is the primary in {term} and lacks the acknowledged write {number}"
            )),
            None => Ok(()),
        }
    }

    /// Gives up the writes that a primary lacks and that no member of its list has, if more members of
    /// that list have lost their memory than it can spare. No voter need know the newer members then.
    fn give_up_unlisted_holders(&mut self, index: usize) {
        let server = &self.servers[index];
        let Some(roster) = server.membership.roster() else {
            return;
        };
        let forgotten = roster
            .members
            .keys()
            .filter(|id| self.forgotten.contains(id));
        if self.storage == Storage::Synced || forgotten.count() <= roster.spared {
            return;
        }
        let is_unreachable = |write: &mut Acknowledged| {
            !server.has(write.at, write.number)
                && !write.holders.iter().any(|id| roster.has_server_of(*id))
        };
        self.figures.lost_with_unlisted += self.acknowledged.extract_if(.., is_unreachable).count();
    }

    /// Handles the loss of a member's memory. Writes that no other member had are lost for good.
    pub(super) fn forget_member(&mut self, id: MemberId) {
        self.forgotten.insert(id);
        let before = self.acknowledged.len();
        self.acknowledged.retain_mut(|write| {
            write.holders.remove(&id);
            !write.holders.is_empty() || self.storage == Storage::Synced
        });
        self.figures.lost_with_memory += before - self.acknowledged.len();
    }

    /// True if the copies of a member count for an elected primary: it is active, and knows the term of that primary. Before, it
    /// can't tell the data of this term from older data.
    pub(super) fn counts(&self, primary: usize, member: MemberId) -> bool {
        let server = &self.servers[primary];
        let knows_term = |other: &Server| {
            let term = other.membership.roster().map(|roster| roster.term);
            other.me() == member && term >= server.term()
        };
        let roster = server.membership.roster();
        let is_active = roster.is_some_and(|it| it.has_active(member));
        server.term().is_some() && is_active && self.servers.iter().any(knows_term)
    }

    /// Records that an active member has acknowledged the stream of a primary up to `at`.
    pub(super) fn hold(&mut self, primary: usize, member: MemberId, at: usize) {
        let server = &self.servers[primary];
        if self.counts(primary, member) {
            for write in self.acknowledged.iter_mut().filter(|write| write.at <= at) {
                if server.has(write.at, write.number) {
                    write.holders.insert(member);
                }
            }
        }
    }

    /// Handles the exchange of a server's data for a full copy. Only members must not give up acknowledged writes: what others
    /// had, members have acknowledged.
    pub(super) fn exchange(
        &mut self,
        member: MemberId,
        is_member: bool,
        copy: &[Entry],
    ) -> Result<(), String> {
        let mut held = self.acknowledged.iter().filter(|_| is_member);
        let lacks = |write: &&Acknowledged| !has(copy, write.at, write.number);
        match held.find(|write| write.holders.contains(&member) && lacks(write)) {
            Some(Acknowledged { number, .. }) => Err(format!(
                "{member} gives up the acknowledged write {number} for a copy without it"
            )),
            None => {
                self.forget_member(member);
                Ok(())
            }
        }
    }
}
