//! TIME, ROLE and LOLWUT.

mod lolwut;
mod role;
pub(crate) mod time;

use engine::command::spec::Command;

/// Commands of this module.
pub const FAMILY: &[&Command] = &[&lolwut::LOLWUT, &role::ROLE, &time::TIME];
