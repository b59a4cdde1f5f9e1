//! TIME, ROLE and LOLWUT.

mod role;
pub(crate) mod time;

use engine::command::spec::Command;
use reports::commands::lolwut;

/// Commands of this module.
pub const FAMILY: &[&Command] = &[&lolwut::LOLWUT, &role::ROLE, &time::TIME];
