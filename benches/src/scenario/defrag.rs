//! Memory that returns with `activedefrag` after most keys were deleted, and the latency of a client meanwhile.

use std::time::{Duration, Instant};

use super::Plan;
use crate::Failure;
use crate::client::{Client, append_key, append_request, append_set, spread};
use crate::contestant::Contestant;
use crate::machine;
use crate::processors::Processors;
use crate::running::Running;
use crate::sample::{median, paired};
use crate::table::{Table, figure};

/// The memory counts as returned below this ratio of resident to used memory.
const RETURNED: f64 = 1.5;
const PATIENCE: Duration = Duration::from_secs(60);
/// Percentiles are medians of turns of this length, so that a disturbance by another program spoils only few.
const TURN: Duration = Duration::from_millis(250);
const ACTIVATE: [&[u8]; 4] = [b"CONFIG", b"SET", b"activedefrag", b"yes"];

pub(super) fn run(plan: &Plan) -> Result<Table, Failure> {
    let keys = 3 * plan.keys;
    let title = format!(
        "defrag: 90 % of {keys} values of 20 to 419 B are deleted on one shard; time until RSS is below {RETURNED} x used memory; \
         p99 of a GET loop meanwhile, and on a twin without it"
    );
    let columns = [
        "server",
        "used MiB",
        "RSS before",
        "RSS after",
        "seconds",
        "p99 us",
        "without",
        "p99 x",
    ];
    let mut table = Table::new(&title, &columns);
    for contestant in &plan.contestants {
        // Debian's redis-server is built without the allocator that this needs.
        let trial = Running::start(contestant, 1, &Processors::one(0))?;
        if trial.connect()?.ask(&ACTIVATE).is_err() {
            continue;
        }
        let mut cells = vec![contestant.name.clone()];
        let figures = Processors::one(1).run(|| measure(contestant, keys))?;
        cells.extend(figures.map(figure));
        table.row(cells);
    }
    Ok(table)
}

/// The server takes turns with a twin that is not defragmented. It is suspended meanwhile, and only its own turns count as time.
fn measure(contestant: &Contestant, keys: u64) -> Result<[f64; 7], Failure> {
    let (server, twin) = (thinned(contestant, keys)?, thinned(contestant, keys)?);
    let (mut client, mut twins_client) = (server.connect()?, twin.connect()?);
    let mebibytes = |bytes: u64| bytes as f64 / f64::from(1 << 20);
    let resident = || machine::resident_bytes(server.pid()).map(mebibytes);
    let used = client.info("memory", "used_memory");
    let (used, before) = (
        mebibytes(used.ok_or("INFO has no used_memory")?),
        resident()?,
    );
    client.ask(&ACTIVATE)?;
    let (mut busy, mut quiet, mut time) = (Vec::new(), Vec::new(), Duration::ZERO);
    while resident()? > RETURNED * used && time < PATIENCE {
        let began = Instant::now();
        busy.push(p99_of_turn(&mut client, keys)?);
        time += began.elapsed();
        quiet.push(server.while_suspended(|| p99_of_turn(&mut twins_client, keys))??);
    }
    let (seconds, ratio) = (time.as_secs_f64(), paired(&busy, &quiet, |p99| *p99));
    Ok([
        used,
        before,
        resident()?,
        seconds,
        median(busy),
        median(quiet),
        ratio,
    ])
}

/// Starts a server, fills it, and deletes nine of ten keys.
fn thinned(contestant: &Contestant, keys: u64) -> Result<Running, Failure> {
    let server = Running::start(contestant, 1, &Processors::one(0))?;
    let mut client = server.connect()?;
    // Otherwise the twin would compact, too.
    if contestant.has_shards() {
        client.run(&["CONFIG", "SET", "memory-compaction", "no"])?;
    }
    client.send_all(keys, &mut |number, batch| {
        append_set(
            batch,
            number,
            &[b'v'; 420][..20 + (number * 7 % 400) as usize],
        );
    })?;
    client.send_all(keys, &mut |number, batch| {
        let mut key = Vec::new();
        append_key(&mut key, number);
        let is_kept = spread(number, u64::MAX) < u64::MAX / 10;
        let command = if is_kept { "EXISTS" } else { "DEL" };
        append_request(batch, &[command.as_bytes(), &key]);
    })?;
    Ok(server)
}

/// Reads keys one after the other for a turn. Returns the 99th percentile in microseconds.
fn p99_of_turn(client: &mut Client, keys: u64) -> Result<f64, Failure> {
    let (end, mut times) = (Instant::now() + TURN, Vec::new());
    loop {
        let sent = Instant::now();
        client.get_all(&[spread(times.len() as u64, keys)])?;
        times.push(sent.elapsed());
        if sent > end {
            times.sort_unstable();
            return Ok(times[times.len() * 99 / 100].as_secs_f64() * 1e6);
        }
    }
}
