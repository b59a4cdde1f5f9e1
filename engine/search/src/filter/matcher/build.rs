//! Turns clauses into nodes, in as many steps as that takes.

use data::ordered::OrderedSet;

use super::branches::{Intersection, Union};
use super::leaves::{Expanded, Span};
use super::node::{Node, VISIT};
use super::phrase::Phrase;
use super::terms::Terms;
use super::{Pausable, Shared};
use crate::filter::Clause;

impl Node {
    /// A node that still lacks its terms, keys and operands.
    fn begin(clause: &Clause, shared: &mut Shared<'_>) -> Node {
        shared.meter.work += 10 * VISIT;
        match clause {
            Clause::All => Node::All,
            Clause::Nothing => Node::Ids(Vec::new()),
            Clause::Terms(scope, _) => Node::Terms(Terms::new(*scope)),
            Clause::Pattern(scope, pattern) => {
                Node::Expanded(Expanded::new(*scope, *pattern, shared).into())
            }
            Clause::Range(field, range) => Span::node(*field, &[*range], None, shared),
            Clause::Geo(field, circle) => Span::of_circle(*field, circle, shared),
            Clause::Missing(field) => Node::Missing(*field),
            Clause::Within(target) => Node::Within(*target),
            Clause::Keys(_) => Node::Keys {
                ids: OrderedSet::new(),
                looked_up: 0,
            },
            Clause::And(all, proximity) => match Phrase::new(all, *proximity, shared) {
                Some(phrase) => Node::Phrase(phrase),
                None => Node::And(Intersection::new(all.len(), *proximity)),
            },
            Clause::Or(all) => Node::Or(Union::new(all.len())),
            Clause::Not(_) => Node::Not(Box::default()),
            Clause::Optional(_) => Node::Optional(Box::default()),
            Clause::Weighted(_, weight) => Node::Weighted(Box::default(), *weight),
        }
    }

    pub(super) fn build(&mut self, clause: &Clause, shared: &mut Shared<'_>) -> Pausable {
        let Shared {
            filter,
            statistics,
            contents,
            ..
        } = *shared;
        if let Node::Unbuilt = self {
            *self = Node::begin(clause, shared);
        }
        match (self, clause) {
            (Node::Terms(terms), Clause::Terms(_, numbers)) => {
                for number in numbers.clone().skip(terms.looked_up) {
                    terms.add(
                        &filter.terms[number].indexed_text(),
                        statistics.documents_with(number),
                        shared,
                    )?;
                }
                terms.finish(shared);
            }
            (Node::Expanded(expanded), Clause::Pattern(_, pattern)) => {
                if let Some(Some(expansions)) = statistics.patterns.get(*pattern) {
                    for (text, documents) in expansions.iter().skip(expanded.terms.looked_up) {
                        expanded.terms.add(text, *documents, shared)?;
                    }
                    expanded.terms.finish(shared);
                }
            }
            (Node::Keys { ids, looked_up }, Clause::Keys(keys)) => {
                while let Some(key) = keys.as_args().get(*looked_up) {
                    if let Some(id) = contents.documents.keys.find(key) {
                        ids.insert(id);
                    }
                    *looked_up += 1;
                    shared.meter.spend(150 + key.len() / 4)?;
                }
            }
            (Node::And(all), Clause::And(clauses, _)) => all.build(clauses, shared)?,
            (Node::Or(any), Clause::Or(clauses)) => any.build(clauses, shared)?,
            (Node::Not(inner), Clause::Not(clause))
            | (Node::Optional(inner), Clause::Optional(clause))
            | (Node::Weighted(inner, _), Clause::Weighted(clause, _)) => {
                inner.build(clause, shared)?
            }
            _ => {}
        }
        Ok(())
    }
}
