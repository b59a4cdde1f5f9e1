//! Choice of the next primary, for a Sentinel: whether one of the reachable members could be elected, and which (rule 5).

use engine::ordered::OrderedSet;
use std::cmp::Reverse;
use std::fmt;

use super::{MemberId, Roster};
use crate::offset::ReplicationOffset;

/// What a member says about itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// Address at which it accepts connections, as members know it.
    pub address: String,
    /// Its number.
    pub member: MemberId,
    /// Newest list of members in its data, if that binds it to its group.
    pub roster: Option<Roster>,
    /// End of its data.
    pub offset: ReplicationOffset,
}

/// The member that should become the primary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Choice {
    /// Its position among the reports.
    pub index: usize,
    /// Newest list of members among the reports.
    pub roster: Roster,
}

/// Reason why none of the members could be elected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unelectable {
    /// None of the servers has a list of members.
    NoMembers,
    /// Too few members are reachable: another one may have an acknowledged write that these lack.
    TooFew {
        /// Number of reachable members.
        votes: usize,
        /// Number of votes that are needed.
        needed: usize,
    },
    /// The servers belong to two groups that could both elect a primary.
    Rivals,
}

impl fmt::Display for Unelectable {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Unelectable::NoMembers => write!(formatter, "no member of the group is reachable"),
            Unelectable::TooFew { votes, needed } => write!(
                formatter,
                "{votes} of {needed} needed members are reachable, so acknowledged writes could be lost. Members that were killed count only when all are back"
            ),
            Unelectable::Rivals => write!(formatter, "the replicas belong to different groups"),
        }
    }
}

/// Chooses the next primary among reachable servers. It still has to be elected: a report may be outdated.
///
/// # Errors
/// Reason why none of them could be elected.
pub fn choose(reports: &[Report]) -> Result<Choice, Unelectable> {
    choose_without(reports, &OrderedSet::new())
}

/// As [`choose`], if the members with the addresses `gone` have ended.
///
/// # Errors
/// As [`choose`].
pub fn choose_without(
    reports: &[Report],
    gone: &OrderedSet<String>,
) -> Result<Choice, Unelectable> {
    let mut newest: Vec<&Roster> = Vec::new();
    for roster in reports.iter().filter_map(|report| report.roster.as_ref()) {
        match newest.iter_mut().find(|known| known.group == roster.group) {
            Some(known) if known.age() < roster.age() => *known = roster,
            Some(_) => {}
            None => newest.push(roster),
        }
    }
    let votes = |roster: &Roster| {
        let is_member = |report: &&Report| roster.members.contains_key(&report.member);
        reports.iter().filter(is_member).count()
    };
    let exists = |roster: &Roster| {
        let is_lost = |id: &&MemberId| {
            let displaces = |it: &Report| roster.is_displaced(**id, it.member, &it.address);
            reports.iter().any(displaces) || gone.contains(&roster.members[*id].address)
        };
        roster.members.keys().filter(|id| !is_lost(id)).count()
    };
    let needed = |roster: &Roster| {
        let is_witness = |it: &Report| it.roster.is_some() && roster.has_witness(it.member);
        let witnesses = usize::from(!reports.iter().any(is_witness));
        roster.votes().min(exists(roster)).max(witnesses)
    };
    let has_reported = |id| reports.iter().any(|it| it.member == id);
    let mut able = newest.iter().filter(|roster| {
        votes(roster) >= needed(roster) || roster.completed_by(has_reported).is_some()
    });
    let roster = match (able.next(), able.next()) {
        (Some(_), Some(_)) => return Err(Unelectable::Rivals),
        (Some(roster), None) => *roster,
        (None, _) => {
            let closest = newest.iter().max_by_key(|roster| votes(roster));
            return Err(
                closest.map_or(Unelectable::NoMembers, |roster| Unelectable::TooFew {
                    votes: votes(roster),
                    needed: needed(roster),
                }),
            );
        }
    };
    // A server that is no member may have more than the members that still exist.
    let best = reports.iter().enumerate().max_by_key(|(index, report)| {
        let own = report
            .roster
            .as_ref()
            .filter(|own| own.group == roster.group);
        let is_member = roster.members.contains_key(&report.member);
        (
            own.map(|own| own.term),
            report.offset,
            is_member,
            Reverse(*index),
        )
    });
    let index = best.map(|(index, _)| index).ok_or(Unelectable::NoMembers)?;
    Ok(Choice {
        index,
        roster: roster.clone(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::{Listed, Term};

    const NAMES: [MemberId; 3] = [MemberId(1), MemberId(2), MemberId(3)];

    /// Report of the server at `address`, in a group of three servers that spares one.
    fn report(address: &str, member: u64, term: u64, end: u64) -> Report {
        let mut roster = Roster::founded(NAMES[0], Term::default(), 1);
        let listed = NAMES.iter().zip(["a", "b", "c"]).map(|(id, address)| {
            let address = address.to_owned();
            let is_active = true;
            (
                *id,
                Listed {
                    is_active,
                    address,
                    heir: None,
                },
            )
        });
        roster.members = listed.collect();
        (roster.spared, roster.term.number) = (1, term);
        Report {
            address: address.to_owned(),
            member: MemberId(member),
            roster: Some(roster),
            offset: ReplicationOffset(end),
        }
    }

    #[test]
    fn the_newest_data_among_enough_members_is_chosen() {
        let chosen = |reports: &[Report]| choose(reports).map(|choice| choice.index);
        let too_few = Unelectable::TooFew {
            votes: 1,
            needed: 2,
        };
        assert_eq!(chosen(&[report("b", 2, 1, 70)]), Err(too_few));
        let (older, newer) = (report("b", 2, 1, 70), report("c", 3, 1, 71));
        assert_eq!(chosen(&[older.clone(), newer]), Ok(1));
        let later = report("c", 3, 2, 60);
        assert_eq!(chosen(&[older, later]), Ok(1), "a higher term is newer");
        assert_eq!(chosen(&[]), Err(Unelectable::NoMembers));
    }

    /// Any of them may be the only one whose files have the last acknowledged write.
    #[test]
    fn members_that_were_all_killed_wait_for_each_other() {
        let ids = [1, 2, 3].map(|number| MemberId(number << 30));
        let reports = [0, 1, 2].map(|index| {
            let member = ids[index].after_restart(MemberId(0));
            let mut report = report("another address", member.0, 1, 70 + index as u64);
            let roster = report.roster.as_mut().unwrap();
            roster.members = ids
                .into_iter()
                .zip(roster.members.values().cloned())
                .collect();
            report
        });
        assert!(choose(&reports[..2]).is_err());
        assert_eq!(choose(&reports).map(|choice| choice.index), Ok(2));
    }

    /// Otherwise a group whose other servers have restarted would wait for them for ever.
    #[test]
    fn members_that_have_restarted_need_not_vote() {
        let restarted = |address: &str, member| Report {
            roster: None,
            ..report(address, member, 0, 99)
        };
        let left = report("b", 2, 1, 70);
        let reports = [restarted("a", 11), left.clone(), restarted("c", 13)];
        assert_eq!(choose(&reports).map(|choice| choice.index), Ok(1));
        let reports = [restarted("a", 11), restarted("elsewhere", 13)];
        assert_eq!(choose(&reports).err(), Some(Unelectable::NoMembers));
    }
}
