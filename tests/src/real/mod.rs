//! Tests with a real server process and real sockets.

mod cable;
mod client;
pub mod crowd;
pub mod filling;
pub mod harm;
pub mod live_node;
mod output;
mod ports;
mod program;
pub mod replicas;
mod scene;
mod server;
pub mod watched;
pub mod writers;

pub use cable::Cable;
pub use client::{Client, Reply};
pub use ports::free_address;
pub use program::binary;
pub use program::{named, run_to_end, run_to_end_by, run_words, tool, tool_by};
pub use scene::Scene;
pub use server::Server;
