//! Keeps slots from a node that differs from their owner. Their clients would lose their logins or their settings there.

use super::plan::Move;
use crate::group::diff::{Described, differences};
use crate::reach::primaries::Primary;
use data::ordered::OrderedSet;

/// Fails if the target of a move differs from its source.
pub(super) fn check(primaries: &mut [Primary], moves: &[Move]) -> Result<(), String> {
    for (source, target) in OrderedSet::from_iter(moves.iter().map(|one| (one.source, one.target)))
    {
        let mut describe = |index: usize| {
            let Primary { client, id, .. } = &mut primaries[index];
            Described::read(client, Some(*id)).map_err(|why| {
                format!(
                    "can't compare the nodes' settings: {why}. --ignore-differences does without"
                )
            })
        };
        let found = differences(&[describe(source)?, describe(target)?], false);
        if !found.is_empty() {
            let subjects = Vec::from_iter(found.into_iter().map(|difference| difference.subject));
            return Err(format!(
                "{} gets no slots, as it differs from {} in {}. See darter group diff, or add --ignore-differences",
                primaries[target].address,
                primaries[source].address,
                subjects.join(", ")
            ));
        }
    }
    Ok(())
}
