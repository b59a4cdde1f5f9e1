//! GROUPBY and its reducers. A partial group travels as rows, too: its keys, and then a list with the
//! state of each reducer. A large state takes several rows, so that each can be merged in a moment.

use std::collections::BTreeMap;
use std::hash::BuildHasher;

use data::ids::Column;

use super::{ENTRY_BYTES, KEEP, Row, SortKey, check_size};
use crate::Budget;
use crate::error::{Result, error};
use crate::expression::Value;

/// Most values of one reducer in a partial row.
const CHUNK: usize = 128;
/// Most groups of one row. Several lists among its keys multiply their lengths.
const MAX_COMBINATIONS: usize = 1 << 16;

#[derive(Clone)]
pub(crate) struct Grouping {
    pub keys: Vec<usize>,
    pub reducers: Vec<Reducer>,
}

impl Grouping {
    /// The columns that it reads.
    pub(super) fn columns(&self) -> Vec<usize> {
        let mut columns = self.keys.clone();
        for reducer in &self.reducers {
            if let Some(column) = reducer.column {
                columns.push(column);
            }
            if let Reduction::First(Some(key)) = reducer.reduction {
                columns.push(key.column);
            }
        }
        columns
    }

    /// True if all reducers only take numbers, and need no more memory for more of them.
    pub(crate) fn is_plain(&self) -> bool {
        self.reducers
            .iter()
            .all(|it| matches!(State::new(it), State::Moments(_)))
    }
}

#[derive(Clone)]
pub(crate) struct Reducer {
    /// None for COUNT.
    pub column: Option<usize>,
    pub reduction: Reduction,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Reduction {
    Count,
    Sum,
    Min,
    Max,
    Average,
    Deviation,
    Quantile(f64),
    CountDistinct,
    List,
    First(Option<SortKey>),
    Sample(usize),
}

#[derive(Clone, Copy)]
struct Moments {
    count: f64,
    sum: f64,
    min: f64,
    max: f64,
    /// Sum of the squared distances from the mean.
    squares: f64,
}

impl Moments {
    const NONE: Moments = Moments {
        count: 0.0,
        sum: 0.0,
        min: f64::INFINITY,
        max: f64::NEG_INFINITY,
        squares: 0.0,
    };

    /// The formula of Chan, Golub and LeVeque keeps its precision far from zero.
    #[inline]
    fn add(&mut self, other: Moments, reduction: Reduction) {
        if reduction == Reduction::Deviation && self.count * other.count > 0.0 {
            let step = other.sum / other.count - self.sum / self.count;
            self.squares += step * step * self.count * other.count / (self.count + other.count);
        }
        (self.count, self.sum, self.squares) = (
            self.count + other.count,
            self.sum + other.sum,
            self.squares + other.squares,
        );
        (self.min, self.max) = (self.min.min(other.min), self.max.max(other.max));
    }
}

#[derive(Clone)]
enum State {
    Moments(Moments),
    Numbers(Vec<f64>),
    /// The values with the lowest ranks, and the most that are kept.
    Ranked(BTreeMap<Vec<u8>, Value>, usize),
}

/// Memory and work.
struct Costs<'a> {
    bytes: &'a mut usize,
    budget: &'a mut Budget,
}

fn entry_bytes(rank: &[u8], value: &Value) -> usize {
    ENTRY_BYTES + rank.len() + value.size()
}

impl State {
    fn new(reducer: &Reducer) -> State {
        match reducer.reduction {
            Reduction::Quantile(_) => State::Numbers(Vec::new()),
            Reduction::CountDistinct | Reduction::List => {
                State::Ranked(BTreeMap::new(), usize::MAX)
            }
            Reduction::First(_) => State::Ranked(BTreeMap::new(), 1),
            Reduction::Sample(count) => State::Ranked(BTreeMap::new(), count),
            _ => State::Moments(Moments::NONE),
        }
    }

    fn keep(&mut self, rank: &[u8], value: &Value, Costs { bytes, budget }: &mut Costs<'_>) {
        budget.spend(KEEP);
        if let State::Ranked(values, room) = self
            && !values.contains_key(rank)
        {
            **bytes += entry_bytes(rank, value);
            values.insert(rank.into(), value.clone());
            if values.len() > *room
                && let Some((rank, value)) = values.pop_last()
            {
                **bytes -= entry_bytes(&rank, &value);
            }
        }
    }

    #[inline]
    fn add_number(&mut self, number: f64, reduction: Reduction, bytes: &mut usize) {
        match self {
            State::Moments(moments) => moments.add(
                Moments {
                    count: 1.0,
                    sum: number,
                    min: number,
                    max: number,
                    squares: 0.0,
                },
                reduction,
            ),
            State::Numbers(numbers) => {
                numbers.push(number);
                *bytes += size_of::<f64>();
            }
            State::Ranked(..) => {}
        }
    }

    #[inline]
    fn add(&mut self, reducer: &Reducer, row: &Row, costs: &mut Costs<'_>) {
        let Some(value) = reducer.column.map(|it| &row.values[it]) else {
            return self.add_number(0.0, reducer.reduction, costs.bytes);
        };
        let mut rank = Vec::new();
        match reducer.reduction {
            _ if value.is_absent() => {}
            Reduction::CountDistinct => {
                value.push_rank(false, &mut rank);
                self.keep(&rank, &Value::Null, costs);
            }
            Reduction::List => {
                for element in value.elements() {
                    rank.clear();
                    element.push_rank(false, &mut rank);
                    self.keep(&rank, element, costs);
                }
            }
            Reduction::First(by) => {
                if let Some(SortKey {
                    column,
                    is_descending,
                }) = by
                {
                    row.values[column].push_rank(is_descending, &mut rank);
                }
                rank.extend(row.written.to_be_bytes().iter().chain(&row.key));
                self.keep(&rank, value, costs);
            }
            Reduction::Sample(_) => self.keep(
                &foldhash::quality::RandomState::default()
                    .hash_one(&row.key)
                    .to_be_bytes(),
                value,
                costs,
            ),
            reduction => value
                .elements()
                .iter()
                .filter_map(Value::number)
                .for_each(|it| self.add_number(it, reduction, costs.bytes)),
        }
    }

    /// Adds a result of [`State::take_partial`].
    fn merge(&mut self, reduction: Reduction, partial: &[Value], costs: &mut Costs<'_>) {
        use Value::Number;
        match (&mut *self, partial) {
            (
                State::Moments(moments),
                &[
                    Number(count),
                    Number(sum),
                    Number(min),
                    Number(max),
                    Number(squares),
                ],
            ) => moments.add(
                Moments {
                    count,
                    sum,
                    min,
                    max,
                    squares,
                },
                reduction,
            ),
            (State::Ranked(..), _) => {
                partial.as_chunks().0.iter().for_each(|[rank, value]| {
                    self.keep(rank.text().unwrap_or_default(), value, costs)
                })
            }
            _ => partial
                .iter()
                .filter_map(Value::number)
                .for_each(|it| self.add_number(it, reduction, costs.bytes)),
        }
    }

    /// Takes some of the state.
    fn take_partial(&mut self, bytes: &mut usize) -> Value {
        Value::List(match self {
            State::Moments(moments) => {
                let Moments {
                    count,
                    sum,
                    min,
                    max,
                    squares,
                } = std::mem::replace(moments, Moments::NONE);
                [count, sum, min, max, squares].map(Value::Number).into()
            }
            State::Numbers(numbers) => numbers
                .drain(numbers.len().saturating_sub(CHUNK)..)
                .inspect(|_| *bytes -= size_of::<f64>())
                .map(Value::Number)
                .collect(),
            State::Ranked(values, _) => {
                let some = std::iter::from_fn(|| values.pop_first())
                    .take(CHUNK)
                    .inspect(|(rank, value)| *bytes -= entry_bytes(rank, value));
                some.flat_map(|(rank, value)| [Value::Text(rank), value])
                    .collect()
            }
        })
    }

    fn len(&self) -> usize {
        match self {
            State::Moments(_) => 0,
            State::Numbers(numbers) => numbers.len(),
            State::Ranked(values, _) => values.len(),
        }
    }

    fn bytes(&self) -> usize {
        match self {
            State::Moments(_) => 0,
            State::Numbers(numbers) => size_of_val(&numbers[..]),
            State::Ranked(values, _) => values
                .iter()
                .map(|(rank, value)| entry_bytes(rank, value))
                .sum(),
        }
    }

    fn result(self, reduction: Reduction) -> Value {
        Value::Number(match (self, reduction) {
            (State::Ranked(values, _), Reduction::CountDistinct) => values.len() as f64,
            (State::Ranked(values, _), Reduction::First(_)) => {
                return values.into_values().next().unwrap_or(Value::Null);
            }
            (State::Ranked(values, _), _) => return Value::List(values.into_values().collect()),
            (State::Numbers(mut numbers), Reduction::Quantile(share)) if !numbers.is_empty() => {
                let rank = ((share * numbers.len() as f64).ceil() as usize).clamp(1, numbers.len());
                *numbers.select_nth_unstable_by(rank - 1, f64::total_cmp).1
            }
            // As in Redis 8, a program can tell a group without numbers from one whose result is 0.
            (State::Numbers(_), _) => f64::NAN,
            (State::Moments(moments), _) => match reduction {
                Reduction::Sum if moments.count == 0.0 => f64::NAN,
                Reduction::Sum => moments.sum,
                Reduction::Min => moments.min,
                Reduction::Max => moments.max,
                Reduction::Average => moments.sum / moments.count,
                Reduction::Deviation => (moments.squares / (moments.count - 1.0).max(1.0)).sqrt(),
                _ => moments.count,
            },
        })
    }
}

#[derive(Clone, Default)]
struct Group {
    keys: Vec<Value>,
    /// For each reducer.
    states: Vec<State>,
}

#[derive(Default)]
pub(super) struct Groups {
    /// The numbers of the groups, by the rank of their keys.
    numbers: BTreeMap<Vec<u8>, u32>,
    groups: Column<Group>,
    /// The number of the group that got the last row.
    pub latest: u32,
    rank: Vec<u8>,
    pub bytes: usize,
}

fn group_bytes(rank: &[u8], grouping: &Grouping) -> usize {
    2 * (ENTRY_BYTES + rank.len())
        + (grouping.keys.len() + grouping.reducers.len()) * size_of::<State>()
}

impl Groups {
    /// A row whose key is a list counts for each of its elements.
    pub(super) fn add(
        &mut self,
        grouping: &Grouping,
        row: &Row,
        is_partial: bool,
        budget: &mut Budget,
    ) -> Result {
        let elements = |key: usize| match is_partial {
            true => &row.values[key..=key],
            false => Some(row.values[grouping.keys[key]].elements())
                .filter(|it| !it.is_empty())
                .unwrap_or(&[Value::Null]),
        };
        let combinations = (0..grouping.keys.len()).fold(1_usize, |count, key| {
            count.saturating_mul(elements(key).len())
        });
        if combinations > MAX_COMBINATIONS {
            return Err(error!("ERR A row may belong to {MAX_COMBINATIONS} groups"));
        }
        for combination in 0..combinations {
            let keys =
                (0..grouping.keys.len())
                    .map(elements)
                    .scan(combination, |rest, elements| match elements {
                        [only] => Some(only),
                        _ => Some(
                            &elements
                                [std::mem::replace(rest, *rest / elements.len()) % elements.len()],
                        ),
                    });
            self.rank.clear();
            keys.clone()
                .for_each(|key| key.push_rank(false, &mut self.rank));
            budget
                .spend(15 * (self.numbers.len().max(2).ilog2() as usize + grouping.reducers.len()));
            self.latest = match self.numbers.get(&self.rank) {
                Some(number) => *number,
                None => {
                    budget.spend(KEEP);
                    self.bytes += group_bytes(&self.rank, grouping);
                    let keys = keys
                        .map(|it| {
                            if it.is_absent() {
                                Value::Null
                            } else {
                                it.clone()
                            }
                        })
                        .collect();
                    check_size(self.bytes)?;
                    let number = self.groups.end();
                    *self.groups.at(number) = Group {
                        keys,
                        states: grouping.reducers.iter().map(State::new).collect(),
                    };
                    self.numbers.insert(self.rank.clone(), number);
                    number
                }
            };
            let Group { states, .. } = self.groups.at(self.latest);
            for (at, (state, reducer)) in states.iter_mut().zip(&grouping.reducers).enumerate() {
                match is_partial {
                    true => state.merge(
                        reducer.reduction,
                        row.values[grouping.keys.len() + at].elements(),
                        &mut Costs {
                            bytes: &mut self.bytes,
                            budget,
                        },
                    ),
                    false => state.add(
                        reducer,
                        row,
                        &mut Costs {
                            bytes: &mut self.bytes,
                            budget,
                        },
                    ),
                }
                check_size(self.bytes)?;
            }
        }
        Ok(())
    }

    /// Adds a row to a group of a [plain](Grouping::is_plain) grouping, with a number for each reducer.
    #[inline]
    pub(super) fn add_numbers(&mut self, grouping: &Grouping, group: u32, numbers: &[f64]) {
        let states = self.groups.at(group).states.iter_mut();
        for ((state, reducer), number) in states.zip(&grouping.reducers).zip(numbers) {
            state.add_number(*number, reducer.reduction, &mut self.bytes);
        }
    }

    /// Takes the first group, or a part of its state.
    pub(super) fn pop(
        &mut self,
        grouping: &Grouping,
        is_partial: bool,
        budget: &mut Budget,
    ) -> Option<Row> {
        let first = self.numbers.first_entry()?;
        let Group { keys, states } = self.groups.at(*first.get());
        let mut values = keys.clone();
        budget.spend(states.iter().map(|it| 100 + 50 * it.len().min(CHUNK)).sum());
        match is_partial {
            true => values.extend(states.iter_mut().map(|it| it.take_partial(&mut self.bytes))),
            false => values.extend(
                states
                    .drain(..)
                    .inspect(|it| self.bytes -= it.bytes())
                    .zip(&grouping.reducers)
                    .map(|(state, reducer)| state.result(reducer.reduction)),
            ),
        }
        let mut row = Row {
            values,
            ..Row::default()
        };
        if states.iter().all(|it| it.len() == 0) {
            self.groups.take(*first.get());
            (row.key, _) = first.remove_entry();
            self.bytes -= group_bytes(&row.key, grouping);
        }
        Some(row)
    }
}
