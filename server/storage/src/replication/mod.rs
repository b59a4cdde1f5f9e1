//! The copies on other servers: the place of the data in the replication stream, and the threads that send and receive it.

pub mod guard;
pub mod life;
pub mod members;
pub mod primary;
pub mod replica;
pub mod state;
