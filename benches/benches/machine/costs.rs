//! Measures the table of costs on two processors of the real machine.

use std::hint::{black_box, spin_loop};
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::sync::Barrier;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::time::{Duration, Instant};

use darter_benches::Failure;
use darter_benches::processors::Processors;
use runtime::load::running_time;
use runtime::simulation::Costs;
use rustix::event::{EventfdFlags, eventfd};

/// Assumed factor by which a cache line takes longer from the other socket, on two Xeon 8275CL: github.com/nviennot/core-to-core-latency.
const OTHER_SOCKET: f64 = 2.8;

fn fields(costs: &mut Costs) -> [(&'static str, &mut f64); 11] {
    [
        ("system_call", &mut costs.system_call),
        ("send", &mut costs.send),
        ("receive", &mut costs.receive),
        ("byte", &mut costs.byte),
        ("connection", &mut costs.connection),
        ("wake", &mut costs.wake),
        ("sleep", &mut costs.sleep),
        ("wake_delay", &mut costs.wake_delay),
        ("miss", &mut costs.miss),
        ("line", &mut costs.line),
        ("other_socket", &mut costs.other_socket),
    ]
}

/// The costs in the form that [`given_or_measured`] reads.
pub(crate) fn text(mut costs: Costs) -> String {
    let pairs = fields(&mut costs).map(|(name, value)| {
        let decimals = if *value < 10.0 { 2 } else { 0 };
        format!("{name}:{value:.decimals$}")
    });
    pairs.join(",")
}

/// Reads costs such as `send:5000,miss:80`, and measures the others.
pub(crate) fn given_or_measured(text: &str) -> Result<Costs, Failure> {
    let mut costs = Costs::default();
    let mut given = fields(&mut costs).map(|(name, _)| (name, None));
    for pair in text.split_terminator(',') {
        let wrong = || format!("costs takes pairs as they are printed, not {pair}");
        let (name, value) = pair.split_once(':').ok_or_else(wrong)?;
        let entry = given.iter_mut().find(|entry| entry.0 == name);
        entry.ok_or_else(wrong)?.1 = Some(value.parse().map_err(|_| wrong())?);
    }
    if given.iter().any(|(_, value)| value.is_none()) {
        costs = measure()?;
    }
    for ((_, field), (_, value)) in fields(&mut costs).into_iter().zip(given) {
        *field = value.unwrap_or(*field);
    }
    Ok(costs)
}

fn measure() -> Result<Costs, Failure> {
    const CALLS: u32 = 100_000;
    const LONG: usize = 4096;
    let short = sockets(1)?;
    let long = sockets(LONG)?;
    let miss = exchange_lines(0)?;
    Ok(Costs {
        system_call: nanos(|| (0..CALLS).for_each(|_| _ = black_box(rustix::process::getppid())))
            / f64::from(CALLS),
        send: short.send,
        receive: short.receive,
        byte: (long.send + long.receive - short.send - short.receive).max(0.0) / (2 * LONG) as f64,
        connection: connections()?,
        miss,
        line: (exchange_lines(256)? - miss) / 256.0,
        other_socket: OTHER_SOCKET,
        ..wake_ups()?
    })
}

/// A mean would include the rounds in which another program has had one of the processors.
fn median(mut samples: Vec<f64>) -> f64 {
    samples.sort_by(f64::total_cmp);
    samples[samples.len() / 2]
}

/// Half of the time for both ends of a connection, as over loopback each does a part of the other's work.
fn connections() -> Result<f64, Failure> {
    const COUNT: u32 = 1000;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let address = listener.local_addr()?;
    let before = running_time();
    for _ in 0..COUNT {
        drop((TcpStream::connect(address)?, listener.accept()?));
    }
    Ok((running_time() - before).as_nanos() as f64 / f64::from(2 * COUNT))
}

/// The processor time of `work`.
fn nanos(work: impl FnOnce()) -> f64 {
    let before = running_time();
    work();
    (running_time() - before).as_nanos() as f64
}

/// Runs `work` with 0 and with 1 at once, on two processors.
fn on_both<T: Send>(work: impl Fn(usize) -> T + Sync) -> Result<[T; 2], Failure> {
    let processors = Processors::allowed()?.each();
    if processors.len() < 2 {
        return Err("the costs can be measured only on two processors".into());
    }
    let run = |side: usize| processors[side].run::<_, Failure>(|| Ok(work(side)));
    std::thread::scope(|scope| {
        let other = scope.spawn(|| run(1));
        Ok([
            run(0)?,
            other.join().expect("the other side does not panic")?,
        ])
    })
}

/// The costs of sends and receptions of `bytes`, among enough connections that each is out of the cache.
fn sockets(bytes: usize) -> Result<Costs, Failure> {
    const CONNECTIONS: usize = 256;
    const ROUNDS: usize = 30;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let mut pairs = Vec::new();
    for _ in 0..CONNECTIONS {
        let pair = [
            TcpStream::connect(listener.local_addr()?)?,
            listener.accept()?.0,
        ];
        pair.iter().try_for_each(|end| end.set_nodelay(true))?;
        pairs.push(pair);
    }
    let barrier = Barrier::new(2);
    let [total, _] = on_both(|side| {
        let mut total = Costs::default();
        let mut buffer = vec![0; bytes];
        let ends = || pairs.iter().map(|pair| &pair[side]);
        for turn in 0..2 * ROUNDS {
            if turn % 2 == side {
                total.send += nanos(|| {
                    ends().for_each(|mut end| end.write_all(&buffer).expect("the peer is open"))
                });
                barrier.wait();
            } else {
                barrier.wait();
                total.receive += nanos(|| {
                    ends()
                        .for_each(|mut end| end.read_exact(&mut buffer).expect("the peer has sent"))
                });
            }
        }
        total
    })?;
    Ok(total.times(1.0 / (CONNECTIONS * ROUNDS) as f64))
}

/// The time in which a processor sees its turn, reads `count` cache lines of the other, and overwrites as many that the other
/// has read.
fn exchange_lines(count: usize) -> Result<f64, Failure> {
    const ROUNDS: u64 = 50;
    const TURNS: u64 = 200;
    #[derive(Default)]
    #[repr(align(64))]
    struct Line(AtomicU64);
    let current = Line::default();
    let lines: [Vec<Line>; 2] = [(); 2].map(|()| (0..count).map(|_| Line::default()).collect());
    let round = |side: usize, first: u64| {
        nanos(|| {
            for turn in (first + side as u64..first + TURNS).step_by(2) {
                while current.0.load(Acquire) != turn {
                    spin_loop();
                }
                black_box(
                    lines[1 - side]
                        .iter()
                        .map(|line| line.0.load(Relaxed))
                        .sum::<u64>(),
                );
                lines[side]
                    .iter()
                    .for_each(|line| line.0.store(turn, Relaxed));
                current.0.store(turn + 1, Release);
            }
        })
    };
    let times = on_both(|side| median((0..ROUNDS).map(|it| round(side, it * TURNS)).collect()))?;
    Ok(times[0].min(times[1]) / TURNS as f64)
}

/// The costs of waking a thread that sleeps on an idle processor.
fn wake_ups() -> Result<Costs, Failure> {
    const ROUNDS: u64 = 1000;
    let signal = eventfd(0, EventfdFlags::CLOEXEC)?;
    let woken = AtomicU64::new(0);
    let start = Instant::now();
    let now = || start.elapsed().as_nanos() as u64;
    let [(calls, delays, _), (_, _, sleeps)] = on_both(|side| {
        let began = running_time();
        let (mut calls, mut delays) = (Vec::new(), Vec::new());
        for _ in 0..ROUNDS {
            if side == 1 {
                rustix::io::read(&signal, &mut [0; 8]).expect("an eventfd can be read");
                woken.store(now(), Release);
                continue;
            }
            let asleep = Instant::now() + Duration::from_micros(100);
            while Instant::now() < asleep {}
            let called = now();
            rustix::io::write(&signal, &1_u64.to_ne_bytes()).expect("an eventfd can be written");
            calls.push((now() - called) as f64);
            while woken.load(Acquire) < called {
                spin_loop();
            }
            delays.push((woken.load(Acquire) - called) as f64);
        }
        (calls, delays, running_time() - began)
    })?;
    Ok(Costs {
        wake: median(calls),
        sleep: sleeps.as_nanos() as f64 / ROUNDS as f64,
        wake_delay: median(delays),
        ..Costs::default()
    })
}
