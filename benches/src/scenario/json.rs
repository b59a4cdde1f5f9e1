//! JSON documents: the cost of one field, memory, and how time grows with the size. Servers without JSON are left out.

use std::time::{Duration, Instant};

use super::Plan;
use super::memory::TIME_TO_SETTLE;
use crate::Failure;
use crate::client::{Client, append_request};
use crate::processors::Processors;
use crate::running::Running;
use crate::sample::{Meter, median};
use crate::table::{Table, figure};

/// A name, brackets, and an item in which `#` stands for its number.
type Shape = (&'static str, [char; 2], &'static str);

const RECORDS: Shape = (
    "records",
    ['[', ']'],
    r#"{"id":#,"name":"user#","score":#.5,"active":true,"tags":["a","b"],"address":{"city":"town#"}}"#,
);
const WIDE: Shape = ("wide object", ['{', '}'], r#""field#":"value#""#);
const FLAGS: Shape = ("short members", ['{', '}'], r#""k#":1"#);
const FRACTIONS: Shape = ("fractions", ['[', ']'], "0.#1");
const STRING: Shape = ("string", ['"', '"'], "word#");

/// Commands on 10 KB. The first is the reference.
const FIELDS: [(Shape, &str); 7] = [
    (RECORDS, "GET text"),
    (RECORDS, "JSON.GET doc $[50].address.city"),
    (RECORDS, "JSON.SET doc $[50].address.city \"town#\""),
    (RECORDS, "JSON.NUMINCRBY doc $[50].id 1"),
    (WIDE, "JSON.GET doc $.field222"),
    (WIDE, "JSON.SET doc $.field222 \"value#\""),
    (RECORDS, "JSON.GET doc"),
];

/// Commands on large documents, and how often each runs. `TEXT` stands for the document.
const JOBS: [(Shape, &[(&str, u64)]); 3] = [
    (
        RECORDS,
        &[
            ("JSON.SET doc $ TEXT", 1),
            ("JSON.GET doc", 1),
            ("SAVE", 1),
            ("JSON.NUMINCRBY doc $..id 1", 1),
            ("JSON.DEL doc $[?@.id>5].tags", 1),
            ("JSON.ARRAPPEND doc . #", 20_000),
            ("JSON.ARRINSERT doc . 9 #", 20_000),
            (
                "EVAL return(redis.call('JSON.ARRPOP','doc','.',0)) 0",
                20_000,
            ),
            ("JSON.DEL doc $[::2]", 1),
        ],
    ),
    (
        WIDE,
        &[
            ("JSON.SET doc $ TEXT", 1),
            ("JSON.DEL doc $.field#", 20_000),
            ("JSON.SET doc $.new# 1", 20_000),
        ],
    ),
    (
        STRING,
        &[
            ("JSON.SET doc $ TEXT", 1),
            ("JSON.STRAPPEND doc . \"#\"", 20_000),
        ],
    ),
];

pub(super) fn run(plan: &Plan) -> Result<Table, Failure> {
    let mut costs = Table::new(
        "json: processor time for a document of 10 KB, one shard",
        &["server", "command", "pipeline", "CPU µs", "/ GET"],
    );
    let mut sizes = Table::new(
        "json: used memory, keys included, by length of the text",
        &["server", "shape", "1 KB", "10 KB", "1 MB"],
    );
    let mut times = Table::new(
        "json: CPU µs for a command",
        &["server", "shape", "command", "1 MB", "10 MB", "100 MB"],
    );
    for contestant in &plan.contestants {
        let (server, name) = (
            Running::start(contestant, 1, &Processors::one(0))?,
            &contestant.name,
        );
        if let Err(why) = server.connect()?.ask(&[b"JSON.DEL", b"doc"]) {
            costs.note(format!("{name} is left out: {why}"));
            continue;
        }
        for &pipeline in plan.pipelines.as_deref().unwrap_or(&[1, 16]) {
            let micros = field_costs(plan, &server, pipeline.into())?;
            for ((_, command), own) in FIELDS.iter().zip(&micros) {
                costs.row(vec![
                    name.clone(),
                    command.to_string(),
                    pipeline.to_string(),
                    figure(*own),
                    figure(own / micros[0]),
                ]);
            }
        }
        for shape in [RECORDS, WIDE, FLAGS, FRACTIONS, STRING] {
            let mut cells = vec![name.clone(), shape.0.to_owned()];
            cells.extend(memory_ratios(&server, shape)?.into_iter().map(figure));
            sizes.row(cells);
        }
        for (shape, jobs) in JOBS {
            let mut rows: Vec<_> = jobs
                .iter()
                .map(|(command, _)| vec![name.clone(), shape.0.to_owned(), command.to_string()])
                .collect();
            for megabytes in [1, 10, 100] {
                let (text, mut client) = (text(shape, megabytes * 1_000_000), server.connect()?);
                client.ask(&[b"FLUSHALL", b"SYNC"])?;
                for ((command, count), row) in jobs.iter().zip(&mut rows) {
                    let meter = Meter::start(&server)?;
                    send(&mut client, command, &text, 0, *count)?;
                    row.push(figure(micros_each(meter.stop()?.0, *count)));
                }
            }
            rows.into_iter().for_each(|row| times.row(row));
        }
    }
    Ok(costs.followed_by(sizes.followed_by(times)))
}

/// A document of at least `bytes` bytes.
fn text((_, [open, close], item): Shape, bytes: usize) -> String {
    let (mut text, mut number) = (String::from(open), 0);
    while text.len() < bytes {
        text.extend([&item.replace('#', &number.to_string()), ","]);
        number += 1;
    }
    text.pop();
    text.push(close);
    text
}

/// Sends a command `count` times, with the numbers from `first` on.
fn send(
    client: &mut Client,
    command: &str,
    text: &str,
    first: u64,
    count: u64,
) -> Result<(), Failure> {
    client.send_all(count, &mut |number, batch| {
        let line = command.replace('#', &(first + number).to_string());
        let words = line
            .split(' ')
            .map(|word| if word == "TEXT" { text } else { word });
        append_request(batch, &words.collect::<Vec<_>>());
    })
}

fn micros_each(spent: Duration, count: u64) -> f64 {
    spent.as_secs_f64() * 1e6 / count as f64
}

/// Median processor time in microseconds for each of [`FIELDS`].
fn field_costs(
    plan: &Plan,
    server: &Running,
    pipeline: u64,
) -> Result<[f64; FIELDS.len()], Failure> {
    let (mut client, mut samples) = (server.connect()?, FIELDS.map(|_| Vec::new()));
    for _ in 0..plan.rounds {
        for ((shape, command), samples) in FIELDS.iter().zip(&mut samples) {
            for setup in ["SET text TEXT", "JSON.SET doc $ TEXT"] {
                send(&mut client, setup, &text(*shape, 10_000), 0, 1)?;
            }
            let (meter, start, mut count) = (Meter::start(server)?, Instant::now(), 0);
            while start.elapsed() < plan.length {
                send(&mut client, command, "", count, pipeline)?;
                count += pipeline;
            }
            samples.push(micros_each(meter.stop()?.0, count));
        }
    }
    Ok(samples.map(median))
}

/// Growth of `used_memory` for each byte of 50 MB of documents, in three sizes.
fn memory_ratios(server: &Running, shape: Shape) -> Result<Vec<f64>, Failure> {
    let used = || -> Result<f64, Failure> {
        std::thread::sleep(TIME_TO_SETTLE);
        Ok(server
            .connect()?
            .info("memory", "used_memory")
            .ok_or("INFO has no used_memory")? as f64)
    };
    server.connect()?.ask(&[b"FLUSHALL", b"SYNC"])?;
    let (mut before, mut ratios) = (used()?, Vec::new());
    for bytes in [1000, 10_000, 1_000_000] {
        let (text, count) = (text(shape, bytes), 50_000_000 / bytes);
        send(
            &mut server.connect()?,
            &format!("JSON.SET {bytes}:# $ TEXT"),
            &text,
            0,
            count as u64,
        )?;
        let after = used()?;
        ratios.push((after - before) / (count * text.len()) as f64);
        before = after;
    }
    Ok(ratios)
}
