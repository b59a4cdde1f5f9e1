//! A replica's snapshot on its way from the primary, and the state of its link.

pub mod durable;
pub mod following;
pub mod load;
pub mod store;
