//! CPU for a job while many copies of a recorded job queue keep the server busy.

use std::ops::Range;
use std::time::{Duration, Instant};

use super::rows::{RECORDED, Work};
use super::testbed::{Group, Testbed, Turn, Writes};
use super::{Conditions, cost_cells, median_of, shards, table_of};
use crate::Failure;
use crate::job_queue::{JobQueue, Program};
use crate::machine;
use crate::replay::{Copies, Recorder, Recording};
use crate::running::Running;
use crate::scenario::replication::wait;
use crate::table::{Table, figure};

/// Part of the names of the channels on which Celery announces results. The other queues publish nothing to a subscriber.
const CHANNEL: &str = "celery-task-meta";

/// The copies of one job queue.
struct Load {
    recordings: Vec<Recording>,
    /// The steps of the first copy that are measured. Those before are the start of the program.
    measured: Range<usize>,
    /// Jobs of all copies in these steps.
    jobs: f64,
}

pub(super) fn run(testbed: &Testbed<'_>) -> Result<Table, Failure> {
    let plan = testbed.plan;
    let mut columns = testbed.columns(shards(plan));
    for column in &mut columns {
        column.contestant = column
            .contestant
            .with(&["--databases", &plan.connections.to_string()]);
    }
    if columns[0].contestant.has_shards() {
        return Err("the recording needs a peer with a single thread".into());
    }
    let mut cpu = table_of(
        &columns,
        "saturated: server CPU per job in us (against the best peer)",
    );
    let mut busy = table_of(&columns, "saturated: server CPU in % of a processor");
    let mut conditions = Conditions::begin()?;
    for row in conditions.runnable(plan, RECORDED, &mut cpu) {
        let Work::Jobs(program) = &row.work else {
            return Err(format!("{} is no job queue", row.name).into());
        };
        let groups = testbed.start(&columns, Writes::InMemory)?;
        conditions.note_versions(&groups)?;
        let turns = Load::record(program, &groups[0].primary, plan.length, plan.connections)
            .and_then(|load| load.compare(&groups, plan.rounds))
            .map_err(|why| format!("{}: {why}", row.name))?;
        cpu.row([vec![row.title.to_owned()], cost_cells(&columns, &turns)].concat());
        let shares = turns
            .iter()
            .map(|turns| figure(median_of(turns, |turn| turn.cpu * turn.rate / 1e4)));
        busy.row([row.title.to_owned()].into_iter().chain(shares).collect());
    }
    busy.note(conditions.describe(testbed)?);
    Ok(cpu.followed_by(busy))
}

impl Load {
    fn record(
        program: &Program,
        peer: &Running,
        length: Duration,
        copies: usize,
    ) -> Result<Load, Failure> {
        let mut recorder = Recorder::new(peer)?;
        let mut queue = JobQueue::start_by(recorder.address()?, program, peer)?;
        queue.begin(Duration::ZERO)?;
        recorder.during(|| queue.finish())?;
        let start = recorder.recording().steps();
        let mut jobs = 0.0;
        // Each copy is one step ahead of the one before, so each leaves out that many steps at the ends.
        while recorder.recording().steps() - start < 2 * copies {
            queue.begin(length)?;
            jobs += recorder.during(|| queue.finish())?;
        }
        let recording = recorder.recording();
        let measured = start..recording.steps() - copies;
        let share = measured.len() as f64 / (recording.steps() - start) as f64;
        Ok(Load {
            recordings: (0..copies)
                .map(|copy| recording.numbered(CHANNEL, copy))
                .collect(),
            measured,
            jobs: jobs * share * copies as f64,
        })
    }

    /// Returns the turns of each server, after one that warms it up.
    fn compare(&self, groups: &[Group], rounds: usize) -> Result<Vec<Vec<Turn>>, Failure> {
        let mut all: Vec<Vec<Turn>> = groups.iter().map(|_| Vec::new()).collect();
        for round in 0..=rounds {
            for (Group { primary, .. }, turns) in groups.iter().zip(&mut all) {
                let turn = self
                    .measure(primary)
                    .map_err(|why| format!("{}: {why}", primary.name))?;
                turns.extend((round > 0).then_some(turn));
            }
        }
        Ok(all)
    }

    fn measure(&self, server: &Running) -> Result<Turn, Failure> {
        let mut client = server.connect()?;
        // A blocked worker of the last turn would take a job.
        client.run(&["CLIENT", "KILL", "TYPE", "normal"])?;
        client.run(&["FLUSHALL", "SYNC"])?;
        // Darter frees the keys afterwards, which is no cost of the next jobs.
        wait(server, Instant::now(), || {
            Ok(client.info("memory", "lazyfree_pending_objects") == Some(0))
        })?;
        let mut copies = Copies::new(server.address, &self.recordings)?;
        copies.play_until(self.measured.start)?;
        let server_before = machine::process_time(server.pid())?;
        let own_before = machine::process_time(std::process::id())?;
        let begun = Instant::now();
        copies.play_until(self.measured.end)?;
        let per_job = |time: Duration| time.as_secs_f64() * 1e6 / self.jobs;
        Ok(Turn {
            rate: self.jobs / begun.elapsed().as_secs_f64(),
            cpu: per_job(machine::process_time(server.pid())? - server_before),
            own_cpu: per_job(machine::process_time(std::process::id())? - own_before),
        })
    }
}
