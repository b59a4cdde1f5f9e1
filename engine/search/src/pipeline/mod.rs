//! Rows, and the steps through which they pass. FT.SEARCH is a pipeline with one step, a sort.
//!
//! Each node runs the steps up to the first that needs all rows. The query runs that step once more,
//! to merge the partial results, and then the others.

mod groups;
mod load;

use std::collections::{BTreeMap, VecDeque};

use crate::Budget;
use crate::error::{Result, error};
use crate::expression::{Expression, Reads, Value};
use crate::settings::MAX_QUERY_BYTES;
use groups::Groups;
pub(crate) use groups::{Grouping, Reducer, Reduction};
pub(crate) use load::{Form, Hit, Load, Loader, Nearness};

/// The work of keeping a row in a sorted map.
const KEEP: usize = 300;
/// The memory for that besides the row: its rank, and the spare room of the map.
const ENTRY_BYTES: usize = 100;

/// The same for a rank of any length. A sort may have a long text in each of its keys.
fn entry_bytes(rank: &[u8]) -> usize {
    ENTRY_BYTES.max(rank.len())
}

#[derive(Debug, Default)]
pub(crate) struct Row {
    /// The key of the document, or the rank of a group. No two rows have the same.
    pub key: Vec<u8>,
    /// The stamp of the document's last write.
    pub written: u64,
    pub values: Vec<Value>,
    /// While it lacks values that only its document has: the version of that document in the index.
    pub incomplete: Option<u64>,
}

impl Row {
    /// Memory in bytes.
    pub(crate) fn size(&self) -> usize {
        size_of::<Row>() + self.key.len() + self.values.iter().map(Value::size).sum::<usize>()
    }
}

#[derive(Clone)]
pub(crate) enum Step {
    Apply { formula: Formula, column: usize },
    Filter(Formula),
    Sort(Sort),
    Group(Grouping),
}

impl Step {
    pub(crate) fn needs_all_rows(&self) -> bool {
        matches!(self, Step::Sort(_) | Step::Group(_))
    }

    /// The columns that it reads or writes.
    pub(crate) fn columns(&self) -> Vec<usize> {
        match self {
            Step::Apply { formula, column } => [&formula.columns[..], &[*column]].concat(),
            Step::Filter(formula) => formula.columns.clone(),
            Step::Sort(sort) => sort.keys.iter().map(|key| key.column).collect(),
            Step::Group(grouping) => grouping.columns(),
        }
    }
}

/// The expression of APPLY or FILTER.
#[derive(Clone)]
pub(crate) struct Formula {
    pub expression: Expression,
    /// The length of its text, from which the work of an evaluation follows.
    pub text_len: usize,
    /// The columns of its variables.
    pub columns: Vec<usize>,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) struct SortKey {
    pub column: usize,
    pub is_descending: bool,
}

impl SortKey {
    pub(crate) fn ascending(column: usize) -> SortKey {
        SortKey {
            column,
            is_descending: false,
        }
    }

    pub(crate) fn descending(column: usize) -> SortKey {
        SortKey {
            column,
            is_descending: true,
        }
    }
}

/// What a sort keeps.
pub(crate) struct Capacity<'a> {
    pub rows: usize,
    /// The rank of the last row, if it is full.
    pub cutoff: Option<&'a [u8]>,
}

/// SORTBY with its LIMIT. Ties come in the order of their last writes.
#[derive(Clone, Default)]
pub(crate) struct Sort {
    pub keys: Vec<SortKey>,
    pub puts_newest_first: bool,
    pub offset: usize,
    pub count: usize,
}

impl Sort {
    /// The first `count` rows by one column, or by none.
    pub(crate) fn top(key: Option<SortKey>, count: usize) -> Sort {
        Sort {
            keys: Vec::from_iter(key),
            count,
            ..Sort::default()
        }
    }

    pub(crate) fn end(&self) -> usize {
        self.offset.saturating_add(self.count)
    }

    /// Bytes that sort as the row does.
    pub(crate) fn rank(&self, row: &Row) -> Vec<u8> {
        let mut rank = Vec::with_capacity(24 + row.key.len());
        for key in &self.keys {
            row.values[key.column].push_rank(key.is_descending, &mut rank);
        }
        rank.extend(self.stamp(row.written));
        rank.extend_from_slice(&row.key);
        rank
    }

    /// The part of a rank that follows the values of the keys. It decides between rows with equal values.
    #[inline]
    pub(crate) fn stamp(&self, written: u64) -> [u8; 8] {
        let stamp = if self.puts_newest_first {
            !written
        } else {
            written
        };
        stamp.to_be_bytes()
    }
}

/// The place of a pipeline in a query.
#[derive(Clone, Copy, Default)]
pub(crate) struct Role {
    /// True if its rows are the partial results of the same step elsewhere.
    pub merges: bool,
    /// True if another pipeline merges its results.
    pub is_partial: bool,
    /// True if the rows before the offset of its sort never reach it.
    pub starts_at_page: bool,
}

impl Role {
    /// Number of the first rows that a sort drops.
    fn skipped(self, sort: &Sort) -> usize {
        if self.starts_at_page || self.is_partial {
            0
        } else {
            sort.offset
        }
    }

    /// Most rows that a sort passes on.
    pub(crate) fn passed(self, sort: &Sort) -> usize {
        if self.is_partial && !self.starts_at_page && sort.count > 0 {
            sort.end()
        } else {
            sort.count
        }
    }
}

enum Held {
    Nothing,
    Sorted {
        rows: BTreeMap<Vec<u8>, Row>,
        room: usize,
        to_skip: usize,
    },
    Groups(Groups),
}

/// The state of some steps. Each method takes the steps with which it was created.
#[derive(Default)]
pub(crate) struct Pipeline {
    role: Role,
    held: Vec<Held>,
    /// The number of rows that have reached each step, and last the end.
    reached: Vec<u64>,
    /// Steps before this one have passed on all their rows.
    flushed: usize,
    output: VecDeque<Row>,
    /// Memory of all rows.
    pub bytes: usize,
}

/// Checks the memory of a query's rows in one place.
pub(crate) fn check_size(bytes: usize) -> Result {
    match bytes <= MAX_QUERY_BYTES {
        true => Ok(()),
        false => Err(error!(
            "ERR The query needs more than {} MiB. Load fewer fields, or use LIMIT or a cursor",
            MAX_QUERY_BYTES >> 20
        )),
    }
}

impl Pipeline {
    pub(crate) fn new(steps: &[Step], role: Role) -> Pipeline {
        let held = steps.iter().map(|step| match step {
            Step::Apply { .. } | Step::Filter(_) => Held::Nothing,
            Step::Sort(sort) => Held::Sorted {
                rows: BTreeMap::new(),
                room: role.passed(sort).saturating_add(role.skipped(sort)),
                to_skip: role.skipped(sort),
            },
            Step::Group(_) => Held::Groups(Groups::default()),
        });
        Pipeline {
            role,
            held: held.collect(),
            reached: vec![0; steps.len() + 1],
            ..Pipeline::default()
        }
    }

    /// Number of rows that have reached the step with this index.
    pub(crate) fn reached(&self, step: usize) -> u64 {
        self.reached[step]
    }

    /// For a pipeline that begins with a sort.
    pub(crate) fn capacity(&self) -> Option<Capacity<'_>> {
        let Held::Sorted { rows, room, .. } = self.held.first()? else {
            return None;
        };
        let last = rows.last_key_value().filter(|_| rows.len() >= *room);
        Some(Capacity {
            rows: *room,
            cutoff: last.map(|(rank, _)| &rank[..]),
        })
    }

    /// For a pipeline that ends with a sort: its last row, if it is full.
    pub(crate) fn last_kept(&self) -> Option<&Row> {
        match self.held.last()? {
            Held::Sorted { rows, room, .. } if rows.len() >= *room => rows.values().next_back(),
            _ => None,
        }
    }

    /// Passes a row to the first step. The caller can reuse its memory unless a step has taken it.
    pub(crate) fn push(&mut self, steps: &[Step], row: &mut Row, budget: &mut Budget) -> Result {
        self.pass(steps, 0, row, budget)?;
        check_size(self.bytes)
    }

    /// For a pipeline that begins with a grouping: the group that got the last row.
    pub(crate) fn latest_group(&self) -> Option<u32> {
        match self.held.first()? {
            Held::Groups(groups) => Some(groups.latest),
            _ => None,
        }
    }

    /// Like [`Pipeline::push`], for a further row of that group, of which only the numbers for the reducers are known.
    #[inline]
    pub(crate) fn push_numbers(&mut self, grouping: &Grouping, group: u32, numbers: &[f64]) {
        let Held::Groups(groups) = &mut self.held[0] else {
            unreachable!("the pipeline has named a group")
        };
        groups.add_numbers(grouping, group, numbers);
        self.reached[0] += 1;
    }

    fn pass(&mut self, steps: &[Step], first: usize, row: &mut Row, budget: &mut Budget) -> Result {
        let mut computed = 0;
        let mut reads = None;
        for (at, (step, held)) in steps.iter().zip(&mut self.held).enumerate().skip(first) {
            self.reached[at] += 1;
            match (step, held) {
                (Step::Apply { formula, .. } | Step::Filter(formula), _) => {
                    let reads = reads.get_or_insert_with(|| Reads::for_row(row.size()));
                    let before = reads.bytes();
                    let value = formula
                        .expression
                        .evaluate(&row.values, reads)?
                        .into_owned();
                    reads.add(value.size())?;
                    budget.spend(60 + 6 * formula.text_len + reads.bytes() - before);
                    computed += value.size();
                    check_size(computed)?;
                    match step {
                        Step::Apply { column, .. } if *column == row.values.len() => {
                            row.values.push(value)
                        }
                        Step::Apply { column, .. } => row.values[*column] = value,
                        _ if value.is_true() => {}
                        _ => return Ok(()),
                    }
                }
                (Step::Sort(sort), Held::Sorted { rows, room, .. }) => {
                    let rank = sort.rank(row);
                    budget.spend(KEEP + rank.len());
                    let entry = entry_bytes(&rank);
                    self.bytes += row.size() + entry;
                    if let Some(twin) = rows.insert(rank, std::mem::take(row)) {
                        self.bytes -= twin.size() + entry;
                    } else if rows.len() > *room
                        && let Some((rank, last)) = rows.pop_last()
                    {
                        self.bytes -= last.size() + entry_bytes(&rank);
                    }
                    return Ok(());
                }
                (Step::Group(grouping), Held::Groups(groups)) => {
                    if !self.role.is_partial {
                        // These rows have been put in order, which FIRST_VALUE has to follow.
                        row.written = self.reached[at];
                    }
                    self.bytes -= groups.bytes;
                    groups.add(grouping, row, self.role.merges, budget)?;
                    self.bytes += groups.bytes;
                    return Ok(());
                }
                _ => unreachable!("the state was made for these steps"),
            }
        }
        self.reached[steps.len()] += 1;
        self.bytes += row.size();
        self.output.push_back(std::mem::take(row));
        Ok(())
    }

    /// Frees about `count` rows or values of a pipeline that is no longer needed. Returns true if none is left.
    pub(crate) fn release_some(&mut self, count: usize) -> bool {
        for _ in 0..count {
            self.held.pop_if(|held| match held {
                Held::Nothing => true,
                Held::Sorted { rows, .. } => rows.pop_last().is_none(),
                Held::Groups(groups) => !groups.release_one(),
            });
        }
        self.held.is_empty()
    }

    /// Takes a row that has passed all steps.
    pub(crate) fn pop(&mut self) -> Option<Row> {
        self.output
            .pop_front()
            .inspect(|row| self.bytes -= row.size())
    }

    /// After the last row was pushed: passes on one held row, or works towards it. Returns false if there is none.
    pub(crate) fn flush_one(&mut self, steps: &[Step], budget: &mut Budget) -> Result<bool> {
        while let Some((step, held)) = steps.get(self.flushed).zip(self.held.get_mut(self.flushed))
        {
            budget.spend(KEEP / 2);
            let row = match (step, held) {
                (_, Held::Sorted { rows, to_skip, .. }) => {
                    let row = rows
                        .pop_first()
                        .inspect(|(rank, row)| self.bytes -= row.size() + entry_bytes(rank))
                        .map(|(_, row)| row);
                    if row.is_some() && *to_skip > 0 {
                        *to_skip -= 1;
                        return Ok(true);
                    }
                    row
                }
                (Step::Group(grouping), Held::Groups(groups)) => {
                    self.bytes -= groups.bytes;
                    let is_ready = groups.prepare_pop(grouping, self.role, budget)?;
                    let row = if is_ready {
                        groups.pop(grouping, self.role.is_partial, budget)
                    } else {
                        None
                    };
                    self.bytes += groups.bytes;
                    if !is_ready {
                        return Ok(true);
                    }
                    row
                }
                _ => None,
            };
            match row {
                Some(mut row) => {
                    self.pass(steps, self.flushed + 1, &mut row, budget)?;
                    return check_size(self.bytes).map(|()| true);
                }
                None => self.flushed += 1,
            }
        }
        Ok(false)
    }
}
