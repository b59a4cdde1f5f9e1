//! Makes a snapshot from a restored append-only folder. A child process, this binary as a server without a port, loads the folder
//! and saves. It works on links to the files and appends to an increment of its own, so the restored files stay as they are.

use super::leftovers::scratch;
use super::progress::ProgressLine;
use super::reach::client::{Client, Credentials};
use super::reach::location::Address;
use super::settings::{replay_options, snapshot_name};
use data::resp::value::Value;
use persistence::aof::folder::Folder;
use persistence::aof::manifest::Manifest;
use persistence::backup::draft::Draft;
use persistence::backup::inventory::Origin;
use persistence::disk::{RealDisk, folder_of};
use rustix::process::{Signal, set_parent_process_death_signal};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::symlink;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// Pause between two checks whether the server has loaded the data.
const LOOK_AGAIN: Duration = Duration::from_millis(10);

/// Options of the server. Its limits are wide, as those of the original server are not known.
const OPTIONS: &str = "--port 0 --unixsocketperm 600 --appendonly yes --auto-aof-rewrite-percentage 0 --logfile log --cores 1 \
                       --databases 4096 --proto-max-bulk-len 4gb";

/// The working folder of the server, its socket and its process. Folder and process are removed when this is dropped.
struct Replayer {
    folder: PathBuf,
    socket: PathBuf,
    child: Option<Child>,
}

/// Adds a snapshot to `draft`, with the data of the log whose manifest has this path in it.
///
/// # Errors
/// The reason, for the user.
pub(super) fn add_snapshot(
    draft: &mut Draft<'_>,
    manifest: &Path,
    origin: &Origin,
    progress: &mut ProgressLine,
) -> Result<(), String> {
    let options = replay_options(origin)?;
    let name = snapshot_name(origin);
    let scratch =
        scratch().map_err(|error| format!("can't make a temporary directory: {error}"))?;
    let mut replayer = Replayer {
        folder: draft.folder().join(".replay"),
        // The path of a socket must be short.
        socket: scratch.folder().join("socket"),
        child: None,
    };
    let made = replayer
        .link_files(&draft.folder().join(manifest))
        .and_then(|()| {
            replayer.load_and_save(&options, progress)?;
            let mut snapshot = replayer.snapshot()?;
            let all = snapshot.metadata()?.len();
            draft.copy(name, &mut snapshot, &mut |done| {
                progress.show(format_args!("copying {name}"), done, all)
            })
        });
    made.map_err(|error| error.to_string())
}

impl Replayer {
    fn link_files(&self, path: &Path) -> io::Result<()> {
        let parsed = Manifest::parse(&fs::read(path)?);
        let mut manifest = parsed.map_err(|fault| io::Error::other(fault.what))?;
        manifest.history.clear();
        let log = Folder::new(self.folder.join("appendonlydir"), "appendonly.aof");
        fs::create_dir_all(log.path())?;
        let originals = std::path::absolute(folder_of(path))?;
        for file in manifest.files() {
            symlink(originals.join(&file.name), log.file(&file.name))?;
        }
        let number = manifest.next_increment();
        File::create_new(log.file(&log.increment_name(number)))?;
        manifest.push_increment(log.increment_name(number), number);
        log.write_manifest(&RealDisk, &manifest)
    }

    fn load_and_save(&mut self, options: &[String], progress: &mut ProgressLine) -> io::Result<()> {
        let mut command = Command::new(std::env::current_exe()?);
        command.args(OPTIONS.split_whitespace()).args(options);
        // That file is for the real server, and may name its directory, its password or its primary.
        command.env_remove("DARTER_DEFAULTS");
        command.arg("--unixsocket").arg(&self.socket);
        command.current_dir(&self.folder).stdin(Stdio::null());
        // After a kill of the tool, the server would otherwise run for ever.
        let end_with_tool = || Ok(set_parent_process_death_signal(Some(Signal::KILL))?);
        // SAFETY: the closure makes one system call, and neither allocates nor locks.
        unsafe { command.pre_exec(end_with_tool) };
        let child = self.child.insert(command.spawn()?);
        let address = Address::Unix(self.socket.clone());
        while child.try_wait()?.is_none() {
            let connect = || Client::connect(&address, &Credentials::default());
            progress.observe(connect);
            progress.show_server("loading the log");
            if let Ok(mut client) = connect()
                && let Ok(Value::Integer(_)) = client.ask(&["DBSIZE"])
            {
                let sent = client.send(&["SHUTDOWN", "SAVE", "FORCE"]);
                sent.map_err(io::Error::other)?;
                while child.try_wait()?.is_none() {
                    progress.show_server("writing a snapshot");
                    std::thread::sleep(LOOK_AGAIN);
                }
            }
            std::thread::sleep(LOOK_AGAIN);
        }
        Ok(())
    }

    /// Opens the snapshot. Errors: the last lines of the server's log, if it has saved none.
    fn snapshot(&self) -> io::Result<File> {
        File::open(self.folder.join("dump.rdb")).map_err(|_| {
            let log = fs::read_to_string(self.folder.join("log")).unwrap_or_default();
            let lines: Vec<&str> = log.lines().collect();
            let last = &lines[lines.len().saturating_sub(3)..];
            io::Error::other(format!("the server has ended after: {}", last.join("; ")))
        })
    }
}

impl Drop for Replayer {
    fn drop(&mut self) {
        // After a success the process has ended.
        if let Some(child) = &mut self.child {
            let _ = child.kill().and_then(|()| child.wait());
        }
        let _ = fs::remove_dir_all(&self.folder);
    }
}
