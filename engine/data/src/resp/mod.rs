//! RESP, the protocol between clients and server: <https://redis.io/docs/latest/develop/reference/protocol-spec/>.

pub mod args;
pub mod command;
pub mod double;
pub mod elements;
pub mod fixed_point;
pub mod info;
pub mod inline;
pub mod outgoing;
pub mod reply;
pub mod reply_bound;
pub mod request;
pub mod spliced;
pub mod value;
pub mod value_reader;
pub mod whole_requests;
pub mod words;
