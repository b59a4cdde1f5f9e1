//! The primaries of a server or cluster, and their slots. CLUSTER SLOTS is the one description that all services give.

use super::reply::{elements, printable, unexpected};
use super::{Result, Trouble};
use crate::client::{Address, Client};
use cluster::slots::Slot;
use data::ordered::ColdSort;
use data::resp::value::Value;

const SLOTS: usize = Slot::COUNT as usize;

#[derive(PartialEq, Eq)]
pub(super) struct Layout {
    pub(super) primaries: Vec<Address>,
    /// The number of each slot's primary. Empty for a server that is no cluster.
    owners: Vec<usize>,
}

struct Range {
    first: usize,
    last: usize,
    primary: Address,
}

fn range(entry: &Value, named: &Address) -> Option<Range> {
    let Value::Array(parts) = entry else {
        return None;
    };
    let [
        Value::Integer(first),
        Value::Integer(last),
        Value::Array(primary),
        ..,
    ] = &parts[..]
    else {
        return None;
    };
    let [host, Value::Integer(port), ..] = &primary[..] else {
        return None;
    };
    let host = match (host.text(), named) {
        (None | Some(b"" | b"?"), Address::Tcp(host, _)) => host.clone(),
        (host, _) => printable(host?),
    };
    Some(Range {
        first: (*first).try_into().ok()?,
        last: usize::try_from(*last).ok().filter(|last| *last < SLOTS)?,
        primary: Address::Tcp(host, (*port).try_into().ok()?),
    })
}

impl Layout {
    /// Asks a server of the cluster that the user has `named`.
    pub(super) fn read(client: &mut Client, named: &Address) -> Result<Layout> {
        let reply = client.ask(&["CLUSTER", "SLOTS"])?;
        if matches!(reply, Value::Error(_))
            && !client
                .info("cluster", "cluster_enabled")
                .is_ok_and(|word| word.as_deref() == Some("1"))
        {
            return Ok(Layout {
                primaries: vec![named.clone()],
                owners: Vec::new(),
            });
        }
        let mut ranges = elements(reply)?
            .iter()
            .map(|entry| range(entry, named).ok_or_else(|| unexpected(entry)))
            .collect::<Result<Vec<_>>>()?;
        ranges.cold_sort_by_key(|range| range.first);
        let (mut primaries, mut owners) = (Vec::new(), Vec::new());
        for Range {
            first,
            last,
            primary,
        } in ranges
        {
            if first != owners.len() {
                break;
            }
            let owner = primaries
                .iter()
                .position(|known| *known == primary)
                .unwrap_or(primaries.len());
            if owner == primaries.len() {
                primaries.push(primary);
            }
            owners.resize(last + 1, owner);
        }
        match owners.len() {
            SLOTS => Ok(Layout { primaries, owners }),
            slot => Err(Trouble::Passing(format!(
                "{named} knows no owner of the slot {slot}"
            ))),
        }
    }

    pub(super) fn is_cluster(&self) -> bool {
        !self.owners.is_empty()
    }

    pub(super) fn owner(&self, key: &[u8]) -> usize {
        if self.is_cluster() {
            self.owners[Slot::of(key).index()]
        } else {
            0
        }
    }
}
