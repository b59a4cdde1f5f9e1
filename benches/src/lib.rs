//! Load tests: start and pin servers, generate load, and measure what they use.

pub mod activity;
pub mod arrivals;
pub mod chart;
pub mod client;
pub mod closed_loop;
pub mod contestant;
pub mod fan_out;
pub mod job_queue;
pub mod machine;
pub mod memtier;
pub mod network;
pub mod open_loop;
pub mod paced;
pub mod pipelines;
pub mod processors;
pub mod redis_benchmark;
pub mod replay;
pub mod replies;
pub mod running;
pub mod sample;
pub mod scenario;
pub mod system_calls;
pub mod table;
pub mod template;
pub mod tls;
pub mod valgrind;
pub mod zipf;

/// Failure of a load test: a server does not start, a reply is unexpected, or a file can't be read.
pub type Failure = Box<dyn std::error::Error + Send + Sync>;
