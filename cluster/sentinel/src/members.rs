//! Choice of the next primary in a group with `replicas-before-reply`: a failover starts only if the members would elect the
//! promoted replica. Their election keeps the writes safe; this choice avoids promotions that would have to be repeated.

use replication::ReplicationOffset;
use replication::members::{MemberId, Report, Term, Unelectable, choose};

/// Age of a member's data: its group, the term of its list, and its offset.
type Age = (MemberId, Term, ReplicationOffset);

/// Replicas that may be promoted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Electable {
    /// All: the group has no members.
    Any,
    /// All members: the primary works, and waits until its successor has all data.
    Members,
    /// Members whose data has this age.
    Newest(Age),
    /// None.
    None(Unelectable),
}

fn age(report: &Report) -> Option<Age> {
    let roster = report.roster.as_ref()?;
    Some((roster.group, roster.term, report.offset))
}

impl Electable {
    /// Evaluates the reports of the reachable replicas of a primary that is down. That primary may still report: it then votes for a
    /// replica with newer data, as soon as it follows that one.
    pub(super) fn among(mut reports: Vec<Report>, primary: Option<Report>) -> Electable {
        let replicas = reports.len();
        let choice = choose(&reports).or_else(|why| {
            reports.extend(primary);
            let choice = choose(&reports).ok();
            choice.filter(|it| it.index < replicas).ok_or(why)
        });
        match choice.map(|choice| age(&reports[choice.index])) {
            Ok(Some(age)) => Electable::Newest(age),
            Ok(None) => Electable::None(Unelectable::NoMembers),
            Err(why) => Electable::None(why),
        }
    }

    /// True if a replica with this report may be promoted.
    pub(super) fn includes(self, report: Option<&Report>) -> bool {
        match self {
            Electable::Any => true,
            // Its report may be from before it got its list.
            Electable::Members => report.is_some(),
            Electable::Newest(newest) => report.and_then(age) == Some(newest),
            Electable::None(_) => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Member of a group of three, of which two elect a primary.
    fn report(member: u8, offset: u64) -> Report {
        let text = format!("{member} {offset} 1 4-1 7 1 1 +1@a:1 +2@b:1 +3@c:1");
        text.parse().unwrap()
    }

    #[test]
    fn only_replicas_with_the_most_data_may_be_promoted() {
        let electable = Electable::among(vec![report(2, 10), report(3, 12)], None);
        assert!(electable.includes(Some(&report(3, 12))));
        assert!(!electable.includes(Some(&report(2, 10))));
        assert!(!electable.includes(None));
    }

    #[test]
    fn one_of_two_replicas_needs_the_vote_of_a_primary_with_older_data() {
        let too_few = Electable::None(Unelectable::TooFew {
            votes: 1,
            needed: 2,
        });
        let with = |primary| Electable::among(vec![report(2, 10)], primary);
        assert_eq!(with(None), too_few);
        assert_eq!(with(Some(report(1, 11))), too_few);
        assert!(with(Some(report(1, 9))).includes(Some(&report(2, 10))));
    }
}
