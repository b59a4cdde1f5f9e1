//! Keeps a move from making its target evict keys. A node that evicts nothing needs no guard, as it refuses the move by itself.

use super::plan::Move;
use crate::reach::primaries::Primary;
use crate::reach::reply::{figure, integer};
use cluster::slots::SlotSet;
use data::ordered::OrderedMap;
use data::resp::info::field;

const REMEDY: &str = "Raise its maxmemory, or add --risk-evictions";

/// Fails if a target would evict keys to make room for all that `moves` bring.
pub(super) fn check(primaries: &mut [Primary], moves: &[Move]) -> Result<(), String> {
    let mut arriving = OrderedMap::<usize, u64>::new();
    for one in moves {
        let Some(free) = free_bytes(&mut primaries[one.target])? else {
            continue;
        };
        let bytes = arriving.entry(one.target).or_default();
        *bytes += estimated_bytes(&mut primaries[one.source], &one.slots)?;
        if *bytes > free {
            let (address, free) = (&primaries[one.target].address, free >> 20);
            return Err(format!(
                "{address} would evict keys, as the slots need more than its {free} MiB of free memory. {REMEDY}"
            ));
        }
    }
    Ok(())
}

/// The number of keys that a node has evicted so far.
pub(super) fn evictions(primary: &mut Primary) -> Result<Option<String>, String> {
    primary.client.info("stats", "evicted_keys")
}

/// The error for a target that has evicted keys in spite of the estimate, which takes all keys of a node for equally large.
pub(super) fn has_evicted(target: &Primary) -> String {
    let address = &target.address;
    format!("{address} has evicted keys during the last move, so no more slots are moved. {REMEDY}")
}

/// The bytes that a node can take before it evicts. None if it never does.
fn free_bytes(primary: &mut Primary) -> Result<Option<u64>, String> {
    let info = primary.client.info_section("everything")?.required()?;
    let bytes = |name| figure(&info, name).unwrap_or(0);
    let evicts = bytes("maxmemory") > 0
        && field(&info, "maxmemory_policy") != Some("noeviction")
        && field(&info, "tier_status") != Some("ok");
    let used = bytes("used_memory").saturating_sub(bytes("mem_not_counted_for_evict"));
    Ok(evicts.then(|| bytes("maxmemory").saturating_sub(used)))
}

/// The share of a node's data that belongs to `slots`, by their number of keys.
fn estimated_bytes(primary: &mut Primary, slots: &SlotSet) -> Result<u64, String> {
    let client = &mut primary.client;
    let info = client.info_section("memory")?.required()?;
    let all_bytes = figure(&info, "used_memory_data").or(figure(&info, "used_memory_dataset"));
    let all_keys = integer(client.ask(&["DBSIZE"])?)?;
    let numbers = Vec::from_iter(slots.iter().map(|slot| slot.index().to_string()));
    let questions = numbers
        .iter()
        .map(|slot| [b"CLUSTER", &b"COUNTKEYSINSLOT"[..], slot.as_bytes()]);
    let mut keys = 0;
    for reply in client.ask_all(&Vec::from_iter(questions))? {
        keys += integer(reply)?;
    }
    Ok((all_bytes.unwrap_or(0) as f64 * keys as f64 / all_keys.max(1) as f64) as u64)
}
