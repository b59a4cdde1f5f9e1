//! The tree of a query as text, for FT.EXPLAIN and FT.PROFILE.

use super::{Clause, Filter, Reach, Scope};
use crate::error::shown;
use crate::expression::of_ordered_bits;
use crate::index::Interval;
use crate::schema::Definition;
use crate::text::{Pattern, SOUND_MARK, STEM_MARK};

/// Most fields that are named for one word. Each word of a query may have all of them.
const MAX_NAMED_FIELDS: usize = 8;

impl Filter {
    pub(crate) fn explain(&self, definition: &Definition) -> Vec<String> {
        let mut lines = Vec::new();
        self.explain_clause(&self.root, definition, 0, &mut lines);
        lines.extend(
            self.nearest()
                .map(|nearest| self.explain_target(nearest.target, definition)),
        );
        lines
    }

    fn explain_target(&self, target: usize, definition: &Definition) -> String {
        let field = shown(&definition.fields[self.targets[target].field].name);
        match self.targets[target].reach {
            Reach::Nearest(count) => format!("VECTOR {{the {count} nearest in @{field}}}"),
            Reach::Within(radius) => format!("VECTOR {{within {radius} in @{field}}}"),
        }
    }

    fn explain_clause(
        &self,
        clause: &Clause,
        definition: &Definition,
        depth: usize,
        lines: &mut Vec<String>,
    ) {
        let name = |field: &usize| shown(&definition.fields[*field].name);
        let term = |term: usize| match (self.terms[term].tags, &self.terms[term].text[..]) {
            (None, [STEM_MARK, stem @ ..]) => Some(format!("+{}", shown(stem))),
            (None, [SOUND_MARK]) => None,
            (None, [SOUND_MARK, sound @ ..]) => Some(format!("<{}", shown(sound))),
            (_, text) => Some(shown(text)),
        };
        let one = std::slice::from_ref::<Clause>;
        let (head, children): (String, &[Clause]) = match clause {
            Clause::All => ("<WILDCARD>".into(), &[]),
            Clause::Nothing => ("<empty>".into(), &[]),
            Clause::Terms(scope, terms) => (
                scoped(
                    *scope,
                    &Vec::from_iter(terms.clone().filter_map(term)).join(" | "),
                    definition,
                ),
                &[],
            ),
            Clause::Pattern(scope, pattern) => (
                scoped(
                    *scope,
                    &pattern_text(&self.patterns[*pattern].pattern),
                    definition,
                ),
                &[],
            ),
            Clause::Range(field, Interval { min, max }) => (
                format!(
                    "NUMERIC {{{:?} <= @{} <= {:?}}}",
                    of_ordered_bits(*min),
                    name(field),
                    of_ordered_bits(*max)
                ),
                &[],
            ),
            Clause::Geo(field, _) => (format!("GEO {{@{}}}", name(field)), &[]),
            Clause::Missing(field) => (format!("ISMISSING {{@{}}}", name(field)), &[]),
            Clause::Within(target) => (self.explain_target(*target, definition), &[]),
            Clause::Keys(keys) => (format!("IDS {{{} keys}}", keys.as_args().len()), &[]),
            Clause::And(all, None) => ("INTERSECT {".into(), all),
            Clause::And(all, Some(near)) => (
                format!(
                    "INTERSECT slop={} inorder={} {{",
                    near.slop, near.is_ordered
                ),
                all,
            ),
            Clause::Or(all) => ("UNION {".into(), all),
            Clause::Not(inner) => ("NOT {".into(), one(inner)),
            Clause::Optional(inner) => ("OPTIONAL {".into(), one(inner)),
            Clause::Weighted(inner, weight) => (format!("WEIGHT {weight} {{"), one(inner)),
        };
        lines.push("  ".repeat(depth) + &head);
        children
            .iter()
            .for_each(|it| self.explain_clause(it, definition, depth + 1, lines));
        lines.extend(children.first().map(|_| "  ".repeat(depth) + "}"));
    }
}

fn scoped(scope: Scope, text: &str, definition: &Definition) -> String {
    let fields = definition
        .text_fields()
        .enumerate()
        .filter(|(label, _)| scope.fields >> label & 1 == 1);
    match scope.tags {
        Some(field) => format!("TAG:@{} {{{text}}}", shown(&definition.fields[field].name)),
        None if scope.fields == u128::MAX => format!("TEXT {{{text}}}"),
        None => {
            let mut names = Vec::from_iter(
                fields
                    .map(|(_, field)| shown(&field.name))
                    .take(MAX_NAMED_FIELDS + 1),
            );
            if let Some(surplus) = names.get_mut(MAX_NAMED_FIELDS) {
                *surplus = "..".into();
            }
            format!("TEXT:@{} {{{text}}}", names.join("|"))
        }
    }
}

fn pattern_text(pattern: &Pattern) -> String {
    match pattern {
        Pattern::Prefix(text) => format!("{}*", shown(text)),
        Pattern::Suffix(text) => format!("*{}", shown(text)),
        Pattern::Infix(text) => format!("*{}*", shown(text)),
        Pattern::Wildcard(text) => format!("w'{}'", shown(text)),
        Pattern::Fuzzy(typos) => format!("%{}%", shown(typos.word())),
    }
}
