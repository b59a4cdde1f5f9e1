//! A **wide** pattern has too many terms to read their postings side by side. Its documents
//! are collected in a bitmap first.

use std::ops::ControlFlow;

use data::ids::IdSet;

use super::{Filter, PatternProgress, Statistics};
use crate::Budget;
use crate::index::Contents;

#[derive(Default)]
pub(super) struct WidePatterns {
    /// For each pattern. Empty unless it is wide.
    pub(super) documents: Vec<IdSet>,
    /// The bitmaps say nothing about documents from this revision on.
    pub(super) since: u64,
    progress: PatternProgress,
    /// Set if a step has ended within the postings of a term.
    unread: Option<Unread>,
}

#[derive(Clone, Copy)]
struct Unread {
    term: u32,
    first_document: u32,
}

impl WidePatterns {
    /// Returns false if the budget was too small for all patterns.
    pub(super) fn collect(
        &mut self,
        filter: &Filter,
        statistics: &Statistics,
        contents: &Contents,
        budget: &mut Budget,
    ) -> bool {
        if self.documents.len() < filter.patterns.len() {
            self.documents
                .resize_with(filter.patterns.len(), IdSet::default);
            self.since = contents.documents.revision.saturating_add(1);
        }
        let PatternProgress { pattern: first, .. } = self.progress;
        for (number, wanted) in filter.patterns.iter().enumerate().skip(first) {
            let dictionary = contents.dictionary(wanted.tags);
            let mut add = |term, budget: &mut Budget| {
                let mut postings = dictionary.postings[term].reader();
                if let Some(unread) = self.unread.take().filter(|unread| unread.term == term) {
                    postings.seek(unread.first_document);
                }
                for posting in postings {
                    if budget.is_spent() {
                        self.unread = Some(Unread {
                            term,
                            first_document: posting.id,
                        });
                        return ControlFlow::Break(());
                    }
                    self.documents[number].insert(posting.id);
                    budget.spend(4);
                }
                ControlFlow::Continue(())
            };
            if !matches!(statistics.patterns.get(number), Some(Some(_)))
                && !dictionary.terms.search(
                    &wanted.pattern,
                    wanted.has_suffixes,
                    &mut self.progress.bookmark,
                    budget,
                    &mut add,
                )
            {
                return false;
            }
            self.progress.end_pattern();
        }
        true
    }
}
