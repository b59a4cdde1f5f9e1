//! The append-only folder in the format of Redis 7: a manifest, a base, and increments with the commands since.

pub mod appender;
pub mod commands;
pub mod folder;
pub mod journal;
pub mod manifest;
pub mod repair;
pub mod scanner;
pub mod translation;
pub mod truncation;
pub mod units;
