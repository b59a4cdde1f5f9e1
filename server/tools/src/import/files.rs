//! The import of RDB files, such as the exports of a cluster's nodes.

use super::{Arguments, DIFFERENT};
use crate::live::selection::Selection;
use crate::place::Place;
use crate::progress::ProgressLine;
use crate::reach::endpoint::Endpoint;
use crate::upload::{Snapshot, Upload};
use std::path::Path;
use std::process::ExitCode;

/// True if a source names a file, which may be missing, and no server.
pub(super) fn is_file(source: &str) -> bool {
    let path = Path::new(source);
    s3::is_url(path)
        || path.is_file()
        || path.is_dir() && source.contains('/')
        || !source.contains("://")
            && [".rdb", ".rdb.gz", ".rdb.zst"]
                .iter()
                .any(|end| source.ends_with(end))
}

pub(super) fn run(
    arguments: &Arguments,
    target: Endpoint,
    selection: Selection,
) -> Result<ExitCode, String> {
    if !arguments.sources.iter().all(|source| is_file(source)) {
        return Err(
            "the sources must be all files or all servers. Name the target with --to".to_owned(),
        );
    }
    if arguments.verify || arguments.rate.is_some() {
        return Err("--verify and --rate need a server as the source".to_owned());
    }
    if arguments
        .sources
        .iter()
        .any(|source| source.ends_with(".dfs"))
    {
        return Err("Darter can't read Dragonfly's own format: run SAVE RDB there, or import from the server".to_owned());
    }
    let paths = arguments.sources.iter().map(Path::new);
    let places = paths
        .clone()
        .map(Place::for_reading)
        .collect::<Result<Vec<_>, _>>()?;
    let snapshots = Vec::from_iter(paths.zip(&places).map(|(path, place)| Snapshot {
        disk: place.disk(),
        path,
        drops_missing_types: true,
    }));
    let mut upload = Upload::begin(target, selection, arguments.replace)?;
    if places.len() > 1 {
        upload.expect_several_files();
    }
    let mut progress = ProgressLine::new();
    let mut status = ExitCode::SUCCESS;
    for &snapshot in &snapshots {
        let path = snapshot.path.display();
        if snapshot
            .disk
            .list(snapshot.path)
            .is_ok_and(|entries| !entries.is_empty())
        {
            return Err(format!(
                "{path} is a folder: name its RDB files, or use `darter restore --server`"
            ));
        }
        for what in upload
            .examine(snapshot, &mut progress)
            .map_err(|why| format!("{path}: {why}"))?
        {
            progress.say(format_args!("{path}: can't bring {what}"));
            status = ExitCode::from(DIFFERENT);
        }
    }
    let keys = upload.send(&snapshots, &mut progress)?;
    for (snapshot, keys) in snapshots.iter().zip(keys) {
        let path = snapshot.path.display();
        progress.say(format_args!(
            "{path}: imported to {}, keys: {keys}",
            arguments.to
        ));
    }
    Ok(status)
}
