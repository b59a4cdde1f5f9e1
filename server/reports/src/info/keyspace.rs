//! `# Keyspace`: one line for each database that is not empty.

use super::families::{Family, Labels, gauge};
use super::{Report, Text};
use engine::keyspace::sizes::SizedType;

const KEYS: Family = gauge("redis_db_keys", "Keys of the database.");
const EXPIRING: Family = gauge("redis_db_keys_expiring", "Keys with an expiry.");
const MEAN_TTL: Family = gauge("redis_db_avg_ttl_seconds", "Estimated mean time to live.");

/// Number of databases that have metrics even while they are empty. `databases` may be millions.
const ALWAYS_EXPORTED: usize = 256;

pub(super) fn write(report: &Report, text: &mut Text) {
    let exported = match report.settings.cluster.answers_as_cluster() {
        _ if !text.has_metrics() => 0,
        true => 1,
        false => ALWAYS_EXPORTED.min(report.settings.general.databases as usize),
    };
    let filled = &report.sum.databases;
    for number in (0..exported).chain(filled.keys().copied().filter(|number| *number >= exported)) {
        let database = filled.get(&number).copied().unwrap_or_default();
        let (keys, expiring, ttl) = (database.keys, database.expiring, database.mean_ttl());
        let name = format_args!("db{number}");
        let labels: Labels = &[("db", &name)];
        if keys > 0 {
            let mut fields = format!("keys={keys},expires={expiring},avg_ttl={ttl}");
            if config::identity::reports_redis_8() {
                let sizes = report.sum.key_sizes.get(&number).into_iter();
                let hashes: isize = sizes
                    .flat_map(|it| it.histogram(&[SizedType::ExpiringHash]))
                    .sum();
                fields += &format!(",subexpiry={hashes}");
            }
            text.line(&name.to_string(), fields);
            text.sample(MEAN_TTL, labels, ttl as f64 / 1e3);
        }
        text.sample(KEYS, labels, keys);
        text.sample(EXPIRING, labels, expiring);
    }
}
