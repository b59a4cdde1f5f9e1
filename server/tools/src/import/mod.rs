//! `darter import`: copies a running server or cluster, and keeps the copy current until the user switches over.
//!
//! ```text
//!   source ── SCAN ──────────────────────────────┐
//!          └─ tracking or events ─────────> feed ┴─> names of keys ─> copier: read the key, replace it ─> target
//! ```
//!
//! A source that replicates may fill an empty target from a snapshot instead of the scan.
//!
//! No write of the source is repeated on the target: the key that it has changed is read again. So any step may be done twice or
//! be cut off, and neither the commands nor the slots of the two sides have to match. Nor is the tool ever a replica of the
//! source, except for that snapshot, so the source neither counts it nor waits for it.

mod changes;
mod claim;
mod comparison;
mod copier;
mod events;
mod feed;
mod files;
mod fingerprints;
mod heartbeat;
mod proof;
mod resting;
mod session;
mod snapshot;
mod streams;
mod switch;
mod verdict;
mod verify;

use crate::live::counters::Counters;
use crate::live::losses::Losses;
use crate::live::selection::{Mapping, Selection};
use crate::live::side::{End, Side};
use crate::live::{Result, Trouble};
use crate::reach::client::PasswordSource;
use crate::reach::endpoint::LoginArguments;
use crate::reach::location::Location;
use crate::reach::locator::Locator;
use crate::reach::tls::TlsArguments;
use crate::{complain, say};
use claim::Claim;
use data::ordered::OrderedSet;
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

Exit status: 0 both sides are equal, 1 the import failed, 3 what is listed is lacking, differs or could not be checked,
4 the source got writes during or after the switch.";

const SAME_SERVER: &str = "the source and the target are the same server";
const DIFFERENT: u8 = 3;
const LATE_WRITES: u8 = 4;
/// Number of cuts in a row after which an import with `--once` gives up.
const MAX_CUTS: u32 = 10;
/// Longest pause after a cut. An attempt that has lasted ten times as long ends a row of cuts.
const MAX_PAUSE: Duration = Duration::from_secs(10);
const TARGET_PASSWORD: PasswordSource = PasswordSource {
    flag: Some("--to-password-file"),
    variable: "DARTER_TO_PASSWORD",
};

#[derive(Debug, clap::Args)]
#[command(after_help = DETAILS)]
pub(super) struct Arguments {
    /// A server, a Sentinel, or any node of a cluster: HOST:PORT, a socket, redis://USER:PASSWORD@HOST:PORT or rediss://.. Or all
    /// servers behind a proxy such as twemproxy. Or RDB files, also compressed ones and s3://..
    #[arg(value_name = "SOURCE", required = true)]
    sources: Vec<String>,
    /// The running Darter, or any node of its cluster: an address or a URL
    #[arg(long, value_name = "TARGET", default_value_t)]
    to: Location,
    /// Copies only this database, or with 3:0 database 3 into database 0. May be repeated
    #[arg(long = "db", value_name = "FROM[:TO]")]
    databases: Vec<Mapping>,
    /// Copies only the keys that match this pattern, and leaves the target's other keys alone. May be repeated
    #[arg(long = "match", value_name = "PATTERN", allow_hyphen_values = true)]
    patterns: Vec<OsString>,
    /// Accepts a target that has data. A server as the source replaces all of it, files only their own keys
    #[arg(long)]
    replace: bool,
    /// Switches as soon as the copy is done, for a source whose writers are stopped
    #[arg(long)]
    once: bool,
    /// Only compares both sides, and lists the keys that differ
    #[arg(long, conflicts_with_all = ["replace", "once", "watch"])]
    verify: bool,
    /// Reads at most this many keys a second. Each KiB of a value counts as one, each time it is read
    #[arg(long, value_name = "KEYS")]
    rate: Option<NonZeroU32>,
    /// Reads a large value although its elements can't be measured, and one of them may make the source evict keys
    #[arg(long)]
    risk_evictions: bool,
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

/// The servers of both sides, and the keys that are copied between them.
struct Route {
    sources: Vec<Locator>,
    target: Locator,
    selection: Selection,
    rate: Option<NonZeroU32>,
    risks_evictions: bool,
}

/// The state that outlasts a cut.
struct Import<'a> {
    arguments: &'a Arguments,
    route: Route,
    switch: Switch,
    claim: Claim,
    needs_survey: bool,
    /// True until a snapshot was asked for. After a cut the source must not fork again.
    may_ask_for_snapshot: bool,
    /// The kinds of losses that the user was told.
    told_losses: OrderedSet<String>,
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
    let target = login.endpoint_with(&arguments.to, TARGET_PASSWORD)?;
    let selection = Selection::new(&arguments.databases, &arguments.patterns)?;
    if arguments
        .sources
        .iter()
        .any(|source| files::is_file(source))
    {
        return files::run(arguments, target, selection);
    }
    let sources = arguments
        .sources
        .iter()
        .map(|text| Ok(Locator::new(arguments.login.endpoint(&text.parse()?)?)));
    let route = Route {
        sources: sources.collect::<Result<_, String>>()?,
        target: Locator::new(target),
        selection,
        rate: arguments.rate,
        risks_evictions: arguments.risk_evictions,
    };
    if arguments.verify {
        let [source, target] = route.connect()?;
        return Ok(verify::run(source, target)?);
    }
    let mut import = Import {
        arguments,
        claim: Claim::new(route.name(), arguments.replace),
        route,
        switch: Switch::listen(arguments.once)?,
        needs_survey: !arguments.no_survey,
        may_ask_for_snapshot: true,
        told_losses: OrderedSet::new(),
    };
    import.run().map_err(|why| {
        if !import.claim.is_held() {
            return why;
        }
        format!(
            "{}. The same command continues the import",
            why.trim_end_matches('.')
        )
    })
}

impl Route {
    /// Tells this import from others, and ends with a blank. Only the same one may go on with a target that has data.
    fn name(&self) -> String {
        let sources = Vec::from_iter(
            self.sources
                .iter()
                .map(|source| source.endpoint.to_string()),
        );
        format!("{}{} ", self.selection, sources.join("+"))
    }

    /// Returns the source and the target.
    fn connect(&self) -> Result<[Side; 2]> {
        let source = Side::connect(&self.sources, End::Source, &self.selection)?;
        let target = Side::connect(
            std::slice::from_ref(&self.target),
            End::Target,
            &self.selection,
        )?;
        let source_ids = source.run_ids();
        let is_shared =
            |node| source.address(node) == target.address(0) && source.identity(node).is_none();
        if target.run_ids().iter().any(|id| source_ids.contains(id))
            || source.nodes().any(is_shared)
        {
            return Err(Trouble::Final(SAME_SERVER.to_owned()));
        }
        if OrderedSet::from_iter(&source_ids).len() < source_ids.len() {
            return Err(Trouble::Final(
                "two of the sources are the same server".to_owned(),
            ));
        }
        let mut source = source.for_reading(self.rate)?;
        source.throttle.risks_evictions = self.risks_evictions;
        Ok([source, target.for_reading(None)?])
    }
}

impl Import<'_> {
    fn run(&mut self) -> Result<ExitCode, String> {
        let mut cuts = 0;
        loop {
            let began = Instant::now();
            let result = self.attempt();
            if began.elapsed() > 10 * MAX_PAUSE && !self.arguments.once {
                cuts = 0;
            }
            let may_go_on = self.claim.is_held() && !(self.arguments.once && cuts == MAX_CUTS);
            match result {
                Ok(status) => return Ok(status),
                Err(Trouble::Cut(why) | Trouble::Unsettled(why)) if may_go_on => {
                    complain(format_args!(
                        "{why}. Connecting again. The switch needs a new comparison of all keys first"
                    ));
                }
                Err(trouble) => return Err(trouble.into()),
            }
            cuts += 1;
            std::thread::sleep(
                MAX_PAUSE
                    .min(Duration::from_secs(cuts.into()))
                    .saturating_sub(began.elapsed()),
            );
        }
    }

    /// Runs the import on new connections, to its end or to the next cut.
    fn attempt(&mut self) -> Result<ExitCode> {
        let [mut source, mut target] = self.route.connect()?;
        source.check_roles()?;
        target.check_roles()?;
        let is_first = !self.claim.is_held();
        self.claim.take(&mut source, &mut target)?;
        if is_first {
            say(
                "The target is in import mode until the switch, or until this tool is stopped. Writes of its other clients are undone",
            );
        }
        let counters = Counters::default().read_again(&mut source)?;
        if self.needs_survey {
            let mut losses = Losses::default();
            copier::survey(&mut source, &mut losses)?;
            losses
                .news(&mut self.told_losses)
                .iter()
                .for_each(|line| say(format_args!("Can't bring {line}")));
            self.needs_survey = false;
        }
        let mut session = Session::begin(
            source,
            target,
            counters,
            &self.switch,
            &mut self.claim,
            &mut self.told_losses,
        )?;
        session.begin_copy(&mut self.may_ask_for_snapshot)?;
        let (verdict, counters) = session.follow_until_switch()?;
        let (mut copier, feed) = session.end();
        self.claim
            .release(&mut copier.target, &self.route.target.endpoint.credentials)?;
        verdict.tell_switch(&self.route.target.endpoint);
        let seconds = self
            .arguments
            .watch
            .unwrap_or(if self.arguments.once { 0 } else { 60 });
        let has_late_writes =
            switch::report_late_writes(&mut copier, &feed, counters, Duration::from_secs(seconds));
        Ok(if has_late_writes {
            ExitCode::from(LATE_WRITES)
        } else {
            verdict.status()
        })
    }
}
