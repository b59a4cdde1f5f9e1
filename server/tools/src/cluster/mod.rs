//! `darter cluster`: plans atomic moves of slots, and runs them one after the other. It keeps no state, so it can be repeated after
//! an interruption at any point.

mod agreement;
mod plan;
mod room;

use super::progress::{ProgressLine, parts_of};
use super::reach::client::text_of;
use super::reach::endpoint::LoginArguments;
use super::reach::identity::{Identity, others_at};
use super::reach::location::Location;
use super::reach::primaries::{Finder, Primary, Report};
use super::{complain, say};
use cluster::slots::SlotSet;
use plan::Move;
use std::num::NonZeroUsize;
use std::thread::sleep;
use std::time::Duration;

/// Interval between two questions about a move.
const POLL: Duration = Duration::from_millis(20);
/// Pause before the first repetition. It doubles with each further one, so that a failover can end meanwhile.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug, clap::Subcommand)]
pub(super) enum Arguments {
    /// Gives all primaries the same number of slots, also empty ones
    Rebalance {
        /// HOST:PORT or URL of any node
        #[arg(default_value_t)]
        node: Location,
        #[command(flatten)]
        options: Options,
    },
    /// Moves all slots of a primary to the others that have slots
    Drain {
        /// HOST:PORT or URL of that primary
        node: Location,
        /// Also gives slots to primaries that have none
        #[arg(long)]
        use_empty: bool,
        #[command(flatten)]
        options: Options,
    },
}

#[derive(Debug, clap::Args)]
pub(super) struct Options {
    /// Prints the moves, and changes nothing
    #[arg(long)]
    dry_run: bool,
    /// Largest number of slots in one move
    #[arg(long, value_name = "COUNT", default_value = "1024")]
    slots_per_move: NonZeroUsize,
    /// Number of times in a row that it plans anew after a failure
    #[arg(long, value_name = "COUNT", default_value = "5")]
    retries: u8,
    /// Also moves slots to a node that evicts keys for them
    #[arg(long)]
    risk_evictions: bool,
    /// Also moves slots to a node that differs from their owner in users, or in parameters that must agree
    #[arg(long)]
    ignore_differences: bool,
    #[command(flatten)]
    login: LoginArguments,
}

struct Run<'a> {
    node: &'a Location,
    drains: bool,
    uses_empty: bool,
    options: &'a Options,
    finder: Finder<'a>,
    progress: ProgressLine,
    moved: usize,
    /// Failures since the last success. None if the next one is final: before the first move, and after a cancellation.
    failures: Option<u8>,
}

pub(super) fn run(arguments: &Arguments) -> Result<(), String> {
    let (Arguments::Rebalance { node, options } | Arguments::Drain { node, options, .. }) =
        arguments;
    let endpoint = options.login.endpoint(node)?;
    let mut client = endpoint.connect()?.client;
    let finder = Finder::new(&mut client, &endpoint.credentials)?;
    let drains = matches!(arguments, Arguments::Drain { .. });
    if drains
        && let Some(reached) = Identity::of(&mut client)?
        && !others_at(client.address(), &endpoint.credentials, &reached).is_empty()
    {
        return Err(format!(
            "{node} leads to several nodes: name the primary by its own address"
        ));
    }
    drop(client);
    let mut run = Run {
        node,
        drains,
        uses_empty: matches!(
            arguments,
            Arguments::Drain {
                use_empty: true,
                ..
            }
        ),
        options,
        finder,
        progress: ProgressLine::new(),
        moved: 0,
        failures: None,
    };
    while let Err(why) = run.attempt() {
        let Some(failures) = run.failures.filter(|it| *it < options.retries) else {
            return Err(why);
        };
        run.progress.clear();
        complain(format_args!("{}. Trying again", why.trim_end_matches('.')));
        sleep(RETRY_PAUSE * (1 << failures.min(5)));
        run.failures = Some(failures + 1);
    }
    run.progress.clear();
    let verb = if options.dry_run {
        "would move"
    } else {
        "moved"
    };
    say(format_args!("{} slots {verb}", run.moved));
    Ok(())
}

impl Run<'_> {
    fn attempt(&mut self) -> Result<(), String> {
        let mut primaries = self.finder.primaries()?;
        let moves = self.plan(&mut primaries)?;
        let total = self.moved + moves.iter().map(|it| it.slots.len()).sum::<usize>();
        if !self.options.ignore_differences {
            agreement::check(&mut primaries, &moves)?;
        }
        let guards_keys = !self.options.risk_evictions && !self.options.dry_run;
        if guards_keys {
            room::check(&mut primaries, &moves)?;
        }
        for one in &moves {
            let evictions = guards_keys.then(|| room::evictions(&mut primaries[one.target]));
            let evictions = evictions.transpose()?;
            if !self.options.dry_run {
                self.carry_out(&mut primaries, one, total)?;
                self.failures = Some(0);
            }
            self.moved += one.slots.len();
            let [source, target] = [one.source, one.target].map(|at| &primaries[at].address);
            self.progress.say(format_args!(
                "{source} -> {target}: {}",
                one.slots.text(" ")
            ));
            if let Some(before) = evictions
                && before != room::evictions(&mut primaries[one.target])?
            {
                self.failures = None;
                return Err(room::has_evicted(&primaries[one.target]));
            }
        }
        // A primary with keys can't be removed.
        for Primary { client, .. } in primaries
            .iter_mut()
            .filter(|it| it.is_named && self.drains && !self.options.dry_run)
        {
            while client.info("keyspace", "db0")?.is_some()
                && client.info("replication", "role")?.as_deref() == Some("master")
                && matches!(
                    client.ask(&["DBSIZE"])?,
                    data::resp::value::Value::Integer(0)
                )
            {
                self.progress.show_server("Deleting the moved keys");
                sleep(POLL);
            }
        }
        Ok(())
    }

    fn plan(&mut self, primaries: &mut [Primary]) -> Result<Vec<Move>, String> {
        for primary in primaries.iter_mut() {
            while !primary.reports()?.iter().all(Report::is_over) {
                self.progress.show_server("Waiting for an earlier move");
                sleep(POLL);
            }
        }
        let owned = primaries
            .iter_mut()
            .map(Primary::slots)
            .collect::<Result<Vec<_>, _>>()?;
        let covered = owned
            .iter()
            .fold(SlotSet::default(), |all, slots| all.union(slots));
        if covered.is_empty() || covered.len() != owned.iter().map(SlotSet::len).sum::<usize>() {
            return Err("the primaries have no slots, or disagree about them: see redis-cli --cluster check".to_owned());
        }
        let shares = match primaries.iter().position(|it| it.is_named) {
            _ if !self.drains => plan::even_shares(&owned),
            // A drained primary becomes one.
            None => {
                self.progress
                    .say(format_args!("{} is a replica, and has no slots", self.node));
                return Ok(Vec::new());
            }
            Some(_) if owned.len() == 1 => {
                return Err(format!("{} is the only primary", self.node));
            }
            Some(drained) => plan::shares_without(&owned, drained, self.uses_empty)
                .ok_or("the other primaries are empty: add --use-empty to fill them")?,
        };
        Ok(plan::moves(
            &owned,
            &shares,
            self.options.slots_per_move.get(),
        ))
    }

    fn carry_out(
        &mut self,
        primaries: &mut [Primary],
        one: &Move,
        total: usize,
    ) -> Result<(), String> {
        let (target, ranges) = (primaries[one.target].id, one.slots.text(" "));
        let source = &mut primaries[one.source];
        let command = format!("CLUSTER MIGRATESLOTS SLOTSRANGE {ranges} NODE {target}");
        self.failures.get_or_insert(0);
        text_of(
            source
                .client
                .ask(&command.split([' ', '-']).collect::<Vec<_>>())?,
        )?;
        let mut copied = 0_u64;
        loop {
            let report = source
                .reports()?
                .into_iter()
                .find(|it| it.field("slot_ranges") == ranges);
            let report =
                report.ok_or_else(|| format!("{} has forgotten the move", source.address))?;
            let (part, whole) = match report.field("state") {
                "success" => return Ok(()),
                "failed" => {
                    return Err(format!(
                        "the move from {} has failed: {}",
                        source.address,
                        report.field("message")
                    ));
                }
                "cancelled" => {
                    self.failures = None;
                    return Err(format!("the move from {} was cancelled", source.address));
                }

                "snapshotting" if self.progress.is_due() => {
                    parts_of(&text_of(source.client.ask(&["INFO", "persistence"])?)?)
                        .unwrap_or((0, 1))
                }
                "connecting" | "snapshotting" => (0, 1),
                _ => (1, 1),
            };
            // The last quarter stands for the steps after the copy.
            copied = copied
                .max((one.slots.len() as u64 * 3 / 4).saturating_mul(part.min(whole)) / whole);
            self.progress
                .show("Moving slots", self.moved as u64 + copied, total as u64);
            sleep(POLL);
        }
    }
}
