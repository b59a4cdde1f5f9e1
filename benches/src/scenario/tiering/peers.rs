//! The references of the tier: the disk by itself, and servers that keep values on it.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use super::client::Port;
use super::{VALUE, reads_of};
use crate::Failure;
use crate::processors::Processors;
use crate::running::free_port;
use crate::scenario::Plan;

/// A folder, and the server that uses it. Both end when this is dropped.
pub(super) struct Peer {
    pub(super) folder: PathBuf,
    server: Option<Child>,
}

impl Drop for Peer {
    fn drop(&mut self) {
        // The server may have ended by itself.
        let _ = self
            .server
            .as_mut()
            .map(|server| server.kill().and_then(|()| server.wait()));
        let _ = std::fs::remove_dir_all(&self.folder);
    }
}

impl Peer {
    pub(super) fn new() -> Result<Peer, Failure> {
        let folder = std::env::temp_dir().join(format!("load-{}-tier", std::process::id()));
        std::fs::create_dir_all(&folder)?;
        Ok(Peer {
            folder,
            server: None,
        })
    }

    /// These servers read through the system's cache, which would hold all their data. So it is emptied four times a second.
    fn measure(
        mut self,
        plan: &Plan,
        threads: u16,
        command: &mut Command,
        port: Port,
        pause: Duration,
    ) -> Result<Vec<f64>, Failure> {
        self.server = Some(
            Processors::first(threads.into()).spawn(
                command
                    .current_dir(&self.folder)
                    .stdout(Stdio::null())
                    .stderr(Stdio::null()),
            )?,
        );
        let sets = port.fill(0..plan.keys, pause)?;
        std::thread::sleep(Duration::from_secs(5));
        uncache(&self.folder);
        std::thread::scope(|scope| {
            let reads =
                scope.spawn(|| reads_of(plan, port, if pause.is_zero() { sets } else { f64::NAN }));
            while !reads.is_finished() {
                std::thread::sleep(Duration::from_millis(250));
                uncache(&self.folder);
            }
            reads.join().map_err(|_| "the client has panicked")?
        })
    }
}

fn uncache(path: &Path) {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flatten().for_each(|entry| uncache(&entry.path())),
        // The server may have deleted the file.
        Err(_) => drop(File::open(path).and_then(|file| {
            file.sync_data().and(Ok(rustix::fs::fadvise(
                &file,
                0,
                None,
                rustix::fs::Advice::DontNeed,
            )?))
        })),
    }
}

pub(super) fn extstore(plan: &Plan, threads: u16) -> Result<Vec<f64>, Failure> {
    let (port, megabytes) = (free_port()?, plan.keys * VALUE as u64 / (1 << 20));
    let (memory, file) = (256 + megabytes / 10, 1024 + 2 * megabytes);
    let options = format!(
        "-l 127.0.0.1 -p {port} -t {threads} -u root -m {memory} -o ext_path=values:{file}m,ext_item_age=1,ext_threads=8,ext_recache_rate=0"
    );
    // It evicts instead of slowing a writer down.
    Peer::new()?.measure(
        plan,
        threads,
        Command::new("memcached").args(options.split(' ')),
        Port::Memcached(port),
        Duration::from_millis(10),
    )
}

pub(super) fn kvrocks(plan: &Plan, threads: u16) -> Result<Vec<f64>, Failure> {
    let (port, cache) = (free_port()?, plan.keys * VALUE as u64 / (10 << 20));
    let options = format!(
        "--bind 127.0.0.1 --port {port} --dir . --workers 8 --rocksdb.block_cache_size {cache}"
    );
    Peer::new()?.measure(
        plan,
        threads,
        Command::new("kvrocks").args(options.split(' ')),
        Port::Redis(port),
        Duration::ZERO,
    )
}

pub(super) fn fio(plan: &Plan, threads: u16) -> Result<Vec<f64>, Failure> {
    let peer = Peer::new()?;
    // Returns a field of the terse output, in which a percentile follows `=`.
    let run = |options: &str, field: usize| -> Result<f64, Failure> {
        let options = format!(
            "--name=tier --size={}k --direct=1 --minimal {options}",
            plan.keys
        );
        let mut command = Command::new("fio");
        let output = Processors::first(threads.into())
            .spawn(
                command
                    .args(options.split(' '))
                    .current_dir(&peer.folder)
                    .stdout(Stdio::piped()),
            )?
            .wait_with_output()?;
        let text = String::from_utf8_lossy(&output.stdout);
        Ok(text
            .split(';')
            .nth(field)
            .and_then(|it| it.rsplit('=').next())
            .ok_or("fio has failed")?
            .parse()?)
    };
    let reads = "--rw=randread --bs=4k --runtime=3 --time_based";
    let written_kib = run("--rw=write --bs=256k --ioengine=libaio --iodepth=4", 47)?;
    Ok(vec![
        written_kib,
        run(&format!("{reads} --ioengine=libaio --iodepth=32"), 7)?,
        run(reads, 23)?,
        0.0,
    ])
}
