//! Backup source: the files of a server on this machine. An append-only folder is copied with its whole history. A server
//! without one is asked for a snapshot.
//!
//! Invariant: the manifest is read again after all files were opened, and must not have changed. Open files stay readable even
//! if the server deletes them, and every prefix of a log is a state that the server had.

use super::{Brought, DETACHED, Failure, Source, origin};
use crate::now;
use crate::progress::ProgressLine;
use crate::reach::client::{Client, text_of};
use crate::reach::reply::{figure, total_keys};
use data::resp::info::field;
use data::resp::value::Value;
use persistence::aof::folder::{Folder, FolderFault};
use persistence::aof::manifest::{Listed, Manifest};
use persistence::aof::scanner::{LogFault, LogScanner, Unit};
use persistence::backup::draft::Draft;
use persistence::backup::inventory::Origin;
use persistence::disk::RealDisk;
use runtime::clock::Instant;
use std::fs::{File, Metadata};
use std::io::{Read, Seek};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Interval of polling the server.
const ASK_AGAIN: Duration = Duration::from_millis(100);
/// Time limit for a snapshot or a rewrite.
const TIMEOUT: Duration = Duration::from_secs(3600);
/// Time limit for written commands to reach the file.
const LOG_TIMEOUT: Duration = Duration::from_secs(30);
/// Number of attempts to open files that the server is changing.
const TRIES: usize = 20;

/// Backup source that copies the files of a server on this machine.
pub(super) struct Files {
    /// True unless the user has asked for the files. The server's process must then be seen to have its AOF open.
    pub(super) needs_proof: bool,
}

/// An open file, and the size of its valid part. It stays readable if it is renamed or deleted.
struct Pinned {
    name: String,
    file: File,
    size: u64,
}

impl Source for Files {
    fn pour(
        &mut self,
        mut client: Client,
        draft: &mut Draft<'_>,
        progress: &mut ProgressLine,
    ) -> Result<Brought, Failure> {
        Ok(self.copy(&mut client, draft, progress)?)
    }
}

impl Files {
    fn copy(
        &self,
        client: &mut Client,
        draft: &mut Draft<'_>,
        progress: &mut ProgressLine,
    ) -> Result<Brought, String> {
        if !client.address().is_local() {
            return Err(
                "the files of a server on another machine can't be copied: leave out --files"
                    .to_owned(),
            );
        }
        let folder = PathBuf::from(client.parameter("dir")?);
        if !folder.is_dir() {
            let folder = folder.display();
            return Err(format!(
                "the server's folder {folder} is not on this machine: leave out --files"
            ));
        }
        let mut origin = origin(client)?;
        if client.info("replication", "master_link_status")?.as_deref() == Some("down") {
            origin.left_out.push(DETACHED.to_owned());
        }
        let made = match origin.appendonly {
            true => copy_log(self, client, &folder, &mut origin, draft, progress)?,
            false => copy_snapshot(client, &folder, draft, progress)?,
        };
        Ok(Brought {
            origin,
            made,
            fault: None,
        })
    }
}

/// Waits until `is_done` returns true.
///
/// # Errors
/// It takes too long, or the connection is lost.
fn wait(
    client: &mut Client,
    timeout: Duration,
    mut is_done: impl FnMut(&mut Client) -> Result<bool, String>,
) -> Result<(), String> {
    let end = Instant::now() + timeout;
    while !is_done(client)? {
        if Instant::now() > end {
            return Err("the server takes too long".to_owned());
        }
        std::thread::sleep(ASK_AGAIN);
    }
    Ok(())
}

/// True if a field of `INFO persistence` is 0 or missing.
fn is_zero(client: &mut Client, field: &str) -> Result<bool, String> {
    let value = client.info("persistence", field)?;
    Ok(value.is_none_or(|value| value == "0"))
}

/// A local address may lead to a container or through a tunnel, and this machine may have other files at the server's path.
fn of_another_server(path: &Path) -> String {
    format!(
        "the server does not write to {} on this machine: leave out --files",
        path.display()
    )
}

fn copy_snapshot(
    client: &mut Client,
    folder: &Path,
    draft: &mut Draft<'_>,
    progress: &mut ProgressLine,
) -> Result<persistence::moment::Moment, String> {
    let name = client.parameter("dbfilename")?;
    let path = folder.join(&name);
    let version = || {
        path.metadata()
            .ok()
            .map(|file| (file.ino(), file.mtime(), file.mtime_nsec()))
    };
    let former = version();
    wait(client, TIMEOUT, |client| match client.ask(&["BGSAVE"])? {
        Value::Error(why) if String::from_utf8_lossy(&why).contains("in progress") => Ok(false),
        reply => text_of(reply).map(|_| true),
    })?;
    let made = now();
    wait(client, TIMEOUT, |client| {
        progress.show_server("the server writes a snapshot");
        is_zero(client, "rdb_bgsave_in_progress")
    })?;
    let status = client.info("persistence", "rdb_last_bgsave_status")?;
    if status.as_deref() != Some("ok") {
        return Err("the server can't write a snapshot: its log says why".to_owned());
    }
    if version() == former {
        return Err(of_another_server(&path));
    }
    let pinned = Pinned::open(&path, name)?;
    pinned.copy(draft, progress)?;
    Ok(made)
}

fn copy_log(
    source: &Files,
    client: &mut Client,
    folder: &Path,
    origin: &mut Origin,
    draft: &mut Draft<'_>,
    progress: &mut ProgressLine,
) -> Result<persistence::moment::Moment, String> {
    let (inner, name) = (
        client.parameter("appenddirname")?,
        client.parameter("appendfilename")?,
    );
    // Until the first rewrite has ended, the manifest lists no files or outdated ones.
    for field in ["aof_rewrite_scheduled", "aof_rewrite_in_progress"] {
        wait(client, TIMEOUT, |client| {
            progress.show_server("the server rewrites its log");
            is_zero(client, field)
        })?;
    }
    let made = now();
    if !await_buffered_writes(client)? {
        let gap = "the last writes, which the server could not append to its AOF";
        origin.left_out.push(gap.to_owned());
    }
    // The commands after the base may have created or deleted any number of keys.
    origin.keys = Some(total_keys(&client.info_section("keyspace")?.required()?));
    let timestamps = client.parameter("aof-timestamp-enabled");
    origin.timestamps = timestamps.ok().map(|setting| setting == "yes");
    let aof = Folder::new(folder.join(&inner), &name);
    // Darter holds this lock while it uses the files. Redis has none.
    if client.info("server", "darter_version")?.is_some()
        && matches!(aof.lock(&RealDisk), Ok(Some(_)))
    {
        return Err(of_another_server(aof.path()));
    }
    let (mut manifest, mut files) = pin(&aof)?;
    match files
        .last()
        .map_or(Ok(None), |last| is_open_in_server(client, last))?
    {
        Some(true) => {}
        None if !source.needs_proof => (manifest, files) = pin_with_reported_size(client, &aof)?,
        _ => return Err(of_another_server(aof.path())),
    }
    if let (Some(last), false) = (files.last_mut(), manifest.increments.is_empty()) {
        last.cut_to_whole_units()?;
    }
    for mut file in files {
        file.name = format!("{inner}/{}", file.name);
        file.copy(draft, progress)?;
    }
    let name = format!("{inner}/{name}.manifest");
    let written = draft.write(&name, manifest.text().as_bytes());
    written.map_err(|error| format!("can't write {name}: {error}"))?;
    Ok(made)
}

/// Waits until the AOF has the writes that were answered until now. Returns false if the disk refuses them, or is too slow.
fn await_buffered_writes(client: &mut Client) -> Result<bool, String> {
    let began = Instant::now();
    let mut needed_size = u64::MAX;
    while began.elapsed() < LOG_TIMEOUT {
        let info = client.info_section("persistence")?.required()?;
        if field(&info, "aof_last_write_status") == Some("err") {
            break;
        }
        let [size, buffered] =
            ["aof_current_size", "aof_buffer_length"].map(|name| figure(&info, name).unwrap_or(0));
        // The buffer of a busy server is never empty. A rewrite may shrink the AOF.
        needed_size = needed_size.min(size.saturating_add(buffered));
        if size >= needed_size {
            return Ok(true);
        }
        std::thread::sleep(ASK_AGAIN);
    }
    Ok(false)
}

/// As [`pin`], but fails unless the files have the size that the server reports for its AOF.
fn pin_with_reported_size(
    client: &mut Client,
    folder: &Folder,
) -> Result<(Manifest, Vec<Pinned>), String> {
    let mut reported_size = || -> Result<u64, String> {
        let size = client.info("persistence", "aof_current_size")?;
        size.and_then(|size| size.parse().ok())
            .ok_or_else(|| "INFO has no aof_current_size".to_owned())
    };
    // A rewrite may end meanwhile, and a server may count a write a moment after it is in the file.
    for _ in 0..TRIES {
        let before = reported_size()?;
        let (manifest, files) = pin(folder)?;
        std::thread::sleep(ASK_AGAIN);
        let reported = before..=reported_size()?;
        // Redis does not count the empty base of a new AOF.
        let mut sizes = [0, 1]
            .into_iter()
            .map(|skipped| files.iter().skip(skipped).map(|file| file.size).sum());
        if sizes.any(|size: u64| reported.contains(&size)) {
            return Ok((manifest, files));
        }
    }
    Err(of_another_server(folder.path()))
}

/// True if the server's process has this very file open, and false if it has another one of that name. None if the tool can't
/// see the process, as from another container or user.
fn is_open_in_server(client: &mut Client, pinned: &Pinned) -> Result<Option<bool>, String> {
    let process = client
        .info("server", "process_id")?
        .and_then(|id| id.parse::<u32>().ok());
    let descriptors = process.and_then(|id| std::fs::read_dir(format!("/proc/{id}/fd")).ok());
    let paths = descriptors
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path());
    let mut namesakes = paths.filter(|path| {
        path.read_link()
            .is_ok_and(|target| target.ends_with(&pinned.name))
    });
    let identity =
        |metadata: std::io::Result<Metadata>| metadata.ok().map(|file| (file.dev(), file.ino()));
    Ok(namesakes
        .find_map(|path| Some(identity(path.metadata())? == identity(pinned.file.metadata())?)))
}

/// Opens all files that the manifest lists, in a consistent state.
fn pin(folder: &Folder) -> Result<(Manifest, Vec<Pinned>), String> {
    let read = || match folder.read_manifest(&RealDisk) {
        Ok(Some(mut manifest)) => {
            manifest.history.clear();
            Ok(manifest)
        }
        Ok(None) => Err(format!("{} is missing", folder.manifest_path().display())),
        Err(FolderFault::Disk(path, error)) => {
            Err(format!("can't read {}: {error}", path.display()))
        }
        Err(FolderFault::Manifest(fault)) => Err(format!(
            "{}: {}",
            folder.manifest_path().display(),
            fault.what
        )),
    };
    let open = |file: &Listed| Pinned::open(&folder.file(&file.name), file.name.clone());
    let mut last = String::new();
    for _ in 0..TRIES {
        let manifest = read()?;
        match manifest.files().map(open).collect() {
            Ok(files) if read()? == manifest => return Ok((manifest, files)),
            Ok(_) => {}
            Err(why) => last = why,
        }
    }
    Err(format!("the files change all the time; {last}"))
}

impl Pinned {
    fn open(path: &Path, name: String) -> Result<Pinned, String> {
        let opened = File::open(path).and_then(|file| {
            let size = file.metadata()?.len();
            Ok(Pinned { name, file, size })
        });
        opened.map_err(|error| format!("can't read {}: {error}", path.display()))
    }

    /// Excludes an incomplete command at the end, which the server is still writing.
    fn cut_to_whole_units(&mut self) -> Result<(), String> {
        let fault = |what: String| format!("{}: {what}", self.name);
        let mut scanner = LogScanner::new((&self.file).take(self.size), 0);
        let end = loop {
            match scanner.next_unit() {
                Ok(Unit::End) => break scanner.end(),
                Ok(_) => {}
                Err(LogFault::CutShort) => break scanner.whole(),
                Err(LogFault::Disk(error)) => return Err(fault(error.to_string())),
                Err(LogFault::Damaged(damage)) => {
                    return Err(fault(format!("at byte {}: {damage}", scanner.offset())));
                }
            }
        };
        self.size = end;
        self.file.rewind().map_err(|error| fault(error.to_string()))
    }

    fn copy(&self, draft: &mut Draft<'_>, progress: &mut ProgressLine) -> Result<(), String> {
        let mut source = (&self.file).take(self.size);
        let copied = draft.copy(&self.name, &mut source, &mut |done| {
            progress.show(&self.name, done, self.size);
        });
        copied.map_err(|error| format!("can't copy {}: {error}", self.name))
    }
}
