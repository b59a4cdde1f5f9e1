//! Names and versions that the server reports.

use config::topic::general::RedisVersion;
use runtime::allocator;
use std::sync::OnceLock;

/// Darter's version.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The first digits of the commit; zeros in a debug build, and if it is unknown.
pub const COMMIT: &str = env!("DARTER_COMMIT");

static REPORTED: OnceLock<RedisVersion> = OnceLock::new();

/// Chooses the version of Redis that this process reports. Only the first call has an effect.
pub(crate) fn report_version(version: RedisVersion) {
    REPORTED.get_or_init(|| version);
}

/// False with `redis-version 7.2.4`, with which commands that Redis 8 has changed answer as before.
pub(crate) fn reports_redis_8() -> bool {
    REPORTED.get() != Some(&RedisVersion::V7)
}

/// Version of Redis that the server reports. Clients choose features by it.
pub fn redis_version() -> &'static str {
    RedisVersion::WORDS[*REPORTED.get().unwrap_or(&RedisVersion::V8) as usize]
}

/// Version as one line. It starts like that of the compatible Redis version, because programs parse it to choose features.
pub(crate) fn version_line() -> String {
    format!(
        "Redis server v={} sha={COMMIT}:0 malloc={} bits={} build=0 (Darter {VERSION})",
        redis_version(),
        allocator::name(),
        usize::BITS
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_is_one_line() {
        assert!(version_line().starts_with("Redis server v=8.6."));
        assert!(version_line().ends_with(&format!("(Darter {VERSION})")));
        assert_eq!(version_line().lines().count(), 1);
    }

    #[test]
    fn chart_and_changelog_have_the_version() {
        let chart = include_str!("../../packages/chart/Chart.yaml");
        assert!(chart.contains(&format!("\nversion: {VERSION}\nappVersion: {VERSION}\n")));
        assert!(include_str!("../../CHANGELOG.md").contains(&format!("\n## {VERSION}\n")));
    }
}
