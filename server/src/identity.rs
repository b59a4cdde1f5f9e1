//! Names and versions that the server reports.

use crate::config::topic::general::RedisVersion;
use std::sync::OnceLock;

/// Darter's version.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

static REPORTED: OnceLock<RedisVersion> = OnceLock::new();

/// Chooses the version of Redis that this process reports. Only the first call has an effect.
pub(crate) fn report_version(version: RedisVersion) {
    REPORTED.get_or_init(|| version);
}

/// True if lines of INFO and CLIENT LIST have the fields that came after Redis 7.2. Old parsers count the fields.
pub(crate) fn reports_redis_8() -> bool {
    REPORTED.get() != Some(&RedisVersion::V7)
}

/// Version of Redis that the server reports. Clients choose features by it.
pub fn redis_version() -> &'static str {
    RedisVersion::WORDS[*REPORTED.get().unwrap_or(&RedisVersion::V8) as usize]
}
