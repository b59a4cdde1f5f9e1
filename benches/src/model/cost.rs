//! The steps that take time, and a figure for each of them.

use std::ops::{Index, IndexMut};

/// A kind of step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cost {
    /// A core receives a pipeline and sends its replies.
    Pipeline,
    /// A core parses and runs a command.
    Command,
    /// Additional work for a command that runs on another core, on both cores.
    Forward,
    /// A message of any length is sent and received.
    Message,
    /// A tick without work.
    Tick,
    /// A tick checks the flag and the rings of one other core.
    Scan,
    /// A thread goes to sleep and resumes.
    Sleep,
    /// A thread wakes another one.
    Wake,
    /// A core that resumes refills the caches that other cores on the same processors have used. It has none of these steps on a
    /// processor of its own, and one more for each doubling of the cores otherwise; see [`refills_per_sleep`].
    Refill,
    /// A local client sends a pipeline and receives its replies.
    ClientPipeline,
    /// A local client encodes a command.
    ClientCommand,
    /// Time from a wake-up until the thread can run. It takes no processor time.
    WakeDelay,
    /// A core reads a cache line that a distant core has written.
    Transfer,
}

impl Cost {
    /// All kinds of steps.
    pub const ALL: [Cost; 13] = [
        Cost::Pipeline,
        Cost::Command,
        Cost::Forward,
        Cost::Message,
        Cost::Tick,
        Cost::Scan,
        Cost::Sleep,
        Cost::Wake,
        Cost::Refill,
        Cost::ClientPipeline,
        Cost::ClientCommand,
        Cost::WakeDelay,
        Cost::Transfer,
    ];

    /// Name in tables.
    pub fn name(self) -> &'static str {
        match self {
            Cost::Pipeline => "pipeline",
            Cost::Command => "command",
            Cost::Forward => "forward",
            Cost::Message => "message",
            Cost::Tick => "tick",
            Cost::Scan => "scan",
            Cost::Sleep => "sleep",
            Cost::Wake => "wake",
            Cost::Refill => "refill",
            Cost::ClientPipeline => "client pipeline",
            Cost::ClientCommand => "client command",
            Cost::WakeDelay => "wake delay",
            Cost::Transfer => "transfer",
        }
    }
}

/// Steps of [`Cost::Refill`] after each sleep, if this number of active cores share the processors. The logarithm is an
/// assumption: each further core evicts less than the one before.
pub fn refills_per_sleep(cores: usize) -> f64 {
    (cores as f64).log2()
}

/// A figure for each kind of step: its price in microseconds, or its count.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct ByCost([f64; Cost::ALL.len()]);

impl ByCost {
    /// These figures, and zero for all other kinds.
    pub fn of(figures: &[(Cost, f64)]) -> Self {
        let mut all = ByCost::default();
        for &(cost, figure) in figures {
            all[cost] = figure;
        }
        all
    }

    /// Time that these counts take at `prices`, in microseconds.
    pub fn time(&self, prices: &ByCost) -> f64 {
        let both = self.0.iter().zip(prices.0);
        both.map(|(count, price)| count * price).sum()
    }

    /// Each figure multiplied by `factor`.
    pub fn times(&self, factor: f64) -> Self {
        ByCost(self.0.map(|figure| figure * factor))
    }

    /// Adds each figure of `other`.
    pub fn add(&mut self, other: &ByCost) {
        for (figure, more) in self.0.iter_mut().zip(other.0) {
            *figure += more;
        }
    }
}

impl Index<Cost> for ByCost {
    type Output = f64;

    fn index(&self, cost: Cost) -> &f64 {
        &self.0[cost as usize]
    }
}

impl IndexMut<Cost> for ByCost {
    fn index_mut(&mut self, cost: Cost) -> &mut f64 {
        &mut self.0[cost as usize]
    }
}
