//! Geospatial commands. Positions are stored as geohashes in the scores of a sorted set; the geometry is in [`engine::geo`].

mod add;
mod hits;
mod inspect;
mod point;
mod query;
mod radius;
mod search;
mod unit;

use engine::command::spec::Command;

pub(super) const FAMILY: &[&Command] = &[
    &add::GEOADD,
    &inspect::GEOPOS,
    &inspect::GEODIST,
    &inspect::GEOHASH,
    &search::GEOSEARCH,
    &search::GEOSEARCHSTORE,
    &radius::GEORADIUS,
    &radius::GEORADIUS_RO,
    &radius::GEORADIUSBYMEMBER,
    &radius::GEORADIUSBYMEMBER_RO,
];

#[cfg(test)]
mod tests;
