//! The vectors of a field, and their graph.
//!
//! A write only copies its vector. Until a later step has linked it, each query compares it exactly.
//! So a vector is found at once, and after a restart the answers are right, only slower.
//!
//! Invariant: with a graph, each document with a vector is either in the graph, or `outside` it.

use data::ids::{Column, IdSet};
use data::nearest::{Graph, Insertion, SIDE_BY_SIDE, Scalar, Space, fetch_vectors};
use data::random::Random;

use super::halves::{self, Uppers};
use crate::Budget;
use crate::schema::{Algorithm, Metric, Shape};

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

/// The vector of a query, or all vectors of a document one after the other.
#[derive(Clone, Debug, Default)]
pub(crate) struct Point {
    bytes: Box<[u8]>,
    /// The product of the first vector with itself.
    square: f64,
    /// A hash of the source. An unchanged JSON array need not be parsed again.
    fingerprint: u64,
}

impl Point {
    /// Invariant: `bytes` has one or more whole vectors.
    pub(crate) fn new(shape: &Shape, bytes: Box<[u8]>, fingerprint: u64) -> Point {
        let first = &bytes[..shape.size()];
        Point {
            square: shape.scalar.product(first, first),
            bytes,
            fingerprint,
        }
    }
}

pub(crate) struct Points {
    pub shape: Shape,
    column: Column<Point>,
    uppers: Uppers,
}

impl Points {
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
            self.get(id)
                .map(|it| self.upper(id, it).unwrap_or(&it.bytes))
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
        let (point, target) = (self.get(id)?, &probe.point);
        if let Some(upper) = self.upper(id, point) {
            *work += 20 + upper.len() / 10;
            let least = halves::least_distance(
                self.shape.metric,
                (&probe.upper, target.square),
                (upper, point.square),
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

    #[inline]
    fn bytes(point: &Point) -> &[u8] {
        &point.bytes
    }
}

pub(crate) struct Vectors {
    pub points: Points,
    /// None for FLAT.
    pub graph: Option<Graph>,
    /// Documents that are `waiting`, or that have several vectors.
    pub outside: IdSet,
    /// Documents that will be linked.
    pub waiting: IdSet,
    /// Number of documents.
    pub len: usize,
    insertion: Option<Box<Insertion>>,
    last_linked: u32,
    point_bytes: usize,
}

impl Vectors {
    pub(super) fn new(shape: Shape) -> Vectors {
        let graph = (shape.algorithm != Algorithm::Flat).then(|| Graph::new(shape.degree));
        Vectors {
            points: Points {
                shape,
                column: Column::default(),
                uppers: Uppers::default(),
            },
            graph,
            outside: IdSet::default(),
            waiting: IdSet::default(),
            len: 0,
            insertion: None,
            last_linked: 0,
            point_bytes: 0,
        }
    }

    pub(super) fn has_source(&self, id: u32, fingerprint: u64) -> bool {
        self.points
            .get(id)
            .is_some_and(|it| it.fingerprint == fingerprint)
    }

    /// Returns the work, most of which is to link the neighbours of the former vector.
    pub(super) fn set(&mut self, id: u32, point: Option<Point>) -> usize {
        let work = self
            .graph
            .as_ref()
            .map_or(0, |it| it.links(id).layer(0).len().pow(2))
            * self.points.cost()
            / 4;
        let half = self.points.shape.size() / 2;
        if let Some(old) = self.points.get(id) {
            if old.bytes.len() == half {
                self.points.uppers.set(id, half, &[]);
                self.point_bytes -= half;
            }
            self.point_bytes -= self.points.column.take(id).bytes.len();
            self.len -= 1;
            self.outside.remove(id);
            self.waiting.remove(id);
            self.insertion.take_if(|it| it.id() == id);
            if let Some(graph) = &mut self.graph {
                graph.remove(id, &self.points);
            }
        }
        let Some(mut point) = point else { return work };
        if is_split(&self.points.shape, &point.bytes) {
            self.points
                .uppers
                .set(id, half, &halves::upper(&point.bytes));
            self.point_bytes += half;
            point.bytes = halves::lower(&point.bytes);
        }
        if self.graph.is_some() {
            self.outside.insert(id);
            if point.bytes.len() == self.points.shape.size() {
                self.waiting.insert(id);
            }
        }
        self.point_bytes += point.bytes.len();
        self.len += 1;
        *self.points.column.at(id) = point;
        work
    }

    /// Links waiting vectors until the budget is spent.
    pub(super) fn link_some(&mut self, budget: &mut Budget) {
        /// Distances between two looks at the budget.
        const BATCH: usize = 128;
        let Some(graph) = &mut self.graph else { return };
        while !budget.is_spent()
            && let Some(next) = self
                .waiting
                .next(self.last_linked)
                .or_else(|| self.waiting.next(0))
        {
            let begin = || {
                graph
                    .begin_insertion(
                        next,
                        Random::new(next.into()).next_u64(),
                        self.points.shape.ef_construction,
                    )
                    .into()
            };
            let insertion = self.insertion.get_or_insert_with(begin);
            budget.spend(BATCH * self.points.cost());
            if graph.insert(insertion, &self.points, BATCH) {
                budget.spend(2 * BATCH * self.points.cost());
                self.last_linked = insertion.id();
                self.waiting.remove(self.last_linked);
                self.outside.remove(self.last_linked);
                self.insertion = None;
            }
        }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.point_bytes
            + self.points.column.bytes()
            + self
                .graph
                .as_ref()
                .map_or(0, |it| it.allocated() + it.vacant_bytes())
    }

    pub(super) fn release_some(&mut self, count: usize) -> bool {
        self.points.column.release_some(count)
            && self.points.uppers.release_some(count)
            && self.graph.as_mut().is_none_or(|it| it.release_some(count))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::shape;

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
            assert_eq!(vectors.bytes(), 40 * size_of::<Point>());
        }
    }
}
