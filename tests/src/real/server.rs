//! The launcher of all servers in Rust tests: Darter, redis-server and their Sentinels. A server is killed when it is dropped.

use std::fs;
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use super::free_address;
use super::output::Output;
use super::program::binary;

/// Time limit for the start of a server.
const START: Duration = Duration::from_secs(20);

/// A running `darter` or `redis-server`, which listens on the loopback interface only.
pub struct Server {
    command: Command,
    process: Child,
    address: SocketAddr,
    /// Working directory for its files, unless an option sets another one.
    folder: PathBuf,
    output: Output,
}

impl Server {
    /// Starts a server with `shards` shards and default parameters.
    ///
    /// # Panics
    /// If there is no binary, or it does not accept connections.
    pub fn start(shards: u16) -> Self {
        Server::with_options(shards, &[])
    }

    /// Starts a server whose cores all hold keys and serve clients, as under a high load.
    ///
    /// # Panics
    /// As [`Server::start`].
    pub fn spread(shards: u16) -> Self {
        Server::with_options(shards, &["--serving-cores", &shards.to_string()])
    }

    /// As [`Server::start`], with additional options.
    ///
    /// # Panics
    /// As [`Server::start`].
    pub fn with_options(shards: u16, options: &[&str]) -> Self {
        Server::by(Command::new(binary()), shards, options)
    }

    /// As [`Server::with_options`], with `command` in place of the binary.
    ///
    /// # Panics
    /// As [`Server::start`].
    pub fn by(command: Command, shards: u16, options: &[&str]) -> Self {
        let shards = shards.to_string();
        // Options for all servers of a test run, such as `--io-backend epoll`.
        let more = std::env::var("DARTER_OPTIONS").unwrap_or_default();
        let more: Vec<&str> = more.split_whitespace().collect();
        let options = [&["--cores", &shards][..], &more, options].concat();
        Server::launch(command, &options)
    }

    /// As [`Server::with_options`], with a limit of `most` bytes per file, which acts like a full disk.
    ///
    /// # Panics
    /// As [`Server::start`].
    pub fn with_file_limit(most: u64, shards: u16, options: &[&str]) -> Self {
        let mut command = Command::new("prlimit");
        command.arg(format!("--fsize={most}:unlimited"));
        command.arg(binary());
        Server::by(command, shards, options)
    }

    /// Starts redis-server with additional options.
    ///
    /// # Panics
    /// As [`Server::start`].
    pub fn redis(options: &[&str]) -> Self {
        Server::run(Command::new("redis-server"), options)
    }

    /// Starts the program that the variable `REDIS_SERVER` names, by default redis-server. It has the version whose replies
    /// Darter must match.
    ///
    /// # Panics
    /// As [`Server::start`].
    pub fn reference(options: &[&str]) -> Self {
        let program = std::env::var_os("REDIS_SERVER").filter(|program| !program.is_empty());
        let program = program.unwrap_or_else(|| "redis-server".into());
        Server::run(Command::new(program), options)
    }

    /// Starts `command`, usually a peer, with additional options and without automatic snapshots.
    ///
    /// # Panics
    /// As [`Server::start`].
    pub fn run(command: Command, options: &[&str]) -> Self {
        Server::launch(command, &[&["--save", ""], options].concat())
    }

    fn launch(mut command: Command, options: &[&str]) -> Self {
        let address = free_address();
        command.args(["--bind", "127.0.0.1", "--port", &address.port().to_string()]);
        command.args(options);
        let folder = format!("darter-{}-{}", std::process::id(), address.port());
        let folder = std::env::temp_dir().join(folder);
        fs::create_dir_all(&folder).expect("the directory can be created");
        command.current_dir(&folder).env("LC_ALL", "C");
        command.stdin(Stdio::null());
        let output = Output::of(&mut command);
        let process = spawn(&mut command);
        let mut server = Server {
            command,
            process,
            address,
            folder,
            output,
        };
        server.wait_until_ready();
        server
    }

    /// Starts the server again after it was killed or shut down, with the same options, address and files.
    ///
    /// # Panics
    /// As [`Server::start`].
    pub fn restart(&mut self) {
        let ended = self.process.wait();
        ended.unwrap_or_else(|error| panic!("{:?}: {error}", self.command));
        // The kernel closes the sockets in a process's rings a moment after its end. Until then connections are accepted, but
        // not served.
        while TcpStream::connect(self.address).is_ok() {
            std::thread::sleep(Duration::from_millis(10));
        }
        self.process = spawn(&mut self.command);
        self.wait_until_ready();
    }

    fn wait_until_ready(&mut self) {
        let end = Instant::now() + START;
        while TcpStream::connect(self.address).is_err() {
            let ended = self.process.try_wait().ok().flatten();
            assert!(ended.is_none(), "the server ended: {ended:?}");
            assert!(Instant::now() < end, "the server accepts no connections");
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    /// Address at which it listens.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// The server's directory in /proc.
    pub fn proc_directory(&self) -> String {
        format!("/proc/{}", self.process.id())
    }

    /// Resident memory in bytes.
    ///
    /// # Panics
    /// If the server has ended.
    pub fn resident(&self) -> u64 {
        self.memory("VmRSS:")
    }

    /// Highest resident memory so far, in bytes.
    ///
    /// # Panics
    /// If the server has ended.
    pub fn peak_resident(&self) -> u64 {
        self.memory("VmHWM:")
    }

    fn memory(&self, field: &str) -> u64 {
        let path = format!("/proc/{}/status", self.process.id());
        let status = fs::read_to_string(path).expect("the process runs");
        let line = status.lines().find_map(|line| line.strip_prefix(field));
        let kib = line.and_then(|line| line.trim().strip_suffix(" kB")?.parse::<u64>().ok());
        kib.expect("/proc lists the memory of a running process") << 10
    }

    /// Removes the limit on the size of its files.
    ///
    /// # Panics
    /// If the system refuses it.
    pub fn lift_file_limit(&self) {
        let id = self.process.id().to_string();
        let lifted = Command::new("prlimit")
            .args(["--pid", &id, "--fsize=unlimited"])
            .status();
        assert!(lifted.is_ok_and(|status| status.success()));
    }

    /// Kills the server, like a loss of power. Requests in progress fail.
    ///
    /// # Panics
    /// If the system refuses it.
    pub fn kill(&self) {
        self.signal(Signal::KILL);
    }

    /// Requests a regular shutdown, as a supervisor does.
    ///
    /// # Panics
    /// If the system refuses it.
    pub fn terminate(&self) {
        self.signal(Signal::TERM);
    }

    /// Sends the signal of Ctrl+C.
    ///
    /// # Panics
    /// If the system refuses it.
    pub fn interrupt(&self) {
        self.signal(Signal::INT);
    }

    /// ID of the thread that runs a core of darter.
    ///
    /// # Panics
    /// If there is none.
    pub fn thread_of_core(&self, core: u16) -> u32 {
        let threads = fs::read_dir(format!("/proc/{}/task", self.process.id()));
        let name = format!("darter-{core}\n");
        let ids = threads
            .expect("the process runs")
            .flatten()
            .filter(|thread| {
                fs::read_to_string(thread.path().join("comm")).is_ok_and(|comm| comm == name)
            });
        // Threads that the core has started later have its name, too.
        let first = ids.filter_map(|thread| thread.file_name().to_str()?.parse().ok());
        first.min().expect("the core has a thread")
    }

    /// Continues the server after [`Server::freeze`].
    ///
    /// # Panics
    /// As [`Server::freeze`].
    pub fn thaw(&self) {
        self.signal(Signal::CONT);
    }

    fn signal(&self, signal: Signal) {
        let sent = kill_process(Pid::from_child(&self.process), signal);
        sent.expect("the signal was sent");
    }

    /// Suspends the server until [`Server::thaw`]. Returns when all its threads have stopped: the kernel signals only the first
    /// one at once, and the others continue to answer until that one runs.
    ///
    /// # Panics
    /// If the system refuses it.
    pub fn freeze(&self) {
        self.signal(Signal::STOP);
        while self.has_running_threads() {
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    fn has_running_threads(&self) -> bool {
        let threads = fs::read_dir(format!("/proc/{}/task", self.process.id()));
        let threads = threads.expect("the process runs").flatten();
        let state = |thread: fs::DirEntry| {
            let line = fs::read_to_string(thread.path().join("stat")).ok()?;
            // The process name before the state may contain any character.
            line.rsplit_once(") ")?.1.chars().next()
        };
        // Finished threads count as stopped.
        threads
            .filter_map(state)
            .any(|state| !matches!(state, 'T' | 'Z' | 'X'))
    }

    /// True if the server is running.
    pub fn is_alive(&mut self) -> bool {
        matches!(self.process.try_wait(), Ok(None))
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // The server may have ended by itself.
        let _ = self.process.kill();
        let _ = self.process.wait();
        let _ = fs::remove_dir_all(&self.folder);
        if std::thread::panicking() {
            self.output.print_end(self.address);
        }
    }
}

fn spawn(command: &mut Command) -> Child {
    let spawned = command.spawn();
    spawned.unwrap_or_else(|error| panic!("{command:?}: {error}"))
}
