//! Sentinels that replace the primary. Several may do so at the same time, with outdated reports, and each may give up at any
//! point.

use replication::ReplicationOffset;
use replication::members::{Hello, MemberId, Report, Welcome, choose};

use super::fault::Fault;
use super::links::{address, offset};
use super::world::World;

/// An attempt of a Sentinel to replace the primary.
#[derive(Debug, Default)]
pub(super) struct Attempt {
    reports: Vec<(usize, Report)>,
    /// The server that was ordered to be the primary. Others are ordered to follow it.
    primary: Option<usize>,
}

impl World {
    /// Takes the next step of an attempt. Returns false if it has ended.
    pub(super) fn go_on(&mut self, attempt: &mut Attempt) -> bool {
        let index = self.dice.below(self.servers.len() as u64) as usize;
        match attempt.primary {
            Some(primary) => {
                self.follow(index, primary);
                self.dice.below(100) < 80
            }
            None if self.dice.below(100) < 75 => {
                self.read(attempt, index);
                true
            }
            None => self.decide(attempt).is_some(),
        }
    }

    /// Reads the report of a server.
    pub(super) fn read(&mut self, attempt: &mut Attempt, index: usize) {
        if self.servers[index].is_up {
            attempt.reports.retain(|(known, _)| *known != index);
            attempt.reports.push((index, self.report(index)));
        }
    }

    fn report(&self, index: usize) -> Report {
        let server = &self.servers[index];
        let end = offset(server.log.len());
        server.membership.report(end, address(index))
    }

    /// Chooses the next primary, and promotes it. None if no server could be elected.
    pub(super) fn decide(&mut self, attempt: &mut Attempt) -> Option<usize> {
        let reports: Vec<Report> = attempt.reports.iter().map(|(_, it)| it.clone()).collect();
        let Ok(choice) = choose(&reports) else {
            self.figures.refused += 1;
            return None;
        };
        let primary = attempt.reports[choice.index].0;
        attempt.primary = Some(primary);
        self.lead(primary);
        Some(primary)
    }

    /// Orders a server to be a primary.
    pub(super) fn lead(&mut self, index: usize) {
        let (now, copies) = (self.now, self.copies);
        let server = &mut self.servers[index];
        if !server.is_up || server.follows.is_none() {
            return;
        }
        server.follows = None;
        server.loading = None;
        let end = offset(server.log.len());
        server.membership.lead(copies, end, now);
        server.may_found = false;
        self.disconnect(index, true);
        self.note(|| format!("{index} is to be a primary"));
        self.invent_votes(index);
    }

    /// Pretends that members have voted, for faults.
    fn invent_votes(&mut self, index: usize) {
        let membership = &mut self.servers[index].membership;
        let count = match self.fault {
            Fault::NoVotes => usize::MAX,
            Fault::VoteMissing => 1,
            _ => return,
        };
        let (Some(roster), me) = (membership.roster().cloned(), membership.me()) else {
            return;
        };
        let welcome = Welcome {
            group: roster.group,
            term: membership.promised(),
            data: roster.term,
            end: ReplicationOffset(u64::MAX),
        };
        let others = roster.members.keys().rev().filter(|id| **id != me);
        for member in others.take(count) {
            let hello = Hello {
                member: *member,
                spare: MemberId(0),
                promised: welcome.term,
                end: ReplicationOffset(0),
                primary: String::new(),
                roster: None,
            };
            membership.accepted(&hello, &welcome, true);
        }
    }

    /// Orders a server to follow another one.
    pub(super) fn follow(&mut self, index: usize, primary: usize) {
        let server = &mut self.servers[index];
        if index == primary || !server.is_up || server.follows == Some(primary) {
            return;
        }
        if server.follows.is_none() {
            server.membership.resign();
            server.unanswered.clear();
        }
        server.follows = Some(primary);
        self.disconnect(index, true);
        self.note(|| format!("{index} is to follow {primary}"));
    }
}
