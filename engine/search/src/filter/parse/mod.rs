//! The parser of queries. It is written by hand, because the meaning of a character depends on the
//! dialect, on the schema, and on the brackets around it.
//!
//! ```text
//! dialect 2   or = and ("|" and)*      and = unary+              "-", "~" and "@f:" take a unary
//! dialect 1   and = or+                or = unary ("|" unary)*   "-" and "~" take an and, "@f:" an or,
//!                                                                and adjacent words are one unary
//! ```
//!
//! In dialect 1, the operand of `-` ends before the next `-`, `~` or phrase, and the operand of `~` before the next `~`.
//!
//! A function returns None for a part that has only stop words. Such a part restricts nothing.

mod fields;
mod terms;

use data::ordered::OrderedMap;
use std::borrow::Cow;

use super::{Clause, Filter, Proximity};
use crate::arguments::{float, named, parsed};
use crate::error::{Error, Result, error, shown};
use crate::schema::{Definition, FieldTable};
use crate::settings::{MAX_CLAUSES, MAX_DEPTH};
use crate::text::{Language, has_chinese, is_word_byte, quoted, word_end};
pub(crate) use fields::{circle, interval};

/// Longest query in bytes, with the parameters and synonyms that it uses.
const MAX_BYTES: usize = 4 << 20;
/// About the memory of a clause or term, in the filter and in its matcher.
const CLAUSE_BYTES: usize = 200;
/// Most attributes of one clause. There are far fewer different ones.
const MAX_ATTRIBUTES: usize = 64;

/// The options of a command that affect the meaning of its query.
pub(crate) struct Reading<'a> {
    pub definition: &'a Definition,
    pub table: &'a FieldTable,
    pub dialect: u8,
    pub parameters: OrderedMap<&'a [u8], &'a [u8]>,
    pub language: Language,
    /// True without stems, sounds and synonyms.
    pub is_verbatim: bool,
    /// False with EXPANDER SYNONYM.
    pub adds_stems: bool,
    /// False with EXPANDER SYNONYM or SBSTEM.
    pub adds_sounds: bool,
    pub keeps_stop_words: bool,
    /// The text fields of INFIELDS.
    pub fields: u128,
    pub proximity: Option<Proximity>,
    pub min_prefix: usize,
}

type Parsed = Result<Option<Clause>>;

pub(crate) struct Parser<'a> {
    reading: &'a Reading<'a>,
    text: &'a [u8],
    at: usize,
    /// The text fields of the innermost `@field:`.
    fields: u128,
    /// The text fields that a further `@field:` can choose from.
    allowed_fields: u128,
    depth: usize,
    clauses: usize,
    bytes: usize,
    /// The numbers of the terms that are sounds, and about which no `$phonetic` has decided.
    open_sounds: Vec<usize>,
    /// The number of the last term that is a word for fields without PHONETIC.
    last_soundless: Option<usize>,
    filter: Filter,
}

impl<'a> Parser<'a> {
    pub(crate) fn parse(text: &'a [u8], reading: &'a Reading<'a>) -> Result<Filter> {
        let mut parser = Parser {
            reading,
            text,
            at: 0,
            fields: reading.fields,
            allowed_fields: reading.fields,
            depth: 0,
            clauses: 0,
            bytes: text.len(),
            open_sounds: Vec::new(),
            last_soundless: None,
            filter: Filter::default(),
        };
        parser.count_clause()?;
        if parser.peek().is_some() {
            parser.filter.root = parser.expression()?.unwrap_or_default();
        }
        if reading.dialect > 1 && parser.take("=>") {
            parser.nearest()?;
        }
        parser.filter.root.obey_hints(reading.definition);
        parser.filter.bytes =
            parser.bytes + CLAUSE_BYTES * (parser.clauses + parser.filter.terms.len());
        match parser.peek() {
            None => parser.check_language().map(|()| parser.filter),
            Some(_) => Err(parser.error("Syntax error")),
        }
    }

    /// Chinese text is not split into its words, so a search for words would miss documents, and a negation would find too many.
    fn check_language(&mut self) -> Result {
        let Filter {
            terms,
            patterns,
            has_chinese: looks_for_chinese,
            ..
        } = &mut self.filter;
        let definition = self.reading.definition;
        let words = terms
            .iter()
            .filter(|term| term.tags.is_none())
            .map(|term| &term.text[..]);
        let patterns = patterns.iter().filter(|wanted| wanted.tags.is_none());
        let mut texts = words
            .chain(patterns.map(|wanted| wanted.pattern.text()))
            .peekable();
        if texts.peek().is_none() {
            return Ok(());
        }
        *looks_for_chinese = definition.language_field.is_some() && texts.any(has_chinese);
        definition.language.check_support()
    }

    fn rest(&self) -> &'a [u8] {
        &self.text[self.at..]
    }

    fn error(&self, what: &str) -> Error {
        let is_near = |word: &std::ops::Range<usize>| word.start <= self.at;
        let near = crate::text::words(self.text)
            .take_while(is_near)
            .last()
            .unwrap_or_default();
        error!(
            "{what} at offset {} near {}",
            self.at,
            shown(&self.text[near])
        )
    }

    /// A word counts as two clauses and as one level, and has up to four terms unless it has synonyms.
    fn count_clause(&mut self) -> Result {
        self.clauses += 1;
        self.check_limits()
    }

    fn check_limits(&self) -> Result {
        if self.depth > MAX_DEPTH + 1 {
            Err(error!("ERR A query may have {MAX_DEPTH} levels of nesting"))
        } else if self.clauses > 2 * MAX_CLAUSES + MAX_DEPTH
            || self.filter.terms.len() > 4 * MAX_CLAUSES
        {
            Err(error!("ERR A query may have {MAX_CLAUSES} terms"))
        } else if self.bytes > MAX_BYTES {
            Err(error!("ERR A query may have {MAX_BYTES} bytes"))
        } else {
            Ok(())
        }
    }

    /// Skips blanks, and punctuation without a meaning. Returns the next byte.
    fn peek(&mut self) -> Option<u8> {
        loop {
            let is_meant = match self.rest() {
                [] => return None,
                [b'=', b'>', ..] | [b'\\', _, ..] => true,
                // The sign of a number is no negation.
                [b'-', rest @ ..] => parsed::<u64>(&rest[..word_end(rest, 0)]).is_none(),
                rest @ [b'\'', ..] => {
                    self.reading.dialect > 1
                        && !self.text[..self.at]
                            .last()
                            .is_some_and(|it| is_word_byte(*it))
                        && quoted(rest).is_some()
                }
                [byte, ..] => is_word_byte(*byte) || b"()|~@\"{}[]:;%$*".contains(byte),
            };
            if is_meant {
                return Some(self.text[self.at]);
            }
            self.at += 1;
        }
    }

    fn skip_blanks(&mut self) {
        self.at = self.text.len() - self.rest().trim_ascii_start().len();
    }

    /// Takes a sign that follows directly.
    fn take_adjacent(&mut self, sign: &str) -> bool {
        let is_there = self
            .rest()
            .get(..sign.len())
            .is_some_and(|it| it.eq_ignore_ascii_case(sign.as_bytes()));
        self.at += if is_there { sign.len() } else { 0 };
        is_there
    }

    fn take(&mut self, sign: &str) -> bool {
        self.skip_blanks();
        self.take_adjacent(sign)
    }

    fn expect(&mut self, sign: &str) -> Result {
        self.take(sign)
            .then_some(())
            .ok_or_else(|| self.error("Syntax error"))
    }

    /// Takes the text up to `end`, which must not be empty.
    fn cut(&mut self, end: usize) -> Result<&'a [u8]> {
        if end == self.at {
            return Err(self.error("Syntax error"));
        }
        Ok(&self.text[std::mem::replace(&mut self.at, end)..end])
    }

    fn word(&mut self) -> Result<&'a [u8]> {
        self.cut(word_end(self.text, self.at))
    }

    /// A word, with the sign that [`Parser::peek`] has skipped if it is a number. The hyphen of `covid-19` is no sign.
    fn signed_word(&mut self) -> Result<&'a [u8]> {
        let start = self.at;
        let word = self.word()?;
        Ok(match self.text[..start] {
            [.., b'\\', _, b'-'] => word,
            [.., last, b'-'] if is_word_byte(last) => word,
            [.., b'-'] if parsed::<u64>(word).is_some() => &self.text[start - 1..self.at],
            _ => word,
        })
    }

    /// The value of the parameter whose name follows.
    fn parameter(&mut self) -> Result<&'a [u8]> {
        let name = self.word()?;
        self.parameter_named(name)
    }

    fn parameter_named(&mut self, name: &[u8]) -> Result<&'a [u8]> {
        let value = self.reading.parameter(name)?;
        self.bytes += value.len();
        self.count_clause().map(|()| value)
    }

    /// A number or a name, or a parameter with a sign before it.
    fn value(&mut self) -> Result<Cow<'a, [u8]>> {
        if self.take("$") || self.take("+$") {
            return Ok(self.parameter()?.into());
        }
        if self.take("-$") {
            let number = self.parameter()?;
            return Ok(number
                .strip_prefix(b"-")
                .map_or_else(|| [b"-", number].concat().into(), Cow::from));
        }
        let len = self
            .rest()
            .iter()
            .take_while(|it| is_word_byte(**it) || b"+-.".contains(it))
            .count();
        self.cut(self.at + len).map(Cow::from)
    }

    fn expression(&mut self) -> Parsed {
        if self.reading.dialect == 1 {
            self.intersection()
        } else {
            self.union()
        }
    }

    fn alternative(&mut self) -> Parsed {
        if self.reading.dialect == 1 {
            self.unary()
        } else {
            self.intersection()
        }
    }

    fn union(&mut self) -> Parsed {
        let first = self.alternative()?;
        self.union_after(first)
    }

    fn union_after(&mut self, first: Option<Clause>) -> Parsed {
        let mut all = Operands::default();
        all.add(first);
        while self.peek() == Some(b'|') {
            self.at += 1;
            all.add_alternative(self.alternative()?);
        }
        Ok(all.join(Clause::Or))
    }

    fn intersection(&mut self) -> Parsed {
        self.intersection_until(b"")
    }

    /// An intersection that also ends before each of `signs`.
    fn intersection_until(&mut self, signs: &[u8]) -> Parsed {
        let mut all = Operands::default();
        loop {
            all.add(if self.reading.dialect == 1 {
                self.union()?
            } else {
                self.unary()?
            });
            let is_end = |next| b"|)=".contains(&next) || signs.contains(&next);
            if self.peek().is_none_or(is_end) {
                return Ok(all_of(all, self.reading.proximity));
            }
        }
    }

    fn unary(&mut self) -> Parsed {
        self.depth += 1;
        self.count_clause()?;
        let first_term = self.filter.terms.len();
        let mut clause = match self.peek() {
            Some(sign @ (b'-' | b'~')) => {
                self.at += 1;
                let inner = match (self.reading.dialect, sign) {
                    (1, b'-') => self.intersection_until(b"-~\"")?,
                    (1, _) => self.intersection_until(b"~")?,
                    _ => self.unary()?,
                };
                inner.map(Box::new).map(if sign == b'-' {
                    Clause::Not
                } else {
                    Clause::Optional
                })
            }
            Some(b'(') => {
                self.at += 1;
                let inner = self.expression()?;
                self.expect(")")?;
                inner
            }
            Some(b'@') => self.field_clause()?,
            _ if self.reading.dialect > 1 && self.take("ismissing(") => Some(self.missing()?),
            _ => self.text_clause()?,
        };
        for (name, value) in self.attributes()? {
            clause = clause
                .map(|clause| self.with_attribute(clause, first_term, &name, &value))
                .transpose()?;
        }
        self.depth -= 1;
        Ok(clause)
    }

    /// Takes `=>{$name: value; ..}`, if that follows.
    fn attributes(&mut self) -> Result<OrderedMap<Vec<u8>, Cow<'a, [u8]>>> {
        // Each enclosing level would otherwise read the same blanks again.
        self.skip_blanks();
        let (start, mut attributes) = (self.at, OrderedMap::new());
        if !(self.take("=>") && self.take("{")) {
            self.at = start;
            return Ok(attributes);
        }
        for count in 0.. {
            if self.take("}") {
                break;
            }
            if count == MAX_ATTRIBUTES {
                return Err(self.error("Too many attributes"));
            }
            self.expect("$")?;
            let name = self.word()?.to_ascii_lowercase();
            self.expect(":")?;
            attributes.insert(name, self.value()?);
            self.take(";");
        }
        Ok(attributes)
    }

    fn with_attribute(
        &mut self,
        mut clause: Clause,
        first_term: usize,
        name: &[u8],
        value: &[u8],
    ) -> Result<Clause> {
        let invalid = || error!("Invalid value ({}) for `{}`", shown(value), shown(name));
        let truth = || {
            named(
                &[("true", true), ("1", true), ("false", false), ("0", false)],
                value,
            )
            .ok_or_else(invalid)
        };
        match (name, &mut clause) {
            (b"weight", Clause::Within(_)) => {}
            (b"weight", _) => {
                return Ok(Clause::Weighted(
                    clause.into(),
                    float(value).filter(|it| *it >= 0.0).ok_or_else(invalid)?,
                ));
            }
            (b"slop", Clause::And(_, near)) => {
                near.get_or_insert_default().slop = parsed::<i32>(value).ok_or_else(invalid)? as u32
            }
            (b"inorder", Clause::And(_, near)) => {
                near.get_or_insert_default().is_ordered = truth()?
            }
            (b"phonetic", _) => {
                let first = self.open_sounds.partition_point(|term| *term < first_term);
                let sounds = self.open_sounds.drain(first..);
                if !truth()? {
                    // Clauses name terms by their numbers, so the term stays. No document has the bare mark.
                    sounds.for_each(|term| self.filter.terms[term].text.truncate(1));
                } else if self.last_soundless >= Some(first_term) {
                    return Err("field does not support phonetics".into());
                }
            }
            (b"slop" | b"inorder", _) => {}
            (_, Clause::Within(target)) => self.filter.targets[*target].set_option(name, value)?,
            _ => return Err(error!("Invalid attribute {}", shown(name))),
        }
        Ok(clause)
    }
}

impl<'a> Reading<'a> {
    pub(crate) fn parameter(&self, name: &[u8]) -> Result<&'a [u8]> {
        self.parameters
            .get(name)
            .copied()
            .ok_or_else(|| error!("No such parameter `{}`", shown(name)))
    }
}

/// Collects clauses. Most lists have only one, which needs no allocation.
#[derive(Default)]
struct Operands {
    earlier: Vec<Clause>,
    last: Option<Clause>,
}

impl Operands {
    fn add(&mut self, clause: Option<Clause>) {
        if let Some(clause) = clause
            && let Some(last) = self.last.replace(clause)
        {
            self.earlier.push(last);
        }
    }

    /// In a union, terms of one scope become one clause, whose work does not grow with their number.
    fn add_alternative(&mut self, clause: Option<Clause>) {
        match (&mut self.last, &clause) {
            (Some(Clause::Terms(scope, terms)), Some(Clause::Terms(other, more)))
                if scope == other && terms.end == more.start =>
            {
                terms.end = more.end
            }
            _ => self.add(clause),
        }
    }

    fn join(mut self, join: impl FnOnce(Vec<Clause>) -> Clause) -> Option<Clause> {
        if self.earlier.is_empty() {
            return self.last;
        }
        self.earlier.extend(self.last);
        Some(join(self.earlier))
    }
}

fn all_of(all: Operands, proximity: Option<Proximity>) -> Option<Clause> {
    all.join(|all| Clause::And(all, proximity))
}
