//! Longitude and latitude as arguments.

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::number::float;
use engine::command::spec::{Argument, ArgumentKind};
use engine::geo::Position;

pub(super) const LONGITUDE: Argument = Argument::new("longitude", ArgumentKind::Double);
pub(super) const LATITUDE: Argument = Argument::new("latitude", ArgumentKind::Double);

/// Parses longitude and latitude from index `at` on. Errors: not numbers, or beyond the supported range.
pub(super) fn position(args: &Args<'_>, at: usize) -> Result<Position, CommandError> {
    let (longitude, latitude) = (float(args.at(at))?, float(args.at(at + 1))?);
    Position::new(longitude, latitude).ok_or_else(|| {
        CommandError::with(format!(
            "ERR invalid longitude,latitude pair {longitude:.6},{latitude:.6}"
        ))
    })
}
