//! The replies of queries, in RESP2 and RESP3. Rows are encoded as they come, and the head last.

use std::time::Duration;

use data::resp::double::general_text;
use data::resp::reply::{Protocol, ReplyWriter};

use super::query::{Start, TIMEOUT};
use super::terms::write_suggestions;
use crate::Budget;
use crate::expression::{Value, number_text};
use crate::filter::Mentions;
use crate::pipeline::Row;
use crate::plan::{Listing, Output, Plan, Request};
use crate::schema::Field;
use crate::settings::MAX_QUERY_BYTES;
use crate::text::{Decoration, Marks};

pub(super) struct Reply {
    pub start: Start,
    /// Most rows of a cursor.
    pub room: Option<usize>,
    pub body: Vec<u8>,
    pub is_cut_short: bool,
    pub rounds: usize,
    pub steps: usize,
    pub tasks: usize,
    rows: usize,
    /// A row that has to be added again, as the step has ended within its `marks`.
    pub unfinished: Option<Row>,
    marks: Vec<Marks>,
    /// The rows of FT.SPELLCHECK, which can only be encoded together.
    suggestions: Vec<Row>,
}

fn write_value(value: &Value, out: &mut ReplyWriter<'_>) {
    match value {
        Value::Missing | Value::Null => out.null(),
        Value::Number(number) => out.bulk(number_text(*number).as_bytes()),
        Value::Text(text) => out.bulk(text),
        Value::Matches(matches) => out.bulk(&matches.text),
        Value::List(elements) => {
            out.array(elements.len());
            elements.iter().for_each(|it| write_value(it, out));
        }
    }
}

/// The names and values that a reply shows of a row.
fn fields<'a>(plan: &'a Plan, row: &'a Row) -> impl Iterator<Item = (&'a [u8], &'a Value)> + Clone {
    let named = plan
        .shown
        .iter()
        .map(|shown| (&shown.name[..], &row.values[shown.column]))
        .filter(|(_, value)| !matches!(value, Value::Missing));
    let all = plan
        .all_fields
        .map_or(&[][..], |column| row.values[column].elements())
        .as_chunks()
        .0
        .iter();
    // A comparison of each field with each name would take quadratic time.
    let mut names = Vec::new();
    if all.len() > 0 {
        names.extend(named.clone().map(|(name, _)| name));
        names.sort_unstable();
    }
    let others = all
        .map(|[name, value]| (name.text().unwrap_or_default(), value))
        .filter(move |(name, _)| names.binary_search(name).is_err());
    named.chain(others)
}

/// A value to which HIGHLIGHT or SUMMARIZE applies.
struct ToDecorate<'a> {
    decoration: &'a Decoration,
    field: &'a Field,
    text: &'a [u8],
}

fn decoration_of(plan: &Plan) -> Option<&Decoration> {
    match &plan.output {
        Output::Documents(Listing { decoration, .. }) if !decoration.is_empty() => Some(decoration),
        _ => None,
    }
}

fn to_decorate<'a>(plan: &'a Plan, name: &[u8], value: &'a Value) -> Option<ToDecorate<'a>> {
    let decoration = decoration_of(plan)?;
    let Value::Text(text) = value else {
        return None;
    };
    let field = plan
        .index
        .definition
        .text_fields()
        .find(|field| field.name == name || field.path == name)?;
    decoration.covers(&field.name).then_some(ToDecorate {
        decoration,
        field,
        text,
    })
}

/// Finds the marks of each text of a row that is decorated. Returns false if the budget was too small for that.
fn find_marks(plan: &Plan, row: &Row, marks: &mut Vec<Marks>, budget: &mut Budget) -> bool {
    let mut texts = fields(plan, row)
        .filter_map(|(name, value)| to_decorate(plan, name, value))
        .enumerate();
    texts.all(|(number, ToDecorate { field, text, .. })| {
        marks.resize_with(marks.len().max(number + 1), Marks::default);
        let mut mentions =
            Mentions::new(&plan.legs[0].filter, plan.index.definition.language, field);
        marks[number].find(text, budget, |word, budget| {
            let is_wanted = mentions.includes(word);
            budget.spend(std::mem::take(&mut mentions.work));
            is_wanted
        })
    })
}

fn write_fields(
    plan: &Plan,
    row: &Row,
    marks: Vec<Marks>,
    budget: &mut Budget,
    out: &mut ReplyWriter<'_>,
) {
    let fields = fields(plan, row);
    let mut marks = marks.into_iter();
    out.map(fields.clone().count());
    for (name, value) in fields {
        out.bulk(name);
        if let Some(ToDecorate {
            decoration,
            field,
            text,
        }) = to_decorate(plan, name, value)
        {
            let decorated = decoration.apply(
                &field.name,
                text,
                marks.next().expect("each such text has marks"),
            );
            let len = decorated.len();
            budget.spend(5 * text.len() + len);
            out.raw(format!("${len}\r\n").as_bytes());
            decorated.for_each_piece(|piece| {
                // A reply beyond this limit becomes an error after its row.
                if out.position() <= MAX_QUERY_BYTES {
                    out.raw(piece);
                }
            });
            out.raw(b"\r\n");
        } else {
            write_value(value, out);
        }
    }
}

impl Listing {
    /// Number of the parts of each document.
    fn parts(&self) -> usize {
        1 + [self.score, self.payload, self.sort_key]
            .iter()
            .flatten()
            .count()
            + usize::from(!self.lacks_content)
    }

    fn write(
        &self,
        plan: &Plan,
        row: &Row,
        marks: Vec<Marks>,
        budget: &mut Budget,
        out: &mut ReplyWriter<'_>,
    ) {
        label("id", out);
        out.bulk(&row.key);
        if let Some(column) = self.score {
            label("score", out);
            out.double(row.values[column].number().unwrap_or(0.0));
        }
        if let Some(column) = self.payload {
            label("payload", out);
            write_value(&row.values[column], out);
        }
        if let Some(column) = self.sort_key {
            label("sortkey", out);
            match row.values[column].plain() {
                Value::Number(number) if number.is_finite() => {
                    out.bulk(format!("#{}", general_text(*number, 17)).as_bytes())
                }
                Value::Number(number) => out.bulk(format!("#{}", number_text(*number)).as_bytes()),
                Value::Text(text) => out.bulk(&[b"$", &text[..]].concat()),
                _ => out.null(),
            }
        }
        if !self.lacks_content {
            label("extra_attributes", out);
            write_fields(plan, row, marks, budget, out);
        }
    }
}

/// Writes a key that only RESP3 has.
fn label(name: &str, out: &mut ReplyWriter<'_>) {
    if out.protocol() == Protocol::Resp3 {
        out.simple(name);
    }
}

/// Number of elements of a row in RESP2.
fn parts_of(plan: &Plan) -> usize {
    match &plan.output {
        Output::Documents(listing) => listing.parts(),
        _ => 1,
    }
}

impl Reply {
    pub(super) fn new(start: Start, room: Option<usize>) -> Reply {
        Reply {
            start,
            room,
            body: Vec::new(),
            is_cut_short: false,
            rounds: 0,
            steps: 0,
            tasks: 0,
            rows: 0,
            unfinished: None,
            marks: Vec::new(),
            suggestions: Vec::new(),
        }
    }

    pub(super) fn room_left(&self) -> Option<usize> {
        self.room.map(|room| room - self.rows)
    }

    pub(super) fn add(&mut self, plan: &Plan, row: Row, budget: &mut Budget) {
        if decoration_of(plan).is_some() && !find_marks(plan, &row, &mut self.marks, budget) {
            self.unfinished = Some(row);
            return;
        }
        let marks = std::mem::take(&mut self.marks);
        budget.spend(200 + row.size() / 2 + 100 * plan.shown.len());
        let out = &mut ReplyWriter::new(&mut self.body, self.start.protocol);
        let is_map = self.start.protocol == Protocol::Resp3
            && matches!(plan.output, Output::Documents(_) | Output::Rows(_));
        if is_map {
            out.map(parts_of(plan) + 1);
        }
        match &plan.output {
            Output::Documents(listing) => listing.write(plan, &row, marks, budget, out),
            Output::Rows(_) => {
                label("extra_attributes", out);
                write_fields(plan, &row, marks, budget, out);
            }
            Output::Fused(_) | Output::Info => write_fields(plan, &row, marks, budget, out),
            Output::Spelling(_) => self.suggestions.push(row),
            Output::Tags(_) => write_value(&row.values[0], out),
        }
        if is_map {
            out.raw(b"+values\r\n*0\r\n");
        }
        self.rows += 1;
    }

    pub(super) fn write(&self, plan: &Plan, total: u64, now: Duration, out: &mut ReplyWriter<'_>) {
        let millis = now.saturating_sub(self.start.steady).as_secs_f64() * 1000.0;
        if plan.request == Request::Profile {
            out.raw(if self.start.protocol == Protocol::Resp3 {
                b"%2\r\n+Results\r\n"
            } else {
                b"*2\r\n"
            });
        }
        match (&plan.output, self.start.protocol) {
            (Output::Tags(_), _) => {
                out.set(self.rows);
                out.raw(&self.body);
            }
            (Output::Spelling(spelling), _) => {
                write_suggestions(spelling, &self.suggestions, total, out)
            }
            (Output::Fused(_), _) => {
                out.map(4);
                self.write_results(total, "warnings", out);
                out.simple("execution_time");
                out.double(millis);
            }
            (_, Protocol::Resp2) => {
                out.array(1 + self.rows * parts_of(plan));
                out.integer(total as i64);
                out.raw(&self.body);
            }
            (_, Protocol::Resp3) => {
                out.raw(b"%5\r\n+attributes\r\n*0\r\n+format\r\n+STRING\r\n");
                self.write_results(total, "warning", out);
            }
        }
        if plan.request == Request::Profile {
            self.write_profile(plan, millis, out);
        }
    }

    /// Writes three pairs of a map.
    fn write_results(&self, total: u64, warnings: &str, out: &mut ReplyWriter<'_>) {
        out.simple("total_results");
        out.integer(total as i64);
        out.simple("results");
        out.array(self.rows);
        out.raw(&self.body);
        out.simple(warnings);
        out.array(self.is_cut_short.into());
        if self.is_cut_short {
            out.simple(TIMEOUT);
        }
    }

    fn write_profile(&self, plan: &Plan, millis: f64, out: &mut ReplyWriter<'_>) {
        label("Profile", out);
        out.map(2);
        out.simple("Shards");
        out.array(1);
        out.map(4);
        out.simple("Total profile time");
        out.double(millis);
        for (name, count) in [("Rounds", self.rounds), ("Steps", self.steps)] {
            out.simple(name);
            out.count(count);
        }
        out.simple("Plan");
        out.bulk(plan.explain().join("\n").as_bytes());
        out.simple("Coordinator");
        out.map(0);
    }
}
