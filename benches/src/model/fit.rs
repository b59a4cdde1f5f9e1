//! Derives the price of each kind of step from the processor time of loads whose steps were counted.

use super::cost::{ByCost, Cost};

/// Number of passes over all prices. Counts such as sleeps and wakes are nearly proportional, so the search is slow to settle.
const PASSES: usize = 20_000;

/// Steps of a process under a load, and the processor time that they took.
#[derive(Clone, Copy, Debug)]
pub struct Observation {
    /// Number of steps of each kind.
    pub counts: ByCost,
    /// Processor time in microseconds, above zero.
    pub time: f64,
}

/// The prices, none of them negative, with the least sum of squared relative errors. A kind that never occurs gets zero.
///
/// Errors are relative, because otherwise the loads without pipelines, whose requests cost 50 times as much, would decide alone.
pub fn prices(observations: &[Observation]) -> ByCost {
    let rows = observations.iter();
    let rows: Vec<ByCost> = rows.map(|it| it.counts.times(1.0 / it.time)).collect();
    let mut unexplained = vec![1.0; rows.len()];
    let mut prices = ByCost::default();
    // Coordinate descent: each price in turn moves to its best value for the current other ones.
    for cost in Cost::ALL.repeat(PASSES) {
        let weight: f64 = rows.iter().map(|row| row[cost] * row[cost]).sum();
        if weight == 0.0 {
            continue;
        }
        let both = rows.iter().zip(&unexplained);
        let pull: f64 = both.map(|(row, rest)| row[cost] * rest).sum();
        let step = (pull / weight).max(-prices[cost]);
        prices[cost] += step;
        for (row, rest) in rows.iter().zip(&mut unexplained) {
            *rest -= step * row[cost];
        }
    }
    prices
}

#[cfg(test)]
mod tests {
    use super::*;

    fn observed(commands: f64, sleeps: f64, wakes: f64, time: f64) -> Observation {
        let counts = [
            (Cost::Command, commands),
            (Cost::Sleep, sleeps),
            (Cost::Wake, wakes),
        ];
        let counts = ByCost::of(&counts);
        Observation { counts, time }
    }

    #[test]
    fn prices_are_recovered_from_similar_counts() {
        let counts = [(1.0, 1.0, 0.9), (64.0, 1.0, 1.0), (1.0, 2.0, 1.5)];
        let loads = counts.map(|(c, s, w)| observed(c, s, w, 0.5 * c + 3.0 * s + 2.0 * w));
        let prices = prices(&loads);
        for (cost, price) in [(Cost::Command, 0.5), (Cost::Sleep, 3.0), (Cost::Wake, 2.0)] {
            assert!((prices[cost] - price).abs() < 1e-3, "{prices:?}");
        }
        assert_eq!(prices[Cost::Message], 0.0);
    }

    #[test]
    fn noise_gives_no_negative_price() {
        let prices = prices(&[observed(1.0, 0.0, 0.0, 1.0), observed(1.0, 1.0, 0.0, 0.9)]);
        assert_eq!(prices[Cost::Sleep], 0.0);
        assert!((0.9..1.0).contains(&prices[Cost::Command]));
    }

    #[test]
    fn cheap_loads_count_as_much_as_expensive_ones() {
        // The best price for 1 and 2 us per command is 1.2, whatever the number of commands.
        let prices = prices(&[observed(1.0, 0.0, 0.0, 1.0), observed(1e3, 0.0, 0.0, 2e3)]);
        assert!((prices[Cost::Command] - 1.2).abs() < 1e-9);
    }
}
