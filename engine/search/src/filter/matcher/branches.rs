//! The nodes with any number of operands.

use std::collections::BinaryHeap;

use super::node::{Node, VISIT};
use super::terms::Head;
use super::{END, Pausable, Saved, Shared};
use crate::filter::proximity::Positions;
use crate::filter::{Clause, Proximity};

pub(super) struct Intersection {
    /// In the order of the query. A sum in another order could differ in its last digit, and so break a
    /// tie between steps or nodes.
    pub operands: Vec<Operand>,
    /// The operands that are built. In the end the rarest is first.
    order: Vec<Rank>,
    proximity: Option<Proximity>,
    /// Number of the operands that have passed a test that has paused.
    passed: usize,
}

#[derive(Default)]
pub(super) struct Operand {
    pub node: Node,
    /// Its score in the last test.
    score: f64,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    estimate: usize,
    operand: usize,
}

impl Intersection {
    pub(super) fn new(count: usize, proximity: Option<Proximity>) -> Self {
        Intersection {
            operands: Vec::with_capacity(count),
            order: Vec::with_capacity(count),
            proximity,
            passed: 0,
        }
    }

    pub(super) fn build(&mut self, clauses: &[Clause], shared: &mut Shared<'_>) -> Pausable {
        for (operand, clause) in clauses.iter().enumerate().skip(self.order.len()) {
            self.operands.resize_with(operand + 1, Operand::default);
            let node = &mut self.operands[operand].node;
            node.build(clause, shared)?;
            self.order.push(Rank {
                estimate: node.estimate(shared),
                operand,
            });
            shared.meter.spend(VISIT)?;
        }
        self.order.sort_unstable();
        shared.meter.work += 20 * clauses.len();
        Ok(())
    }

    pub(super) fn estimate(&self) -> usize {
        self.order[0].estimate
    }

    #[inline]
    pub(super) fn skip(&mut self, mut from: u32, shared: &mut Shared<'_>) -> u32 {
        for rank in &self.order {
            from = self.operands[rank.operand].node.skip(from, shared);
            if from == END || shared.meter.spend(0).is_err() {
                break;
            }
        }
        from
    }

    #[inline]
    pub(super) fn test(&mut self, id: u32, shared: &mut Shared<'_>) -> Pausable<Option<f64>> {
        while let Some(rank) = self.order.get(self.passed) {
            let operand = &mut self.operands[rank.operand];
            let Some(score) = operand.node.test(id, shared)? else {
                self.passed = 0;
                return Ok(None);
            };
            operand.score = score;
            self.passed += 1;
            shared.meter.spend(0)?;
        }
        let mut are_near = true;
        if let Some(proximity) = self.proximity {
            self.read_positions(id, shared, &|positions| {
                positions.widen_stretches(proximity)
            })?;
            are_near = shared.saved.positions.take_verdict(proximity);
        }
        self.passed = 0;
        Ok(are_near.then(|| self.operands.iter().map(|operand| operand.score).sum()))
    }

    /// See [`Positions::take_spread`].
    pub(super) fn spread(&self, id: u32, shared: &mut Shared<'_>) -> Pausable<f64> {
        self.read_positions(id, shared, &Positions::add_distance)?;
        Ok(shared.saved.positions.take_spread())
    }

    /// Lists the positions of each operand that has words in the document, and passes them to `add`, which returns its work.
    fn read_positions(
        &self,
        id: u32,
        shared: &mut Shared<'_>,
        add: &dyn Fn(&mut Positions) -> usize,
    ) -> Pausable {
        let Shared {
            filter, contents, ..
        } = *shared;
        let Saved {
            positions, cursor, ..
        } = shared.saved;
        // SLOP reaches into the next field, but a phrase does not.
        let field_gap = u32::from(self.proximity.is_some_and(|proximity| proximity.slop == 0));
        while let Some(Operand { node, .. }) = self.operands.get(positions.operand)
            && !positions.has_failed()
        {
            shared
                .meter
                .read_document(&contents.texts.words, id, cursor, |word| {
                    let mut work = 0;
                    if node.wants(word, filter, contents, &mut work) {
                        positions
                            .list
                            .push(word.position.saturating_add(word.label * field_gap));
                    }
                    work
                })?;
            if !positions.list.is_empty() {
                shared.meter.work += add(positions);
                positions.list.clear();
            }
            positions.operand += 1;
            shared.meter.spend(30)?;
        }
        Ok(())
    }
}

/// A document costs only the tests of the members that have not skipped it.
pub(super) struct Union {
    pub members: Vec<Node>,
    pub estimate: usize,
    /// A head for each member that is built.
    heap: BinaryHeap<Head>,
    /// The score so far of a test that has paused.
    score: Option<f64>,
}

impl Union {
    pub(super) fn new(count: usize) -> Self {
        Union {
            members: Vec::with_capacity(count),
            estimate: 0,
            heap: BinaryHeap::with_capacity(count),
            score: None,
        }
    }

    pub(super) fn build(&mut self, clauses: &[Clause], shared: &mut Shared<'_>) -> Pausable {
        for (member, clause) in clauses.iter().enumerate().skip(self.heap.len()) {
            self.members.resize_with(member + 1, Node::default);
            self.members[member].build(clause, shared)?;
            self.estimate += self.members[member].estimate(shared);
            self.heap.push(Head::new(0, member));
            shared.meter.spend(VISIT)?;
        }
        Ok(())
    }

    pub(super) fn skip(&mut self, from: u32, shared: &mut Shared<'_>) -> u32 {
        while let Some(mut first) = self.heap.peek_mut() {
            if first.id() >= from {
                return first.id();
            }
            let member = first.member();
            *first = Head::new(self.members[member].skip(from, shared), member);
            if shared.meter.spend(VISIT).is_err() {
                break;
            }
        }
        from
    }

    pub(super) fn test(&mut self, id: u32, shared: &mut Shared<'_>) -> Pausable<Option<f64>> {
        if shared.is_random {
            for member in &mut self.members {
                if let Some(score) = member.test(id, shared)? {
                    return Ok(Some(score));
                }
                shared.meter.spend(0)?;
            }
            return Ok(None);
        }
        while let Some(mut first) = self.heap.peek_mut().filter(|head| head.id() <= id) {
            let member = &mut self.members[first.member()];
            let mut next = id;
            if first.id() == id {
                next += 1;
                if let Some(score) = member.test(id, shared)? {
                    self.score = Some(
                        self.score
                            .map_or(score, |sum| shared.scoring.either(sum, score)),
                    );
                }
            }
            *first = Head::new(member.skip(next, shared), first.member());
            shared.meter.spend(VISIT)?;
        }
        Ok(self.score.take())
    }
}
