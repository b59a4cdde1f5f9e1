//! GROUPBY and its reducers. A partial group travels as rows, too: its keys, and then a list with the
//! state of each reducer. A large state takes several rows, so that each can be merged in a moment.

use std::collections::{BTreeMap, VecDeque};
use std::hash::BuildHasher;

use data::ids::Column;

use super::{ENTRY_BYTES, KEEP, Role, Row, SortKey, check_size};
use crate::Budget;
use crate::error::{Result, error};
use crate::expression::Value;

/// Most values of one reducer in a partial row.
const CHUNK: usize = 128;
/// Most values of all reducers in a partial row.
const MAX_PARTIAL_VALUES: usize = 2048;
/// Most groups of one row. Several lists among its keys multiply their lengths.
const MAX_COMBINATIONS: usize = 1 << 16;
/// The rest of a row is postponed after this much work. It is no share of the budget, so that sums have the same order in any steps.
const MAX_ROW_WORK: usize = 1_000_000;
/// Most memory of postponed rows in bytes. Further rows are added at once.
const MAX_POSTPONED_BYTES: usize = 64 << 20;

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
        budget.spend(KEEP + rank.len() + value.size());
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
                .inspect(|element| {
                    costs
                        .budget
                        .spend(5 + element.text().map_or(0, <[u8]>::len))
                })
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
    fn take_partial(&mut self, count: usize, bytes: &mut usize) -> Value {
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
                .drain(numbers.len().saturating_sub(count)..)
                .inspect(|_| *bytes -= size_of::<f64>())
                .map(Value::Number)
                .collect(),
            State::Ranked(values, _) => {
                let some = std::iter::from_fn(|| values.pop_first())
                    .take(count)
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

    /// Invariant: the values of a ranked state have moved to `taken`.
    fn result(self, reduction: Reduction, taken: Taken) -> Value {
        Value::Number(match (self, reduction) {
            (State::Ranked(..), Reduction::CountDistinct) => taken.count as f64,
            (State::Ranked(..), Reduction::First(_)) => {
                return taken.values.into_iter().next().unwrap_or(Value::Null);
            }
            (State::Ranked(..), _) => return Value::List(taken.values),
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

/// The values that have left a ranked state for its result.
#[derive(Default)]
struct Taken {
    count: usize,
    values: Vec<Value>,
}

/// The next piece of work on a row.
#[derive(Default)]
struct RowProgress {
    combination: usize,
    reducer: usize,
}

struct Postponed {
    row: Row,
    progress: RowProgress,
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
    /// Rows with too many groups or values for one step. They are finished after the last row.
    postponed: VecDeque<Postponed>,
    postponed_bytes: usize,
    /// The results so far of the first group, and the values for its next one.
    results: Vec<Value>,
    taken: Taken,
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
        row: &mut Row,
        is_partial: bool,
        budget: &mut Budget,
    ) -> Result {
        let allowed = if self.postponed_bytes < MAX_POSTPONED_BYTES {
            MAX_ROW_WORK
        } else {
            usize::MAX
        };
        let own_budget = &mut Budget::new(allowed);
        let mut progress = RowProgress::default();
        if !self.add_some(grouping, row, is_partial, &mut progress, own_budget)? {
            self.postponed_bytes += row.size();
            self.bytes += row.size();
            self.postponed.push_back(Postponed {
                row: std::mem::take(row),
                progress,
            });
        }
        budget.spend(allowed - own_budget.left());
        Ok(())
    }

    /// Returns false if the budget was too small for the whole row.
    fn add_some(
        &mut self,
        grouping: &Grouping,
        row: &Row,
        is_partial: bool,
        progress: &mut RowProgress,
        budget: &mut Budget,
    ) -> Result<bool> {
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
        for combination in progress.combination..combinations {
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
            self.latest = self.enter(grouping, keys, budget)?;
            let Group { states, .. } = self.groups.at(self.latest);
            for (at, reducer) in grouping.reducers.iter().enumerate().skip(progress.reducer) {
                let costs = &mut Costs {
                    bytes: &mut self.bytes,
                    budget,
                };
                if is_partial {
                    let partial = row.values[grouping.keys.len() + at].elements();
                    states[at].merge(reducer.reduction, partial, costs);
                } else {
                    states[at].add(reducer, row, costs);
                }
                check_size(self.bytes)?;
                budget.spend(15);
                if budget.is_spent() {
                    progress.reducer = at + 1;
                    return Ok(false);
                }
            }
            *progress = RowProgress {
                combination: combination + 1,
                reducer: 0,
            };
            if budget.is_spent() {
                break;
            }
        }
        Ok(progress.combination == combinations)
    }

    /// The number of the group with these keys, which is added if necessary.
    fn enter<'a>(
        &mut self,
        grouping: &Grouping,
        keys: impl Iterator<Item = &'a Value> + Clone,
        budget: &mut Budget,
    ) -> Result<u32> {
        self.rank.clear();
        keys.clone()
            .for_each(|key| key.push_rank(false, &mut self.rank));
        budget.spend(15 * self.numbers.len().max(2).ilog2() as usize + self.rank.len());
        if let Some(number) = self.numbers.get(&self.rank) {
            return Ok(*number);
        }
        let bytes = group_bytes(&self.rank, grouping);
        budget.spend(KEEP + bytes);
        self.bytes += bytes;
        check_size(self.bytes)?;
        let keys = keys.map(|key| {
            if key.is_absent() {
                Value::Null
            } else {
                key.clone()
            }
        });
        let number = self.groups.end();
        *self.groups.at(number) = Group {
            keys: keys.collect(),
            states: grouping.reducers.iter().map(State::new).collect(),
        };
        self.numbers.insert(self.rank.clone(), number);
        Ok(number)
    }

    /// Adds a row to a group of a [plain](Grouping::is_plain) grouping, with a number for each reducer.
    #[inline]
    pub(super) fn add_numbers(&mut self, grouping: &Grouping, group: u32, numbers: &[f64]) {
        let states = self.groups.at(group).states.iter_mut();
        for ((state, reducer), number) in states.zip(&grouping.reducers).zip(numbers) {
            state.add_number(*number, reducer.reduction, &mut self.bytes);
        }
    }

    /// Finishes postponed rows, and then the results of the first group. Returns true once [`Groups::pop`] may follow.
    pub(super) fn prepare_pop(
        &mut self,
        grouping: &Grouping,
        role: Role,
        budget: &mut Budget,
    ) -> Result<bool> {
        if let Some(mut first) = self.postponed.pop_front() {
            if self.add_some(
                grouping,
                &first.row,
                role.merges,
                &mut first.progress,
                budget,
            )? {
                self.postponed_bytes -= first.row.size();
                self.bytes -= first.row.size();
            } else {
                self.postponed.push_front(first);
            }
            return Ok(false);
        }
        let Some(first) = self.numbers.values().next().filter(|_| !role.is_partial) else {
            return Ok(true);
        };
        let states = self.groups.at(*first).states.iter_mut();
        for (state, reducer) in states.zip(&grouping.reducers).skip(self.results.len()) {
            while let State::Ranked(values, _) = state
                && let Some((rank, value)) = values.pop_first()
            {
                self.bytes -= entry_bytes(&rank, &value);
                self.taken.count += 1;
                if reducer.reduction != Reduction::CountDistinct {
                    self.taken.values.push(value);
                }
                budget.spend(60);
                if budget.is_spent() {
                    return Ok(false);
                }
            }
            let numbers = state.len();
            self.bytes -= numbers * size_of::<f64>();
            budget.spend(5 * numbers);
            let state = std::mem::replace(state, State::Moments(Moments::NONE));
            self.results
                .push(state.result(reducer.reduction, std::mem::take(&mut self.taken)));
            if numbers > 0 && budget.is_spent() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Frees a small part of groups that are no longer needed. Returns false if nothing was left.
    pub(super) fn release_one(&mut self) -> bool {
        let Some(last) = self.numbers.last_entry() else {
            return self.postponed.pop_back().is_some() || self.taken.values.pop().is_some();
        };
        let states = &mut self.groups.at(*last.get()).states;
        match states.last_mut() {
            Some(State::Ranked(values, _)) if !values.is_empty() => _ = values.pop_last(),
            Some(_) => _ = states.pop(),
            None => *self.groups.at(last.remove()) = Group::default(),
        }
        true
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
        if is_partial {
            let count = (MAX_PARTIAL_VALUES / states.len().max(1)).clamp(1, CHUNK);
            values.extend(
                states
                    .iter_mut()
                    .map(|state| state.take_partial(count, &mut self.bytes)),
            );
        } else {
            values.append(&mut self.results);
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
