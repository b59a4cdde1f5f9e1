//! The vectors of a field, and their graph.
//!
//! A write only copies its vector. Until a later step has linked it, each query compares it exactly.
//! So a vector is found at once, and after a restart the answers are right, only slower.
//!
//! With a graph, each vector is a [node of its own](super::owners). Without one, a document has one node with all its vectors.
//!
//! Invariant: with a graph, each node is in the graph or `waiting`, and a document with a waiting node counts as `outside`.

use std::collections::BTreeMap;

use data::defrag::Mover;
use data::ids::{Column, IdSet};
use data::nearest::{Graph, Insertion, SIDE_BY_SIDE, Scalar, Space, fetch_vectors};
use data::table::hash::{HashSeed, hash};
use data::table::size_class::size_class;

use super::extract::{Encoding, Extract, Piece, wrong_type};
use super::halves::{self, Uppers};
use super::lengths::Lengths;
use super::owners::Owners;
use super::sketch::Sketch;
use crate::Budget;
use crate::arguments::parsed;
use crate::error::{Result, error};
use crate::schema::{Algorithm, Field, Metric, Shape};

/// A write takes at most this many nodes of a document out of the graph. Later steps remove the others.
const MAX_UNLINKED_AT_ONCE: usize = 4;
/// The work of finding or adding the node for one of several vectors.
const NODE_WORK: usize = 300;
/// Most nodes in [`Points::landmarks`].
const MAX_LANDMARKS: usize = 8;
/// For [`Points::link_space`], no vector has a smaller square, so that a vector of zeros has finite distances.
const MIN_SQUARE: f64 = 1e-30;
/// Vectors count as equally long while their squares differ by at most this factor.
pub(super) const MAX_EQUAL_RATIO: f64 = 1.05;

/// The vector of a query.
pub(crate) struct Probe {
    pub point: Point,
    /// Its upper halves, if the index keeps those apart.
    upper: Box<[u8]>,
}

impl Probe {
    /// Invariant: `bytes` is one whole vector.
    pub(crate) fn new(shape: &Shape, bytes: &[u8]) -> Probe {
        Probe {
            upper: if is_split(shape, bytes) {
                halves::upper(bytes)
            } else {
                Box::default()
            },
            point: Point::new(shape, bytes.into(), 0),
        }
    }
}

/// True if a document's vectors are stored as [`halves`]. Short ones would gain nothing.
#[inline]
fn is_split(shape: &Shape, bytes: &[u8]) -> bool {
    shape.algorithm == Algorithm::Flat
        && shape.scalar == Scalar::Float32
        && bytes.len() == shape.size()
        && bytes.len() >= 256
}

/// The vector of a query, or all vectors of a node one after the other.
#[derive(Clone, Debug, Default, PartialEq)]
#[repr(C)]
pub(crate) struct Point {
    /// It comes first, as that is what a walk prefetches.
    sketch: Sketch,
    bytes: Box<[u8]>,
    /// The product of the first vector with itself.
    pub(super) square: f64,
    /// A hash of the key and of the vector's source that is the same on all servers. An unchanged vector keeps its
    /// links, and a saved graph names its nodes by it.
    pub(super) fingerprint: u64,
}

impl Point {
    fn allocated(&self) -> usize {
        size_class(self.bytes.len()) + size_class(self.sketch.bytes.len())
    }

    /// Invariant: `bytes` has one or more whole vectors.
    pub(crate) fn new(shape: &Shape, bytes: Box<[u8]>, fingerprint: u64) -> Point {
        let first = &bytes[..shape.size()];
        let square = shape.scalar.product(first, first);
        Point {
            sketch: Sketch::new(shape, first, square),
            square,
            bytes,
            fingerprint,
        }
    }
}

pub(crate) struct Points {
    pub shape: Shape,
    pub owners: Owners,
    /// By node.
    column: Column<Point>,
    uppers: Uppers,
    /// For IP: the linked nodes with the longest vectors, the longest first. Such a vector
    /// answers many queries, but has no more links than any other.
    landmarks: Vec<u32>,
    lengths: Lengths,
}

impl Points {
    /// The distances by which nodes choose their links: for IP, the squared Euclidean distance divided by both lengths.
    ///
    /// By the inner product, all nodes would want the same few neighbours: the longest vectors.
    /// Links are mutual, so those nodes would be full, and have no links among each other. This distance grows only with the angle and
    /// with the ratio of the lengths, so it favours no length. For vectors of one length it has the order of the field's metric.
    fn link_space(&self) -> Sketches<'_> {
        Sketches {
            points: self,
            is_relative: self.shape.metric == Metric::InnerProduct,
        }
    }

    #[inline]
    fn relative_distance(&self, one: &Point, other: &Point) -> f32 {
        let squared = match one.sketch.squared_distance(&other.sketch) {
            Some(squared) => squared.into(),
            None => self.shape.scalar.squared_distance(&one.bytes, &other.bytes),
        };
        (squared / (one.square.max(MIN_SQUARE) * other.square.max(MIN_SQUARE)).sqrt()) as f32
    }

    /// One node for each length is enough, as the insertions of the others have begun there.
    fn offer_landmark(&mut self, node: u32) {
        if self.shape.metric != Metric::InnerProduct {
            return;
        }
        let rank = |node: u32| -self.column[node].square;
        let order = |other: &u32| rank(*other).total_cmp(&rank(node));
        if rank(node).is_finite()
            && let Err(place) = self.landmarks.binary_search_by(order)
        {
            self.landmarks.insert(place, node);
            self.landmarks.truncate(MAX_LANDMARKS);
        }
    }

    pub(crate) fn sketches(&self) -> Sketches<'_> {
        Sketches {
            points: self,
            is_relative: false,
        }
    }

    #[inline]
    pub(crate) fn get(&self, id: u32) -> Option<&Point> {
        self.column.get(id).filter(|it| !it.bytes.is_empty())
    }

    /// The work of a distance whose vector is not in the cache.
    pub(crate) fn cost(&self) -> usize {
        40 + self.shape.size() / 10
    }

    #[inline]
    fn between(&self, target: &Point, vector: &[u8], square: f64) -> f64 {
        let scalar = self.shape.scalar;
        let distance = match self.shape.metric {
            Metric::Euclidean => scalar.squared_distance(&target.bytes, vector),
            Metric::InnerProduct => 1.0 - scalar.product(&target.bytes, vector),
            Metric::Cosine if square * target.square == 0.0 => 1.0,
            Metric::Cosine => (1.0
                - scalar.product(&target.bytes, vector) / (square * target.square).sqrt())
            .clamp(0.0, 2.0),
        };
        if scalar == Scalar::Float64 {
            distance
        } else {
            f64::from(distance as f32)
        }
    }

    /// The upper halves of a document's vector, if `point` has only the lower ones.
    #[inline]
    fn upper(&self, id: u32, point: &Point) -> Option<&[u8]> {
        (point.bytes.len() < self.shape.size()).then(|| self.uppers.get(id, point.bytes.len()))
    }

    /// Fetches what [`Points::distance_to`] is going to read. The processor needs no help with halves that follow each other.
    #[inline]
    pub(crate) fn fetch(&self, ids: [u32; SIDE_BY_SIDE]) {
        let bytes = |id| {
            let node = *self.owners.nodes_of(&id).first()?;
            self.get(node)
                .map(|point| self.upper(node, point).unwrap_or(&point.bytes))
        };
        let is_run = ids[SIDE_BY_SIDE - 1] - ids[0] < SIDE_BY_SIDE as u32;
        if let Some(first) = bytes(ids[0]).filter(|it| !is_run || it.len() >= self.shape.size()) {
            fetch_vectors(ids.map(|id| bytes(id).unwrap_or(first)));
        }
    }

    /// The distance to the nearest vector of a document. If that is above `limit`, the result may be any number
    /// between the two. Adds its cost to `work`.
    #[inline]
    pub(crate) fn distance_to(
        &self,
        probe: &Probe,
        id: u32,
        limit: f64,
        work: &mut usize,
    ) -> Option<f64> {
        let mut nearest = None;
        for node in self.owners.nodes_of(&id) {
            let distance = self.distance_to_node(probe, *node, limit, work)?;
            nearest = Some(nearest.map_or(distance, |nearest| distance.min(nearest)));
        }
        nearest
    }

    #[inline]
    fn distance_to_node(
        &self,
        probe: &Probe,
        id: u32,
        limit: f64,
        work: &mut usize,
    ) -> Option<f64> {
        let (point, target) = (self.get(id)?, &probe.point);
        if let Some(upper) = self.upper(id, point) {
            *work += 20 + upper.len() / 10;
            let least = halves::least_distance(
                self.shape.metric,
                &probe.upper,
                target.square,
                upper,
                point.square,
            );
            if f64::from(least) > limit {
                return Some(least.into());
            }
            *work += self.cost();
            return Some(self.between(target, &halves::join(upper, &point.bytes), point.square));
        }
        let (first, others) = point.bytes.split_at(target.bytes.len());
        let mut nearest = self.between(target, first, point.square);
        *work += 40 + point.bytes.len() / 10;
        for other in others.chunks(first.len()) {
            nearest =
                nearest.min(self.between(target, other, self.shape.scalar.product(other, other)));
        }
        Some(nearest)
    }
}

impl Space for Points {
    type Point = Point;

    #[inline]
    fn point(&self, id: u32) -> &Point {
        &self.column[id]
    }

    #[inline]
    fn distance(&self, one: &Point, other: &Point) -> f32 {
        self.between(one, &other.bytes, other.square) as f32
    }

    fn landmarks(&self) -> &[u32] {
        &self.landmarks
    }

    #[inline]
    fn bytes(point: &Point) -> &[u8] {
        &point.bytes
    }
}

/// The same vectors, with nearly the same distances.
pub(crate) struct Sketches<'a> {
    points: &'a Points,
    /// True if distances are relative to the lengths, see [`Points::link_space`].
    is_relative: bool,
}

impl Space for Sketches<'_> {
    type Point = Point;

    #[inline(always)]
    fn point(&self, id: u32) -> &Point {
        &self.points.column[id]
    }

    #[inline]
    fn distance(&self, one: &Point, other: &Point) -> f32 {
        if self.is_relative {
            return self.points.relative_distance(one, other);
        }
        match (
            one.sketch.squared_distance(&other.sketch),
            self.points.shape.metric,
        ) {
            (None, _) => self.points.distance(one, other),
            (Some(squared), Metric::Euclidean) => squared,
            (Some(squared), Metric::Cosine) => squared / 2.0,
            (Some(squared), Metric::InnerProduct) => {
                1.0 - ((one.square + other.square) as f32 - squared) / 2.0
            }
        }
    }

    fn landmarks(&self) -> &[u32] {
        &self.points.landmarks
    }

    #[inline]
    fn bytes(point: &Point) -> &[u8] {
        if point.sketch.bytes.is_empty() {
            &point.bytes
        } else {
            &point.sketch.bytes
        }
    }

    fn are_equal(one: &Point, other: &Point) -> bool {
        one.bytes == other.bytes
    }
}

pub(crate) struct Vectors {
    pub points: Points,
    /// None for FLAT.
    pub graph: Option<Graph>,
    /// Documents with a node that is `waiting`.
    pub outside: IdSet,
    /// Nodes that will be linked, and orphans that will be removed.
    pub waiting: IdSet,
    /// Number of documents.
    pub len: usize,
    point_bytes: usize,
}

/// The search for the neighbours of a waiting vector.
pub(crate) struct Linking {
    insertion: Insertion,
    /// That of the vector when the search began.
    fingerprint: u64,
}

/// Appends the numbers of a JSON array. None if the text is something else.
fn push_json_array(text: &[u8], scalar: Scalar, vector: &mut Vec<u8>) -> Option<()> {
    let elements = text.strip_prefix(b"[")?.strip_suffix(b"]")?;
    for element in elements
        .split(|byte| *byte == b',')
        .filter(|_| !elements.is_empty())
    {
        scalar.push(parsed(element)?, vector);
    }
    Some(())
}

/// The vectors in these `pieces` of an extract, one after the other.
fn decode(
    shape: &Shape,
    field: &Field,
    extract: &Extract,
    pieces: &[Piece],
    work: &mut usize,
) -> Result<Box<[u8]>> {
    let mut bytes = Vec::with_capacity(shape.size());
    for piece in pieces {
        let source = extract.bytes_of(piece);
        let start = bytes.len();
        match piece.encoding {
            Encoding::JsonArray => push_json_array(source, shape.scalar, &mut bytes)
                .ok_or_else(|| wrong_type(field))?,
            _ => bytes.extend_from_slice(source),
        }
        let size = bytes.len() - start;
        if size != shape.size() {
            return Err(error!(
                "Could not add vector with blob size {size} (expected size {})",
                shape.size()
            ));
        }
        *work += 2 * source.len();
    }
    Ok(bytes.into())
}

impl Vectors {
    pub(super) fn new(shape: Shape) -> Vectors {
        let graph = (shape.algorithm != Algorithm::Flat).then(|| Graph::new(shape.degree));
        Vectors {
            points: Points {
                shape,
                owners: Owners::default(),
                column: Column::default(),
                uppers: Uppers::default(),
                landmarks: Vec::new(),
                lengths: Lengths::default(),
            },
            graph,
            outside: IdSet::default(),
            waiting: IdSet::default(),
            len: 0,
            point_bytes: 0,
        }
    }

    pub(super) fn has_fingerprint(&self, id: u32, fingerprint: u64) -> bool {
        self.points
            .get(id)
            .is_some_and(|point| point.fingerprint == fingerprint)
    }

    /// Gives a document the vectors in these `pieces` of its extract. Returns the work.
    pub(super) fn put(
        &mut self,
        id: u32,
        key: &[u8],
        field: &Field,
        extract: &Extract,
        pieces: &[Piece],
    ) -> Result<usize> {
        let key_hash = hash(key, HashSeed(0));
        let fingerprint_of = |pieces: &[Piece]| {
            let sources = pieces.iter().map(|piece| extract.bytes_of(piece));
            sources.fold(key_hash, |sum, source| hash(source, HashSeed(sum)))
        };
        let shape = self.points.shape;
        let mut work = 0;
        if pieces.is_empty() {
            return Ok(self.set(id, None));
        }
        if pieces.len() == 1 || self.graph.is_none() {
            let fingerprint = fingerprint_of(pieces);
            if matches!(self.points.owners.nodes_of(&id), [node] if self.has_fingerprint(*node, fingerprint))
            {
                return Ok(0);
            }
            let bytes = decode(&shape, field, extract, pieces, &mut work)?;
            return Ok(work + self.set(id, Some(Point::new(&shape, bytes, fingerprint))));
        }
        // A vector that the document has twice gets one node, and a vector that it had before keeps its links.
        let mut wanted =
            BTreeMap::from_iter(pieces.chunks(1).map(|piece| (fingerprint_of(piece), piece)));
        let (kept, gone): (Vec<u32>, Vec<u32>) = self.nodes_of(&id).partition(|node| {
            wanted
                .remove(&self.points.point(*node).fingerprint)
                .is_some()
        });
        let mut added = Vec::with_capacity(wanted.len());
        for (fingerprint, piece) in wanted {
            let bytes = decode(&shape, field, extract, piece, &mut work)?;
            added.push(Point::new(&shape, bytes, fingerprint));
        }
        Ok(work + pieces.len() * NODE_WORK + self.replace(id, kept, &gone, added))
    }

    fn nodes_of<'a>(&'a self, id: &'a u32) -> impl Iterator<Item = u32> {
        let nodes = self.points.owners.nodes_of(id).iter().copied();
        nodes.filter(|node| self.points.get(*node).is_some())
    }

    /// Gives a document one node, or none. Returns the work.
    pub(super) fn set(&mut self, id: u32, point: Option<Point>) -> usize {
        let gone = Vec::from_iter(self.nodes_of(&id));
        self.replace(id, Vec::new(), &gone, point)
    }

    /// Changes a document whose nodes are those `kept` and those `gone`. Returns the work.
    fn replace(
        &mut self,
        id: u32,
        kept: Vec<u32>,
        gone: &[u32],
        added: impl IntoIterator<Item = Point>,
    ) -> usize {
        let mut nodes = kept;
        let mut work = 0;
        if nodes.len() + gone.len() > 0 {
            self.len -= 1;
        }
        for (number, &node) in gone.iter().enumerate() {
            if number >= MAX_UNLINKED_AT_ONCE && self.graph().nodes().contains(node) {
                self.points.owners.make_orphan(node);
                self.waiting.insert(node);
            } else {
                work += self.removal_work(node);
                self.remove_node(node);
            }
        }
        // With the very next ids, one such document would displace the nodes of all later documents.
        let mut spare = 2 * id;
        for point in added {
            let mut node = id;
            if self.points.get(id).is_some() {
                node = self.unused_node(spare);
                work += (node - spare) as usize / 64;
                spare = node;
            }
            self.add_node(node, point);
            nodes.push(node);
        }
        if !nodes.is_empty() {
            self.len += 1;
        }
        self.points.owners.assign(id, &nodes);
        self.update_outside(id);
        work
    }

    /// The lowest unused id that is not below `from`.
    fn unused_node(&self, from: u32) -> u32 {
        let word = |ids: &IdSet, at: u32| ids.words().get(at as usize).copied().unwrap_or(0);
        let unused_in = |at| !(word(self.graph().nodes(), at) | word(&self.waiting, at));
        let mut at = from / 64;
        let mut unused = unused_in(at) & u64::MAX << (from % 64);
        while unused == 0 {
            at += 1;
            unused = unused_in(at);
        }
        at * 64 + unused.trailing_zeros()
    }

    fn add_node(&mut self, node: u32, mut point: Point) {
        debug_assert!(self.points.get(node).is_none());
        if is_split(&self.points.shape, &point.bytes) {
            let upper = halves::upper(&point.bytes);
            self.points.uppers.set(node, upper.len(), &upper);
            point.bytes = halves::lower(&point.bytes);
        }
        if self.graph.is_some() {
            self.waiting.insert(node);
        }
        self.point_bytes += point.allocated();
        self.points.lengths.add(point.square);
        *self.points.column.at(node) = point;
    }

    /// The work of linking the neighbours of a node with each other.
    fn removal_work(&self, node: u32) -> usize {
        let neighbours = self
            .graph
            .as_ref()
            .map_or(0, |graph| graph.links(node).layer(0).len());
        neighbours * (neighbours + 8) * self.points.cost() / 4
    }

    fn remove_node(&mut self, node: u32) {
        let old = self.points.column.remove(node);
        if old.bytes.len() < self.points.shape.size() {
            self.points.uppers.set(node, old.bytes.len(), &[]);
        }
        self.point_bytes -= old.allocated();
        self.points.lengths.remove(old.square);
        self.points.owners.release(node);
        self.waiting.remove(node);
        if let Some(graph) = &mut self.graph {
            if self.points.landmarks.contains(&node) {
                self.points.landmarks.retain(|other| *other != node);
                // Its neighbours have similar lengths.
                for &neighbour in graph.links(node).layer(0) {
                    self.points.offer_landmark(neighbour);
                }
            }
            graph.remove(node, &self.points.link_space());
        }
    }

    /// All vectors of a document, one after the other.
    pub(super) fn copy_bytes(&self, id: u32) -> Option<Box<[u8]>> {
        let mut bytes = Vec::new();
        for node in self.nodes_of(&id) {
            let point = self.points.point(node);
            match self.points.upper(node, point) {
                Some(upper) => bytes.extend_from_slice(&halves::join(upper, &point.bytes)),
                None => bytes.extend_from_slice(&point.bytes),
            }
        }
        (!bytes.is_empty()).then(|| bytes.into())
    }

    /// Gives a document the result of [`Vectors::copy_bytes`]. A copy is never linked, so one node holds all its vectors.
    pub(super) fn enter_copy(&mut self, id: u32, bytes: &[u8]) {
        self.set(id, Some(Point::new(&self.points.shape, bytes.into(), 0)));
    }

    /// Once all its nodes are linked, queries compare a document only if the graph leads them there.
    pub(super) fn note_linked(&mut self, node: u32) {
        if let Some(id) = self.points.owners.document_of(node) {
            self.waiting.remove(node);
            self.points.offer_landmark(node);
            self.update_outside(id);
        }
    }

    fn update_outside(&mut self, id: u32) {
        let nodes = self.points.owners.nodes_of(&id);
        if nodes.iter().any(|node| self.waiting.contains(*node)) {
            self.outside.insert(id);
        } else {
            self.outside.remove(id);
        }
    }

    /// Invariant: the field has a graph.
    pub(crate) fn graph(&self) -> &Graph {
        self.graph.as_ref().expect("the field has a graph")
    }

    /// True if [`Points::link_space`] has another order than the field's metric.
    pub(crate) fn has_unequal_lengths(&self) -> bool {
        let typical = self.points.lengths.typical_square();
        self.points.landmarks.first().is_some_and(|longest| {
            typical * MAX_EQUAL_RATIO.sqrt() < self.points.point(*longest).square
        })
    }

    /// True if a few short vectors are likely the nearest neighbours of most others. That happens with L2 in many
    /// dimensions. Such hubs are full of links from afar, and have few among each other.
    pub(crate) fn has_hubs(&self) -> bool {
        const MIN_DIMENSIONS: usize = 32;
        /// Least [`Lengths::spread`]. Random vectors of that many dimensions and one scale have about 1.3.
        const MIN_SPREAD: f64 = 1.45;
        let shape = &self.points.shape;
        shape.metric == Metric::Euclidean
            && shape.dimensions >= MIN_DIMENSIONS
            && self.points.lengths.spread() > MIN_SPREAD
    }

    /// Begins to link a waiting vector.
    pub(crate) fn begin_linking(&self, id: u32) -> Linking {
        debug_assert!(self.waiting.contains(id));
        let fingerprint = self.points.point(id).fingerprint;
        Linking {
            insertion: self.graph().begin_insertion(
                id,
                fingerprint,
                self.points.shape.ef_construction,
            ),
            fingerprint,
        }
    }

    /// False if the vector has changed since its linking began.
    fn awaits(&self, linking: &Linking) -> bool {
        let id = linking.insertion.id();
        self.waiting.contains(id) && self.has_fingerprint(id, linking.fingerprint)
    }

    /// Searches until the budget is spent. Returns true if [`Vectors::finish_linking`] is next.
    pub(crate) fn continue_linking(&self, linking: &mut Linking, budget: &mut Budget) -> bool {
        /// Distances between two looks at the budget.
        const BATCH: usize = 128;
        let node = linking.insertion.id();
        if self.points.owners.is_orphan(node) {
            budget.spend(self.removal_work(node));
            return true;
        }
        while self.awaits(linking) {
            budget.spend(BATCH * self.points.cost());
            if self.graph().choose_neighbours(
                &mut linking.insertion,
                &self.points.link_space(),
                BATCH,
            ) {
                budget.spend(2 * BATCH * self.points.cost());
                break;
            }
            if budget.is_spent() {
                return false;
            }
        }
        true
    }

    /// Removes an orphan, or adds the links that were found. If they no longer fit, the vector goes on waiting.
    pub(crate) fn finish_linking(&mut self, mut linking: Linking) {
        let id = linking.insertion.id();
        if self.points.owners.is_orphan(id) {
            self.remove_node(id);
        } else if self.awaits(&linking)
            && linking.insertion.has_neighbours()
            && let Some(graph) = &mut self.graph
        {
            // A saved graph may have left the node with too few links.
            graph.remove(id, &self.points.link_space());
            if graph.finish_insertion(&mut linking.insertion) {
                self.note_linked(id);
            }
        }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.point_bytes
            + self.points.column.bytes()
            + self.points.uppers.bytes()
            + self.points.owners.bytes()
            + self.outside.bytes()
            + self.waiting.bytes()
            + self.graph.as_ref().map_or(0, Graph::allocated)
    }

    /// See [`Column::defrag`].
    pub(super) fn defrag(&mut self, step: u32, mover: &mut Mover<'_>) -> bool {
        self.points.column.defrag(step, mover, |point, mover| {
            mover.slice(&mut point.bytes);
            mover.slice(&mut point.sketch.bytes);
        }) | self.points.uppers.defrag(step, mover)
            | self.points.owners.defrag(step, mover)
            | self
                .graph
                .as_mut()
                .is_some_and(|graph| graph.defrag(step, mover))
    }

    pub(super) fn release_some(&mut self, count: usize) -> bool {
        self.points.column.release_some(count)
            && self.points.uppers.release_some(count)
            && self.points.owners.release_some(count)
            && self.graph.as_mut().is_none_or(|it| it.release_some(count))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::shape;
    use data::random::Random;

    /// Numbers just above a power of two lose the most with their lower halves.
    fn vector(random: &mut Random, scale: f32) -> Vec<u8> {
        let kind = random.below(4);
        let number = |_| match kind {
            0 => f32::from_bits(0x3f80_ffff),
            1 => f32::from_bits(0x3f81_0000),
            2 => f32::from_bits(0xbf80_ffff),
            _ => random.below(2001) as f32 / 1000.0 - 1.0,
        };
        (0..100)
            .map(number)
            .flat_map(|it| (it * scale).to_le_bytes())
            .collect()
    }

    #[test]
    fn sketches_keep_distances_also_far_from_the_origin() {
        let mut random = Random::new(1);
        for metric in ["L2", "IP", "COSINE"] {
            let shape = shape(&format!(
                "HNSW 6 TYPE FLOAT32 DIM 100 DISTANCE_METRIC {metric}"
            ));
            let points = Vectors::new(shape).points;
            for offset in [0.0, 1.0, 10.0, 1000.0].repeat(100) {
                let [one, other] = [(); 2].map(|()| {
                    let bytes =
                        (0..100).flat_map(|_| (offset + random.unit() as f32 - 0.5).to_le_bytes());
                    Point::new(&shape, bytes.collect(), 0)
                });
                let exact = points.distance(&one, &other);
                let scale = if metric == "IP" { 8.0 } else { exact };
                assert!(
                    (points.sketches().distance(&one, &other) - exact).abs() <= scale / 10.0,
                    "{metric} {offset}"
                );
                assert_eq!(
                    one.sketch.squared_distance(&other.sketch).is_some(),
                    offset < 100.0
                );
            }
        }
    }

    #[test]
    fn upper_halves_exclude_far_vectors_and_never_one_within_the_limit() {
        for metric in ["L2", "IP", "COSINE"] {
            let shape = shape(&format!(
                "FLAT 6 TYPE FLOAT32 DIM 100 DISTANCE_METRIC {metric}"
            ));
            let (mut vectors, mut random, mut excluded) = (Vectors::new(shape), Random::new(1), 0);
            for exponent in (-80..60).cycle().take(3000) {
                let [one, other] = [(); 2].map(|()| vector(&mut random, 2_f32.powi(exponent)));
                let (probe, point) = (
                    Probe::new(&shape, &one),
                    Point::new(&shape, other.into(), 0),
                );
                let exact = vectors
                    .points
                    .between(&probe.point, &point.bytes, point.square);
                let id = random.below(40) as u32;
                vectors.set(id, Some(point));
                vectors.set(id ^ 5, None);
                let within = |limit| {
                    vectors
                        .points
                        .distance_to(&probe, id, limit, &mut 0)
                        .unwrap()
                };
                assert_eq!(within(exact), exact, "{metric} {exponent}");
                excluded += usize::from(within(exact - exact.abs() / 2.0) < exact);
            }
            assert!(excluded > 500, "{metric} {excluded}");
            (0..40).for_each(|id| _ = vectors.set(id, None));
            assert_eq!(vectors.bytes(), 0);
        }
    }
}
