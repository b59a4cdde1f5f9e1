//! Compares two ways to load a file: blocking reads through the page cache, and direct reads with read-ahead as glommio tasks
//! on a thread of their own. Both copy each byte once, into the consumer's buffer.
//!
//! Usage: `file-reads FILE [ROUNDS]`. The file is only read.

use std::collections::VecDeque;
use std::error::Error;
use std::fs::File;
use std::io::{self, Read};
use std::rc::Rc;
use std::time::Instant;

use glommio::io::DmaFile;
use rustix::fs::{Advice, fadvise};
use rustix::time::{ClockId, clock_gettime};

/// Bytes of a read, as in the reader of snapshots.
const BLOCK: usize = 1 << 20;
const WAYS: [Way; 4] = [
    Way::Blocking,
    Way::Sequential,
    Way::WillNeed(4),
    Way::Direct(4),
];
/// Work of the consumers, in passes over each block.
const PASSES: [usize; 2] = [2, 8];

/// A way to read the file. The numbers are blocks of read-ahead.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Way {
    /// Blocking reads with the kernel's default read-ahead.
    Blocking,
    /// Blocking reads after `POSIX_FADV_SEQUENTIAL`, which doubles it.
    Sequential,
    /// Blocking reads, each of which requests a later block with `POSIX_FADV_WILLNEED`.
    WillNeed(usize),
    /// Direct reads by glommio.
    Direct(usize),
}

/// Stands in for the parser: hashes each block several times.
struct Consumer {
    buffer: Vec<u8>,
    passes: usize,
    hash: u64,
}

impl Consumer {
    fn consume(&mut self) {
        for _ in 0..self.passes {
            for word in self.buffer.as_chunks().0 {
                let mixed = self.hash.rotate_left(5) ^ u64::from_le_bytes(*word);
                self.hash = mixed.wrapping_mul(0x9e37_79b9_7f4a_7c15);
            }
        }
        self.buffer.clear();
    }
}

fn read_blocking(path: &str, way: Way, consumer: &mut Consumer) -> io::Result<()> {
    let file = File::open(path)?;
    if way == Way::Sequential {
        fadvise(&file, 0, None, Advice::Sequential)?;
    }
    for index in 0.. {
        if let Way::WillNeed(depth) = way {
            let at = ((index + depth) * BLOCK) as u64;
            fadvise(
                &file,
                at,
                std::num::NonZero::new(BLOCK as u64),
                Advice::WillNeed,
            )?;
        }
        let mut block = (&file).take(BLOCK as u64);
        if block.read_to_end(&mut consumer.buffer)? == 0 {
            break;
        }
        consumer.consume();
    }
    Ok(())
}

/// A buffer of the executor, which keeps it until the consumer reports that it has been copied.
struct Lent(*const [u8]);

// SAFETY: the bytes don't change while they are lent.
unsafe impl Send for Lent {}

fn read_direct(path: &str, depth: usize, consumer: &mut Consumer) -> io::Result<()> {
    let (lend, blocks) = flume::unbounded();
    let (report, copied) = flume::unbounded();
    let read_ahead = async move || {
        let file = Rc::new(DmaFile::open(path).await?);
        let offsets = (0..file.file_size().await?).step_by(BLOCK);
        let mut reads = offsets.map(|at| {
            let file = file.clone();
            glommio::spawn_local(async move { file.read_at_aligned(at, BLOCK).await })
        });
        let mut started: VecDeque<_> = reads.by_ref().take(depth).collect();
        while let Some(read) = started.pop_front() {
            let block = read.await?;
            started.extend(reads.next());
            if lend.send(Lent(&raw const *block)).is_err() || copied.recv_async().await.is_err() {
                break;
            }
        }
        io::Result::Ok(())
    };
    std::thread::scope(|scope| {
        let reader = scope.spawn(move || {
            let builder = glommio::LocalExecutorBuilder::default();
            let executor = builder.io_memory(2 * depth * BLOCK).make()?;
            executor.run(read_ahead())
        });
        for Lent(block) in blocks {
            // SAFETY: the executor keeps the block until the report below.
            consumer.buffer.extend_from_slice(unsafe { &*block });
            report.send(()).map_err(io::Error::other)?;
            consumer.consume();
        }
        reader
            .join()
            .map_err(|_| io::Error::other("the executor panicked"))?
    })
}

/// Processor time of all threads in seconds.
fn processor_time() -> f64 {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
}

/// Loads the file once. Returns wall time and processor time in seconds, and the consumer's hash.
fn measure(path: &str, is_cached: bool, passes: usize, way: Way) -> io::Result<([f64; 2], u64)> {
    let mut file = File::open(path)?;
    file.sync_all()?;
    if is_cached {
        io::copy(&mut file, &mut io::sink())?;
    } else {
        fadvise(&file, 0, None, Advice::DontNeed)?;
    }
    let mut consumer = Consumer {
        buffer: Vec::with_capacity(BLOCK),
        passes,
        hash: 0,
    };
    let (start, used) = (Instant::now(), processor_time());
    match way {
        Way::Direct(depth) => read_direct(path, depth, &mut consumer)?,
        _ => read_blocking(path, way, &mut consumer)?,
    }
    Ok((
        [start.elapsed().as_secs_f64(), processor_time() - used],
        consumer.hash,
    ))
}

/// Median and range, in milliseconds.
fn summary(seconds: impl Iterator<Item = f64>) -> String {
    let mut all: Vec<f64> = seconds.map(|seconds| seconds * 1e3).collect();
    all.sort_by(f64::total_cmp);
    format!(
        "{:.0} ({:.0} to {:.0})",
        all[all.len() / 2],
        all[0],
        all[all.len() - 1]
    )
}

fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = std::env::args().skip(1);
    let path = arguments.next().ok_or("usage: file-reads FILE [ROUNDS]")?;
    let rounds: usize = arguments.next().map_or(Ok(7), |text| text.parse())?;
    println!("| Passes | Cached | Reads | Wall ms | Processor ms |\n|---|---|---|---|---|");
    for passes in PASSES {
        let mut expected = None;
        for is_cached in [false, true] {
            let mut samples = WAYS.map(|_| Vec::new());
            for turn in 0..rounds.max(1) * WAYS.len() {
                // Each round begins with another contestant.
                let index = (turn + turn / WAYS.len()) % WAYS.len();
                let (times, hash) = measure(&path, is_cached, passes, WAYS[index])?;
                if *expected.get_or_insert(hash) != hash {
                    return Err("two loads have read different bytes".into());
                }
                samples[index].push(times);
            }
            for (way, samples) in WAYS.iter().zip(samples) {
                let [wall, processor] =
                    [0, 1].map(|kind| summary(samples.iter().map(|times| times[kind])));
                println!("| {passes} | {is_cached} | {way:?} | {wall} | {processor} |");
            }
        }
    }
    Ok(())
}
