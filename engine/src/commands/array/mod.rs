//! To come.

use crate::command::spec::Command;

pub(super) const FAMILY: &[&Command] = &[];
