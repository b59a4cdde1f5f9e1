//! The effects of a write outside the keyspace: notifications and log entries.

pub mod event;
pub mod log_form;
pub mod log_position;
pub mod message;
pub mod notice;
pub mod readers;
pub mod stream;
