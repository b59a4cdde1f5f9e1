//! `darter backup --for-version`: turns the snapshot of a backup into one for another server, and lists what that can't hold.

use super::key_list::KeyList;
use super::progress::ProgressLine;
use config::other_servers::{Objection, Release, objection};
use data::ordered::OrderedMap;
use persistence::backup::draft::Draft;
use persistence::backup::inventory::Origin;
use persistence::rdb::format::Version;
use persistence::snapshot::LoadFault;
use persistence::snapshot::conversion::{Conversion, Loss, Target};
use persistence::snapshot::reader::SnapshotReader;
use runtime::clock::unix_now;

#[derive(Debug, clap::Args)]
pub(super) struct TargetArguments {
    /// Writes the snapshot for this server, such as redis-7.2, redis-8.8 or valkey-9.1, and lists what it can't hold
    #[arg(long, value_name = "SERVER", conflicts_with_all = ["files", "seconds"])]
    for_version: Option<Target>,
    /// Modules of that server. The default is json,bloom,search,timeseries for Redis 8, else none. valkey-bloom and valkey-search do not count
    #[arg(long, value_name = "LIST", requires = "for_version", value_delimiter = ',', value_parser = ["json", "bloom", "search", "timeseries", "none"])]
    modules: Option<Vec<String>>,
}

impl TargetArguments {
    pub(super) fn target(&self) -> Option<Target> {
        let mut target = self.for_version?;
        if let Some(modules) = &self.modules {
            [
                target.has_json,
                target.has_bloom,
                target.has_search,
                target.has_time_series,
            ] = ["json", "bloom", "search", "timeseries"]
                .map(|name| modules.iter().any(|module| module == name));
        }
        Some(target)
    }
}

pub(super) fn release_of(target: Target) -> Release {
    match target.redis_format() {
        Some(Version::V10) => Release::Redis7_0,
        Some(Version::V11) => Release::Redis7_2,
        Some(Version::V14) => Release::Redis8_8,
        _ => Release::Other,
    }
}

pub(super) fn objection_text(objection: Objection) -> &'static str {
    match objection {
        Objection::Refused(why) => why,
        Objection::Uncertain => "Redis 7.2 lacks it, and that release may lack it, too",
    }
}

/// Prints the recorded parameters that the target's configuration must not have.
pub(super) fn report_settings(origin: &Origin, target: Target) {
    for line in &origin.configuration {
        let (name, value) = line.split_once(' ').unwrap_or_default();
        if let Some(objection) = objection(name.as_bytes(), value.as_bytes(), release_of(target)) {
            super::say(format_args!(
                "Leave {name} out of the configuration: {}",
                objection_text(objection)
            ));
        }
    }
}

/// Replaces the snapshot in `draft`. Returns a line for each kind of loss.
pub(super) fn convert(
    draft: &mut Draft<'_>,
    target: Target,
    progress: &mut ProgressLine,
) -> Result<Vec<String>, LoadFault> {
    let (old, source) = draft.take_last()?;
    let (mut new, mut losses) = (
        draft.create(&old.name)?,
        OrderedMap::<String, KeyList>::new(),
    );
    let mut conversion = Conversion {
        target,
        now: unix_now(),
        lose: &mut |Loss { what, key }| {
            let keys = losses.entry(what.to_owned()).or_default();
            if let Some((key, db)) = key {
                keys.add(key, db);
            }
        },
        progress: &mut |done| progress.show("converting", done, old.bytes),
    };
    conversion.run(
        SnapshotReader::new(source, old.bytes, u32::MAX, true)?,
        &mut new,
    )?;
    draft.keep(new)?;
    Ok(losses
        .iter()
        .map(|(what, keys)| format!("{what}{keys}"))
        .collect())
}
