//! What a request costs on 1 to 64 shards, in counts that depend less on the machine than times do.

use std::time::Instant;

use super::Conditions;
use super::rows::{APPLICATIONS, Row, SETTINGS, SEVERAL_KEYS};
use super::settings::Setting;
use super::testbed::{Clients, Testbed};
use crate::Failure;
use crate::activity::Activity;
use crate::contestant::Contestant;
use crate::running::Running;
use crate::system_calls::SystemCalls;
use crate::table::{Table, figure};
use crate::valgrind::{Totals, Valgrind};

const SHARDS: [u16; 6] = [2, 4, 8, 16, 32, 64];
/// Number of shards on which settings are compared, unless the user names others.
const SHARDS_FOR_SETTINGS: u16 = 16;

/// Largest number of keys. valgrind loads them slowly, and the counts hardly depend on their number.
const KEYS: u64 = 10_000;

/// Counts per request with their names.
type Counts = Vec<(&'static str, f64)>;

pub(super) fn run(testbed: &Testbed<'_>) -> Result<Table, Failure> {
    let (darter, shards) = (testbed.plan.darter()?, testbed.plan.shards(&SHARDS));
    let names: Vec<String> = shards.iter().map(u16::to_string).collect();
    let columns: Vec<&str> = ["load"]
        .into_iter()
        .chain(names.iter().map(String::as_str))
        .collect();
    let mut table = Table::new("counts: per request, by number of shards", &columns);
    let mut conditions = Conditions::begin()?;
    let mut rows = conditions.runnable(testbed.plan, APPLICATIONS, &mut table);
    rows.extend(conditions.runnable(testbed.plan, SEVERAL_KEYS, &mut table));
    let has_perf = SystemCalls::check()
        .inspect_err(|why| table.skip("system calls", why))
        .is_ok();
    let valgrind =
        Valgrind::build().inspect_err(|why| table.skip("instructions and cache lines", why));
    for row in rows {
        let mut by_shards = Vec::new();
        for &shards in &shards {
            let load = Load {
                testbed,
                row,
                shards,
                setting: Setting::Plain,
            };
            let mut counts = load.count_natively(darter, has_perf)?;
            if let Ok(valgrind) = &valgrind {
                let (totals, activity) = load.count_under_valgrind(&valgrind.around(darter))?;
                counts.extend([
                    ("instructions", totals.instructions),
                    ("shared cache lines", totals.lines),
                    ("messages under valgrind", activity.messages),
                ]);
            }
            by_shards.push(counts);
        }
        for (at, (name, _)) in by_shards[0].iter().enumerate() {
            let cells = by_shards.iter().map(|counts| figure(counts[at].1));
            table.row(
                [format!("{}: {name}", row.title)]
                    .into_iter()
                    .chain(cells)
                    .collect(),
            );
        }
    }
    if let Ok(valgrind) = &valgrind {
        for row in conditions.runnable(testbed.plan, SETTINGS, &mut table) {
            for &shards in &testbed.plan.shards(&[SHARDS_FOR_SETTINGS])[1..] {
                table = table.followed_by(compare_settings(
                    testbed,
                    &valgrind.around(darter),
                    row,
                    shards,
                )?);
            }
        }
    }
    table.note(conditions.describe(testbed)?);
    Ok(table)
}

/// The shared cache lines of `row` with each setting, while all cores are in use.
fn compare_settings(
    testbed: &Testbed<'_>,
    darter: &Contestant,
    row: &Row,
    shards: u16,
) -> Result<Table, Failure> {
    let title = format!("counts: per request on {shards} shards; {}", row.title);
    let columns = [
        "setting",
        "messages",
        "loans",
        "shared cache lines",
        "without the log",
        "ratio",
    ];
    let mut table = Table::new(&title, &columns);
    let darter = darter.with(&["--serving-cores", &shards.to_string()]);
    let mut reference = None;
    for (setting, name) in Setting::ALL {
        let load = Load {
            testbed,
            row,
            shards,
            setting,
        };
        let (totals, activity) = load.count_under_valgrind(&darter)?;
        let lines = totals.lines - setting.lines_of_log();
        let ratio = lines / *reference.get_or_insert(lines);
        let cells = [
            activity.messages,
            activity.loans,
            totals.lines,
            lines,
            ratio,
        ]
        .map(figure);
        table.row([name.to_owned()].into_iter().chain(cells).collect());
    }
    Ok(table)
}

/// A row on a number of shards.
struct Load<'a> {
    testbed: &'a Testbed<'a>,
    row: &'a Row,
    shards: u16,
    setting: Setting,
}

impl Load<'_> {
    fn count_natively(&self, darter: &Contestant, has_perf: bool) -> Result<Counts, Failure> {
        let server = self.start(darter)?;
        let (mut observer, mut clients) = (server.connect()?, self.warm_clients(&server)?);
        let before = Activity::read(&server, &mut observer)?;
        let calls = has_perf
            .then(|| SystemCalls::start(server.pid()))
            .transpose()?;
        let requests = self.run(&mut clients)?;
        let calls = calls.map(SystemCalls::stop).transpose()?;
        let each = Activity::read(&server, &mut observer)?.since(before, requests);
        let mut counts = vec![
            ("messages", each.messages),
            ("wake-ups", each.wakes),
            ("sleeps", each.sleeps),
            ("loans", each.loans),
        ];
        counts.extend(calls.map(|calls| ("system calls", calls as f64 / requests)));
        Ok(counts)
    }

    /// The counts for one request.
    fn count_under_valgrind(&self, darter: &Contestant) -> Result<(Totals, Activity), Failure> {
        let server = self.start(darter)?;
        let (mut observer, mut clients) = (server.connect()?, self.warm_clients(&server)?);
        // INFO is expensive, so it is read before and after the other counts.
        let before = Activity::read(&server, &mut observer)?;
        let read = || Totals::read(server.pid()).map(|totals| (totals, Instant::now()));
        let (first, first_time) = read()?;
        std::thread::sleep(self.testbed.plan.length);
        let (rested, rested_time) = read()?;
        let requests = self.run(&mut clients)?;
        let (last, last_time) = read()?;
        let activity = Activity::read(&server, &mut observer)?.since(before, requests);
        // Timers run at full speed while requests are much slower, so the work of the idle server is subtracted.
        let pauses = (last_time - rested_time).div_duration_f64(rested_time - first_time);
        let each = |count: fn(Totals) -> f64| {
            let idle = (count(rested) - count(first)) * pauses;
            (count(last) - count(rested) - idle).max(0.0) / requests
        };
        let totals = Totals {
            instructions: each(|totals| totals.instructions),
            lines: each(|totals| totals.lines),
        };
        Ok((totals, activity))
    }

    fn start(&self, darter: &Contestant) -> Result<Running, Failure> {
        let Testbed {
            network,
            server_processors,
            ..
        } = self.testbed;
        network.servers.start(
            &darter.with(self.setting.options()),
            self.shards,
            server_processors,
        )
    }

    /// Clients that have run once: valgrind has then translated the code, and each core has compiled the scripts.
    fn warm_clients<'s>(&self, server: &'s Running) -> Result<Clients<'s>, Failure> {
        let keys = self.testbed.plan.keys.min(KEYS);
        self.setting.before_keys(server)?;
        let mut clients = self.testbed.clients(&self.row.work, server, keys)?;
        self.setting.after_keys(server)?;
        self.run(&mut clients)?;
        Ok(clients)
    }

    /// Runs all rounds, and returns the number of requests.
    fn run(&self, clients: &mut Clients<'_>) -> Result<f64, Failure> {
        let plan = self.testbed.plan;
        (0..plan.rounds)
            .map(|_| Ok(clients.run(plan.length)?.requests))
            .sum()
    }
}
