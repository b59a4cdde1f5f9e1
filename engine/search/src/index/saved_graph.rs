//! The links of a graph as bytes, and their return into a new index. They are only a cache: a node counts
//! if its key still has the same vector, and all other vectors are linked as usual.
//!
//! ```text
//!   chunk   checksum u64 | label u64 | first id u32 | node ..            little-endian
//!   node    id u32 | fingerprint u64 | links in the lowest layer u16 | layers u8 | layer ..
//!   layer   count u16 | id u32 ..
//! ```
//!
//! Links are mutual, so a node lists only those to lower ids. That also lets the graph change between two chunks.

use std::collections::VecDeque;

use data::ids::Column;
use data::nearest::Space;
use data::table::hash::{HashSeed, hash};

use super::vectors::{MAX_EQUAL_RATIO, Vectors};
use crate::Budget;
use crate::schema::{Definition, Kind, Metric};

/// Has to change with the format, and with the fingerprints of vectors.
const REVISION: HashSeed = HashSeed(1);
const CHECKSUM_BYTES: usize = 8;
const HEADER_BYTES: usize = CHECKSUM_BYTES + 12;
/// A chunk ends once it has this many bytes.
const CHUNK_BYTES: usize = 16 << 10;
/// Higher ids are not restored, as the table of their new ids would be large however few they are.
const MAX_ID: u32 = 1 << 30;
/// Begins a graph whose links suit vectors of any length. It has the form of a node above [`MAX_ID`], which all releases skip.
/// Without it, a graph for IP is restored only for vectors of equal length.
const ANY_LENGTH_MARK: [u8; 17] = *b"\xff\xff\xff\xffanylngth\0\0\x01\0\0";

/// Equal for fields that can use each other's graphs. None for a field without vectors.
pub(crate) fn label(definition: &Definition, field: usize) -> Option<u64> {
    let Kind::Vector(shape) = definition.fields[field].kind else {
        return None;
    };
    let numbers = [
        shape.metric as usize,
        shape.scalar as usize,
        shape.degree,
        shape.ef_construction,
    ];
    let numbers = numbers.map(|number| (number as u64).to_le_bytes());
    let parts = [
        &definition.name,
        &definition.fields[field].name,
        numbers.as_flattened(),
    ];
    Some(parts.iter().fold(0, |sum, part| hash(part, HashSeed(sum))))
}

/// The nodes from the id `from` on, which moves behind them. None if there are none.
pub(crate) fn write_chunk(vectors: &Vectors, label: u64, from: &mut u32) -> Option<Vec<u8>> {
    let graph = vectors.graph.as_ref()?;
    graph.nodes().next(*from)?;
    let mut out = vec![0; CHECKSUM_BYTES];
    out.extend(label.to_le_bytes());
    out.extend(from.to_le_bytes());
    if *from == 0 {
        out.extend(ANY_LENGTH_MARK);
    }
    while out.len() < CHUNK_BYTES
        && let Some(id) = graph.nodes().next(*from)
    {
        *from = id + 1;
        let links = graph.links(id);
        // A node that waits for better links has to do so after the next load, too.
        let count = if vectors.waiting.contains(id) {
            u16::MAX
        } else {
            links.layer(0).len() as u16
        };
        out.extend(id.to_le_bytes());
        out.extend(vectors.points.point(id).fingerprint.to_le_bytes());
        out.extend(count.to_le_bytes());
        out.push(links.level() as u8 + 1);
        for layer in 0..=links.level() {
            let lower = links
                .layer(layer)
                .iter()
                .filter(|other| **other < id)
                .take(u16::MAX.into());
            out.extend((lower.clone().count() as u16).to_le_bytes());
            lower.for_each(|other| out.extend(other.to_le_bytes()));
        }
    }
    let checksum = hash(&out[CHECKSUM_BYTES..], REVISION);
    out[..CHECKSUM_BYTES].copy_from_slice(&checksum.to_le_bytes());
    Some(out)
}

fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    bytes.split_off(..N)?.try_into().ok()
}

/// A chunk with the right checksum.
pub(crate) struct Chunk {
    pub label: u64,
    /// True if it begins a graph.
    pub is_first: bool,
    bytes: Vec<u8>,
    /// Number of the bytes that were read.
    read: usize,
}

impl Chunk {
    pub(crate) fn check(bytes: Vec<u8>) -> Option<Chunk> {
        let rest = &mut &bytes[..];
        if u64::from_le_bytes(take(rest)?) != hash(rest, REVISION) {
            return None;
        }
        Some(Chunk {
            label: u64::from_le_bytes(take(rest)?),
            is_first: u32::from_le_bytes(take(rest)?) == 0,
            read: HEADER_BYTES,
            bytes,
        })
    }
}

/// A node that is in the graph again.
struct Restored {
    id: u32,
    /// Number of the links that it had in the lowest layer.
    former_links: u16,
}

/// The return of a saved graph, in steps. Until its end, queries compare the vectors exactly.
pub(crate) struct Restoration {
    /// The waiting vectors by their fingerprints.
    ids: foldhash::HashMap<u64, u32>,
    /// The id from which `ids` is incomplete.
    unlisted: Option<u32>,
    chunks: VecDeque<Chunk>,
    /// See [`ANY_LENGTH_MARK`].
    suits_any_length: bool,
    /// The extremes among the listed vectors, except those of zeros.
    min_square: f64,
    max_square: f64,
    /// For a saved id, the present one plus one.
    new_ids: Column<u32>,
    restored: Vec<Restored>,
    /// Number of the nodes that need no further links.
    pub accepted: usize,
}

impl Restoration {
    pub(crate) fn new(chunks: Vec<Chunk>) -> Restoration {
        Restoration {
            ids: Default::default(),
            unlisted: Some(0),
            suits_any_length: chunks
                .first()
                .is_some_and(|chunk| chunk.bytes[HEADER_BYTES..].starts_with(&ANY_LENGTH_MARK)),
            min_square: f64::INFINITY,
            max_square: 0.0,
            chunks: chunks.into(),
            new_ids: Column::default(),
            restored: Vec::new(),
            accepted: 0,
        }
    }

    /// Works until the budget is spent. Returns true at its end.
    pub(crate) fn step(&mut self, vectors: &mut Vectors, budget: &mut Budget) -> bool {
        if self.unlisted == Some(0) {
            // Saved nodes would have no link to those that exist already.
            if vectors
                .graph
                .as_ref()
                .is_none_or(|graph| !graph.nodes().is_empty())
            {
                return true;
            }
            self.ids.reserve(vectors.waiting.len());
        }
        while !budget.is_spent() {
            budget.spend(100);
            if let Some(from) = self.unlisted {
                self.unlisted = vectors.waiting.next(from).map(|id| {
                    let point = vectors.points.point(id);
                    self.ids.insert(point.fingerprint, id);
                    if point.square > 0.0 {
                        self.min_square = self.min_square.min(point.square);
                        self.max_square = self.max_square.max(point.square);
                    }
                    id + 1
                });
                if !self.suits_any_length
                    && vectors.points.shape.metric == Metric::InnerProduct
                    && self.max_square > self.min_square * MAX_EQUAL_RATIO
                {
                    return true;
                }
            } else if !self.chunks.is_empty() {
                if self.restore_node(vectors, budget).is_none() {
                    self.chunks.pop_front();
                }
            } else if let Some(Restored { id, former_links }) = self.restored.pop() {
                // A node that has lost a third of its neighbours goes on waiting, and so is linked again.
                let links = vectors.graph().links(id).layer(0).len();
                if links * 3 > usize::from(former_links) * 2 {
                    vectors.note_linked(id);
                    self.accepted += 1;
                }
            }
            if self.chunks.is_empty() && self.restored.is_empty() {
                return true;
            }
        }
        false
    }

    /// None at the end of the first chunk.
    fn restore_node(&mut self, vectors: &mut Vectors, budget: &mut Budget) -> Option<()> {
        let chunk = self.chunks.front_mut()?;
        let rest = &mut &chunk.bytes[chunk.read..];
        let saved_id = u32::from_le_bytes(take(rest)?);
        let fingerprint = u64::from_le_bytes(take(rest)?);
        let former_links = u16::from_le_bytes(take(rest)?);
        let level = usize::from(u8::from_le_bytes(take(rest)?).checked_sub(1)?);
        let id = self.ids.remove(&fingerprint).filter(|id| {
            saved_id < MAX_ID
                && vectors.has_fingerprint(*id, fingerprint)
                && !vectors.graph().nodes().contains(*id)
        });
        let graph = vectors.graph.as_mut()?;
        if let Some(id) = id {
            graph.add_unlinked(id, level, former_links.into());
            *self.new_ids.at(saved_id) = id + 1;
            self.restored.push(Restored { id, former_links });
        }
        for layer in 0..=level {
            for _ in 0..u16::from_le_bytes(take(rest)?) {
                let other = self.new_ids.get(u32::from_le_bytes(take(rest)?));
                if let (Some(id), Some(other @ 1..)) = (id, other) {
                    graph.try_link(id, other - 1, layer);
                    budget.spend(150);
                }
            }
        }
        chunk.read = chunk.bytes.len() - rest.len();
        Some(())
    }
}
