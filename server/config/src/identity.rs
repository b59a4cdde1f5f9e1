//! Names and versions that the server reports.

use crate::topic::general::RedisVersion;
use std::sync::OnceLock;

/// Darter's version.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

static COMMIT: OnceLock<&'static str> = OnceLock::new();
static REPORTED: OnceLock<RedisVersion> = OnceLock::new();

/// Names the commit that this program was built from. Only `main` knows it, so that a new commit compiles no other crate again.
pub fn report_commit(commit: &'static str) {
    COMMIT.get_or_init(|| commit);
}

/// The first digits of the commit; zeros in a debug build, and if it is unknown.
pub fn commit() -> &'static str {
    COMMIT.get().unwrap_or(&"00000000")
}

/// Chooses the version of Redis that this process reports. Only the first call has an effect.
pub fn report_version(version: RedisVersion) {
    REPORTED.get_or_init(|| version);
}

/// False with `redis-version 7.2.4`, with which commands that Redis 8 has changed answer as before.
pub fn reports_redis_8() -> bool {
    REPORTED.get() != Some(&RedisVersion::V7)
}

/// Version of Redis that the server reports. Clients choose features by it.
pub fn redis_version() -> &'static str {
    RedisVersion::WORDS[*REPORTED.get().unwrap_or(&RedisVersion::V8_8) as usize]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chart_and_changelog_have_the_version() {
        let chart = include_str!("../../../packages/chart/Chart.yaml");
        assert!(chart.contains(&format!("\nversion: {VERSION}\nappVersion: {VERSION}\n")));
        assert!(include_str!("../../../CHANGELOG.md").contains(&format!("\n## {VERSION}\n")));
    }
}
