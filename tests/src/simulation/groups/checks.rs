//! The checkers. They read the plan and the history, and call no code of the product.

pub(super) mod losses;
pub(super) mod messages;
pub(super) mod recovery;
pub(super) mod service;
pub(super) mod states;
