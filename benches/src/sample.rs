//! Measurement of a load on a server, and the median of several.

use std::time::{Duration, Instant};

use crate::Failure;
use crate::machine;
use crate::redis_benchmark::{Load, Seen};
use crate::running::Running;

/// Number of requests that warm the server up and determine its speed.
const WARM_UP: u64 = 50_000;

/// Results of a measurement.
#[derive(Clone, Copy, Debug)]
pub struct Sample {
    /// Results of the client.
    pub seen: Seen,
    /// User and system time of the server per request, in microseconds.
    pub cpu: f64,
    /// Share of all processors used by unrelated programs, from 0 to 1. Results are more reliable if it is low.
    pub others: f64,
}

impl Sample {
    /// Warms `server` up with `load`, then measures it for about `length`.
    ///
    /// # Errors
    /// redis-benchmark fails.
    pub fn take(server: &Running, load: &Load, length: Duration) -> Result<Self, Failure> {
        Sample::of_requests(server, load, Sample::requests_for(server, load, length)?)
    }

    /// Warms `server` up with `load`. Returns the number of requests that take about `length`.
    ///
    /// # Errors
    /// redis-benchmark fails.
    pub fn requests_for(server: &Running, load: &Load, length: Duration) -> Result<u64, Failure> {
        let warm_up = load.run(server, WARM_UP)?;
        Ok((warm_up.rate * length.as_secs_f64()).max(WARM_UP as f64) as u64)
    }

    /// Measures `server` for this number of requests, without warming it up.
    ///
    /// # Errors
    /// redis-benchmark fails.
    pub fn of_requests(server: &Running, load: &Load, requests: u64) -> Result<Self, Failure> {
        let meter = Meter::start(server)?;
        let seen = load.run(server, requests)?;
        let (spent, others) = meter.stop()?;
        Ok(Sample {
            seen,
            cpu: spent.as_secs_f64() * 1e6 / requests as f64,
            others,
        })
    }

    /// Separate median of each value, over the half of `samples` with the lowest share of other processes.
    pub fn quiet(mut samples: Vec<Sample>) -> Self {
        samples.sort_by(|one, other| one.others.total_cmp(&other.others));
        samples.truncate(samples.len().div_ceil(2));
        Sample::median(&samples)
    }

    /// Separate median of each value. `samples` must not be empty.
    pub fn median(samples: &[Sample]) -> Self {
        let of = |figure: fn(&Sample) -> f64| median(samples.iter().map(figure).collect());
        Sample {
            seen: Seen {
                rate: of(|sample| sample.seen.rate),
                p50: of(|sample| sample.seen.p50),
                p99: of(|sample| sample.seen.p99),
                p999: of(|sample| sample.seen.p999),
            },
            cpu: of(|sample| sample.cpu),
            others: of(|sample| sample.others),
        }
    }
}

/// Median; the mean of the two middle values if their number is even, NaN if there are none.
pub fn median(mut figures: Vec<f64>) -> f64 {
    figures.sort_by(f64::total_cmp);
    let half = figures.len() / 2;
    match figures.len() {
        0 => f64::NAN,
        odd if odd % 2 == 1 => figures[half],
        _ => (figures[half - 1] + figures[half]) / 2.0,
    }
}

/// Median of the ratios of a figure in `ours` to that in `theirs`, round by round. The machine's speed changes less within a round
/// than between rounds.
pub fn paired<T>(ours: &[T], theirs: &[T], figure: impl Fn(&T) -> f64) -> f64 {
    let pairs = ours.iter().zip(theirs);
    median(pairs.map(|(a, b)| figure(a) / figure(b)).collect())
}

/// Measures the processor time of a server, of its client and of unrelated programs. The client may be this process or its
/// children.
pub struct Meter {
    pid: u32,
    begun: Instant,
    server: Duration,
    client: Duration,
    busy: Duration,
}

impl Meter {
    /// Starts measuring `server`.
    ///
    /// # Errors
    /// The server has ended.
    pub fn start(server: &Running) -> Result<Self, Failure> {
        let pid = server.pid();
        let (server, client) = (machine::process_time(pid)?, Meter::client()?);
        Ok(Meter {
            pid,
            begun: Instant::now(),
            server,
            client,
            busy: machine::busy_time()?,
        })
    }

    /// Processor time of the server, and the share of all processors that unrelated programs used.
    ///
    /// # Errors
    /// The server has ended.
    pub fn stop(&self) -> Result<(Duration, f64), Failure> {
        let server = machine::process_time(self.pid)?.saturating_sub(self.server);
        let client = Meter::client()?.saturating_sub(self.client);
        let others = machine::busy_time()?
            .saturating_sub(self.busy)
            .saturating_sub(server)
            .saturating_sub(client);
        let processors = machine::processors()? as f64;
        Ok((
            server,
            others.as_secs_f64() / (self.begun.elapsed().as_secs_f64() * processors),
        ))
    }

    fn client() -> Result<Duration, Failure> {
        Ok(machine::ended_children_time()? + machine::process_time(std::process::id())?)
    }
}

#[cfg(test)]
mod tests {
    use super::{Sample, Seen, median};

    #[test]
    fn disturbed_stretches_do_not_count() {
        let sample = |rate, others| Sample {
            seen: Seen {
                rate,
                p50: 1.0,
                p99: 1.0,
                p999: 1.0,
            },
            cpu: 1.0,
            others,
        };
        let samples = vec![
            sample(9.0, 0.5),
            sample(2.0, 0.0),
            sample(4.0, 0.1),
            sample(8.0, 0.2),
        ];
        assert_eq!(Sample::quiet(samples).seen.rate, 3.0);
    }

    #[test]
    fn the_median_is_in_the_middle() {
        assert_eq!(median(vec![3.0, 1.0, 2.0]), 2.0);
        assert_eq!(median(vec![4.0, 1.0, 2.0, 3.0]), 2.5);
        assert!(median(Vec::new()).is_nan());
    }
}
