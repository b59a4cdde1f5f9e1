//! Cells of the map, which is halved `step` times along each axis. The bits of a cell's number alternate between the
//! axes (Morton order), so the cells within a larger one have consecutive numbers:
//!
//! ```text
//!   number   .. longitude 1, latitude 1, longitude 0, latitude 0
//! ```

use std::ops::Range;

use super::Position;
use super::position::{LATITUDES, LONGITUDES};

/// Lowest and highest value of a coordinate.
#[derive(Clone, Copy, Debug)]
pub(super) struct Axis {
    pub min: f64,
    pub max: f64,
}

impl Axis {
    pub(super) fn contains(self, value: f64) -> bool {
        (self.min..=self.max).contains(&value)
    }

    /// Returns the index of the part that contains `value`, if the axis is divided into 2^`step` parts. For the maximum
    /// of the axis it is one too high, as in Redis.
    fn part(self, value: f64, step: u32) -> u32 {
        let offset = (value - self.min) / (self.max - self.min);
        (offset * (1_u64 << step) as f64) as u32
    }

    #[inline]
    fn limits(self, part: u32, step: u32) -> (f64, f64) {
        let (parts, length) = ((1_u64 << step) as f64, self.max - self.min);
        let at = |part: f64| self.min + (part / parts) * length;
        (at(f64::from(part)), at(f64::from(part) + 1.0))
    }
}

/// Cell of the map.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cell {
    longitude: u32,
    latitude: u32,
    step: u32,
}

/// Area of a cell: lower and upper limits in degrees.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Area {
    pub longitudes: (f64, f64),
    pub latitudes: (f64, f64),
}

impl Cell {
    /// Step of the smallest cells. Their numbers have 52 bits, so scores represent them exactly.
    pub const FINEST: u32 = 26;

    /// Returns the cell that contains a point.
    pub fn around(position: Position, step: u32) -> Cell {
        Cell::on_axes(position, step, LONGITUDES, LATITUDES)
    }

    pub(super) fn on_axes(
        position: Position,
        step: u32,
        longitudes: Axis,
        latitudes: Axis,
    ) -> Cell {
        Cell {
            longitude: longitudes.part(position.longitude, step),
            latitude: latitudes.part(position.latitude, step),
            step,
        }
    }

    /// Returns the smallest cells of which four by four cover the box with these corners.
    pub(super) fn covering(
        south_west: Position,
        north_east: Position,
    ) -> impl Iterator<Item = Cell> {
        let corners = |step| [south_west, north_east].map(|corner| Cell::around(corner, step));
        let are_near = |[low, high]: &[Cell; 2]| {
            high.longitude - low.longitude < 4 && high.latitude - low.latitude < 4
        };
        let finest = (2..=Cell::FINEST).rev().map(corners).find(are_near);
        let [low, high] = finest.unwrap_or_else(|| corners(1));
        (low.longitude..=high.longitude).flat_map(move |longitude| {
            (low.latitude..=high.latitude).map(move |latitude| Cell {
                longitude,
                latitude,
                step: low.step,
            })
        })
    }

    /// Returns the smallest cell with this number.
    #[inline]
    pub fn of_number(number: u64) -> Cell {
        Cell {
            longitude: squeeze(number >> 1),
            latitude: squeeze(number),
            step: Cell::FINEST,
        }
    }

    /// Returns the cell's number among the cells of its size.
    pub fn number(self) -> u64 {
        spread(self.latitude) | spread(self.longitude) << 1
    }

    /// Returns the scores of all points in the cell. The end is exclusive.
    pub fn scores(self) -> Range<f64> {
        let (number, shift) = (self.number(), 2 * (Cell::FINEST - self.step));
        (number << shift) as f64..((number + 1) << shift) as f64
    }

    /// Returns the cell that is `east` cells to the east and `north` cells to the north. At its edges, the map
    /// continues on the opposite side.
    pub fn neighbour(self, east: i32, north: i32) -> Cell {
        let step = |part: u32, by: i32| match by {
            0 => part,
            by => part.wrapping_add_signed(by) & ((1 << self.step) - 1),
        };
        Cell {
            longitude: step(self.longitude, east),
            latitude: step(self.latitude, north),
            step: self.step,
        }
    }

    #[inline]
    pub(super) fn area(self) -> Area {
        Area {
            longitudes: LONGITUDES.limits(self.longitude, self.step),
            latitudes: LATITUDES.limits(self.latitude, self.step),
        }
    }
}

/// Spreads the bits of `part` to the even bit positions.
fn spread(part: u32) -> u64 {
    let mut bits = u64::from(part);
    bits = (bits | bits << 16) & 0x0000_ffff_0000_ffff;
    bits = (bits | bits << 8) & 0x00ff_00ff_00ff_00ff;
    bits = (bits | bits << 4) & 0x0f0f_0f0f_0f0f_0f0f;
    bits = (bits | bits << 2) & 0x3333_3333_3333_3333;
    (bits | bits << 1) & 0x5555_5555_5555_5555
}

/// Collects the bits at the even bit positions.
#[inline]
fn squeeze(number: u64) -> u32 {
    let mut bits = number & 0x5555_5555_5555_5555;
    bits = (bits | bits >> 1) & 0x3333_3333_3333_3333;
    bits = (bits | bits >> 2) & 0x0f0f_0f0f_0f0f_0f0f;
    bits = (bits | bits >> 4) & 0x00ff_00ff_00ff_00ff;
    bits = (bits | bits >> 8) & 0x0000_ffff_0000_ffff;
    (bits | bits >> 16) as u32
}
