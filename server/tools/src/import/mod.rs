//! `darter import`: copies a running server or cluster, and keeps the copy current until the user switches over.
//!
//! ```text
//!   source ── SCAN ──────────────────────────────┐
//!          └─ stream, tracking or events ─> feed ┴─> names of keys ─> copier: read the key, replace it ─> target
//! ```
//!
//! A source that replicates may fill an empty target from a snapshot instead of the scan.
//!
//! No write of the source is repeated on the target: the key that it has changed is read again. So any step may be done twice or
//! be cut off, and neither the commands nor the slots of the two sides have to match.

mod changes;
mod claim;
mod comparison;
mod copier;
mod counters;
mod events;
mod feed;
mod files;
mod replica;
mod session;
mod snapshot;
mod streams;
mod switch;

use crate::live::losses::Losses;
use crate::live::side::Side;
use crate::live::{Result, Trouble};
use crate::login::{Endpoint, LoginArguments};
use crate::tls::TlsArguments;
use crate::{complain, say};
use claim::Claim;
use runtime::clock::Instant;
use session::Session;
use std::ffi::OsString;
use std::num::NonZeroU32;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;
use switch::Switch;

const DETAILS: &str = "\
To switch: stop the programs that write to the source, then press Enter or send SIGUSR1. When the tool says that both sides are
equal, point the programs at the target. If the tool ends before that, the same command continues the import.

--user, --password-file and the options for TLS are those of the source.

Exit status: 0 both sides are equal, 1 the import failed, 3 the target lacks what is listed or --verify found differences,
4 the source got writes after the switch.";

const DIFFERENT: u8 = 3;
const LATE_WRITES: u8 = 4;
/// Number of cuts in a row after which an import with `--once` gives up.
const MAX_CUTS: u32 = 10;
const LONGEST_PAUSE: Duration = Duration::from_secs(10);

#[derive(Debug, clap::Args)]
#[command(after_help = DETAILS)]
pub(super) struct Arguments {
    /// A server, or any node of a cluster: HOST:PORT, a socket, redis://USER:PASSWORD@HOST:PORT or rediss://.. Or RDB files, also s3://..
    #[arg(value_name = "SOURCE", required = true)]
    sources: Vec<String>,
    /// The running Darter, or any node of its cluster: an address or a URL
    #[arg(long, value_name = "TARGET", default_value = "127.0.0.1:6379")]
    to: String,
    /// Accepts a target that has data. A server as the source replaces all of it, files only their own keys
    #[arg(long)]
    replace: bool,
    /// Switches as soon as the copy is done, for a source whose writers are stopped
    #[arg(long)]
    once: bool,
    /// Only compares both sides, and lists the keys that differ
    #[arg(long, conflicts_with_all = ["replace", "once", "watch"])]
    verify: bool,
    /// Reads at most this many keys a second. Each KiB of a large value counts as one
    #[arg(long, value_name = "KEYS")]
    rate: Option<NonZeroU32>,
    /// Time for which writes to the source are reported after the switch [default: 60, with --once 0]
    #[arg(long, value_name = "SECONDS")]
    watch: Option<u64>,
    /// Skips the first scan, which names the keys that can't be brought. They are then named when the copy meets them
    #[arg(long)]
    no_survey: bool,
    #[command(flatten)]
    login: LoginArguments,
    /// File with the target's password; without it, the environment variable DARTER_TO_PASSWORD is read
    #[arg(long, value_name = "FILE")]
    to_password_file: Option<PathBuf>,
    /// Connects to the target with TLS, and trusts these CA certificates
    #[arg(long, value_name = "FILE")]
    to_cacert: Option<OsString>,
    /// Client certificate for the target
    #[arg(long, value_name = "FILE", requires = "to_key")]
    to_cert: Option<OsString>,
    /// Its private key
    #[arg(long, value_name = "FILE", requires = "to_cert")]
    to_key: Option<OsString>,
}

/// The state that outlasts a cut.
struct Import<'a> {
    arguments: &'a Arguments,
    source: Endpoint,
    target: Endpoint,
    switch: Switch,
    claim: Claim,
    losses: Losses,
    needs_survey: bool,
}

pub(super) fn run(arguments: &Arguments) -> Result<ExitCode, String> {
    let tls = TlsArguments::with_files(
        arguments.to_cacert.clone(),
        arguments.to_cert.clone(),
        arguments.to_key.clone(),
    );
    let login = LoginArguments {
        user: None,
        password_file: arguments.to_password_file.clone(),
        tls,
    };
    let target = login.endpoint(&arguments.to, "DARTER_TO_PASSWORD")?;
    let source = match &arguments.sources[..] {
        [only] if !files::is_file(only) => {
            arguments.login.clone().endpoint(only, "DARTER_PASSWORD")?
        }
        _ => return files::run(arguments, &target),
    };
    if arguments.verify {
        let [mut source, mut target] = connect(&source, &target, arguments.rate)?;
        return Ok(comparison::verify(&mut source, &mut target)?);
    }
    let mut import = Import {
        arguments,
        claim: Claim::new(&source.address, arguments.replace),
        source,
        target,
        switch: Switch::listen(arguments.once)?,
        losses: Losses::default(),
        needs_survey: !arguments.no_survey,
    };
    import.run().map_err(|why| match import.claim.is_held() {
        true => format!("{}. The same command continues the import. To give it up, set import-mode to no on the target", why.trim_end_matches('.')),
        false => why,
    })
}

fn connect(source: &Endpoint, target: &Endpoint, rate: Option<NonZeroU32>) -> Result<[Side; 2]> {
    let (mut source, target) = (
        Side::connect(source)?,
        Side::connect(target).map_err(|trouble| match trouble {
            Trouble::Passing(why) => Trouble::Passing(why.replace(
                "--password-file or DARTER_",
                "--to-password-file or DARTER_TO_",
            )),
            other => other,
        })?,
    );
    if source
        .run_ids()
        .iter()
        .any(|id| target.run_ids().contains(id))
    {
        return Err(Trouble::Final(
            "the source and the target are the same server".to_owned(),
        ));
    }
    source.limit_rate(rate);
    Ok([source, target])
}

impl Import<'_> {
    fn run(&mut self) -> Result<ExitCode, String> {
        let mut cuts = 0;
        loop {
            let began = Instant::now();
            let why = match self.attempt() {
                Ok(status) => return Ok(status),
                Err(Trouble::Passing(why))
                    if self.claim.is_held() && !(self.arguments.once && cuts == MAX_CUTS) =>
                {
                    why
                }
                Err(trouble) => return Err(trouble.into()),
            };
            complain(format_args!("{why}. Connecting again"));
            cuts += 1;
            std::thread::sleep(
                LONGEST_PAUSE
                    .min(Duration::from_secs(cuts.into()))
                    .saturating_sub(began.elapsed()),
            );
        }
    }

    /// Runs the import on new connections, to its end or to the next cut.
    fn attempt(&mut self) -> Result<ExitCode> {
        let [mut source, mut target] = connect(&self.source, &self.target, self.arguments.rate)?;
        source.check_roles()?;
        target.check_roles()?;
        let is_first = !self.claim.is_held();
        self.claim.take(&mut source, &mut target)?;
        if is_first {
            say(
                "The target is in import mode until the switch, also if this tool is stopped. Writes of its other clients are undone",
            );
        }
        if self.needs_survey {
            copier::survey(&mut source, &mut self.losses)?;
            self.needs_survey = false;
        }
        let mut session = Session::begin(
            source,
            target,
            &self.switch,
            &mut self.claim,
            &mut self.losses,
        )?;
        let counters = session.follow_until_switch()?;
        let (mut source, mut target, feed) = session.end();
        let keys = target.count_keys()?;
        self.claim.release(&mut target, &self.target.credentials)?;
        let losses = self.losses.lines();
        match losses.is_empty() {
            true => say(format_args!(
                "Both sides are equal, with {keys} keys. Point the clients at {}",
                self.target.address
            )),
            false => say(format_args!(
                "{} is ready for clients, with {keys} keys. It lacks\n  {}",
                self.target.address,
                losses.join("\n  ")
            )),
        }
        let seconds = self
            .arguments
            .watch
            .unwrap_or(if self.arguments.once { 0 } else { 60 });
        Ok(
            match switch::report_late_writes(
                &mut source,
                &feed,
                counters,
                Duration::from_secs(seconds),
            ) {
                true => ExitCode::from(LATE_WRITES),
                false if losses.is_empty() => ExitCode::SUCCESS,
                false => ExitCode::from(DIFFERENT),
            },
        )
    }
}
