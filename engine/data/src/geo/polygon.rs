//! Search for all points in a polygon. As in Valkey, its edges are straight lines on a map of longitudes and latitudes, and
//! none crosses the 180th meridian.

use std::ops::Range;

use super::distance::Haversine;
use super::{Cell, Match, Position};

/// A polygon, with precomputed values.
#[derive(Clone, Debug)]
pub struct Polygon {
    corners: Vec<Position>,
    center: Haversine,
}

impl Polygon {
    /// Creates the polygon with these corners. Invariant: there are at least three.
    pub fn new(corners: Vec<Position>) -> Polygon {
        let mut sum = [0.0; 3];
        for corner in &corners {
            let (east, north) = (corner.longitude.to_radians(), corner.latitude.to_radians());
            sum[0] += north.cos() * east.cos();
            sum[1] += north.cos() * east.sin();
            sum[2] += north.sin();
        }
        // The center is the point on the surface above the mean of the corners in space.
        let [x, y, z] = sum.map(|sum| sum / corners.len() as f64);
        let degree = 1_f64.to_radians();
        let center = Haversine::from(Position {
            longitude: y.atan2(x) / degree,
            latitude: z.atan2((x * x + y * y).sqrt()) / degree,
        });
        Polygon { corners, center }
    }

    /// Returns the ranges of scores to examine; their ends are exclusive. Each match is in exactly one range.
    pub fn scores(&self) -> impl Iterator<Item = Range<f64>> + use<> {
        let extreme = |choose: fn(f64, f64) -> f64| {
            self.corners
                .iter()
                .fold(self.corners[0], |one, other| Position {
                    longitude: choose(one.longitude, other.longitude),
                    latitude: choose(one.latitude, other.latitude),
                })
        };
        Cell::covering(extreme(f64::min), extreme(f64::max)).map(Cell::scores)
    }

    /// Returns the position of the point with this score and its distance from the center, if it is within the polygon.
    pub fn matches(&self, score: f64) -> Option<Match> {
        let position = Position::of_score(score);
        let Position {
            longitude,
            latitude,
        } = position;
        // A ray from an inner point to the east crosses an odd number of edges.
        let is_crossed = |(from, to): &(&Position, &Position)| {
            let (width, height) = (to.longitude - from.longitude, to.latitude - from.latitude);
            (from.latitude > latitude) != (to.latitude > latitude)
                && longitude < from.longitude + width * (latitude - from.latitude) / height
        };
        let edges = self.corners.iter().cycle().skip(1).zip(&self.corners);
        (edges.filter(is_crossed).count() % 2 == 1).then(|| Match {
            position,
            distance: self.center.meters(self.center.size(position), position),
        })
    }
}
