//! Tests of the whole crate on JSON documents in a map. `tests/tests/hand_driven/search` has a model of
//! the results, on a whole server.

mod adoption;
mod changes;
mod inputs;
mod shortcuts;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use data::resp::args::OwnedArgs;
use data::resp::elements::{array_elements, bulk};
use data::resp::reply::Protocol;
use data::table::hash::HashSeed;
use data::time::UnixMillis;
use data::value::{Value, json};

use crate::error::Result;
use crate::schema::{Change, Origin, Serial, Verb};
use crate::*;

const SCHEMA: &str = "FT.CREATE i ON JSON SCHEMA $.t AS t TEXT INDEXEMPTY $.g AS g TAG INDEXMISSING $.n AS n NUMERIC $.p AS p GEO \
    $.v AS v VECTOR HNSW 10 TYPE INT8 DIM 2 DISTANCE_METRIC L2 M 6 EF_CONSTRUCTION 20";

/// The words of a line. Backticks keep blanks.
fn words(line: &str) -> OwnedArgs {
    let parts = line.split('`').zip([false, true].into_iter().cycle());
    parts
        .flat_map(|(part, is_quoted)| {
            if is_quoted {
                vec![part]
            } else {
                part.split_whitespace().collect()
            }
        })
        .map(str::as_bytes)
        .collect()
}

/// The shape of a vector field with these options.
pub(crate) fn shape(options: &str) -> schema::Shape {
    let mut data = Data::default();
    data.define(
        Verb::Create,
        &format!("FT.CREATE i SCHEMA v VECTOR {options}"),
    )
    .unwrap();
    match data.stores[0]
        .catalog()
        .all()
        .next()
        .unwrap()
        .definition
        .fields[0]
        .kind
    {
        schema::Kind::Vector(shape) => shape,
        _ => unreachable!("the field is a vector"),
    }
}

/// The strings in a reply's outermost array, such as the keys of FT.SEARCH.
fn keys(reply: &[u8]) -> Vec<String> {
    assert!(reply.starts_with(b"*"), "{}", reply.escape_ascii());
    array_elements(reply)
        .into_iter()
        .filter_map(bulk)
        .map(|it| String::from_utf8_lossy(it).into())
        .collect()
}

#[derive(Default)]
struct Data {
    values: BTreeMap<Vec<u8>, Value>,
    stores: [Store; 2],
    stamp: u64,
    garbage: Garbage,
    cursors: Cursors,
}

impl Source for Data {
    fn store(&self, number: u16) -> &Store {
        &self.stores[usize::from(number)]
    }

    fn catch_up(&mut self, _: u16, _: Serial, _: &mut Budget) -> Readiness {
        Readiness::Ready
    }

    fn content(&self, key: &[u8]) -> Content<'_> {
        self.values
            .get(key)
            .map_or(Content::Gone, |it| Content::Hot(it.as_ref()))
    }

    fn fetch(&mut self, _: &[u8]) -> Fetch {
        unreachable!("no value is cold")
    }

    fn now(&self) -> UnixMillis {
        UnixMillis(0)
    }

    fn stamp(&mut self) -> u64 {
        self.stamp += 1;
        self.stamp
    }

    fn slots(&self) -> Option<&Arc<Slots>> {
        None
    }
}

impl Data {
    /// An index with the documents `0`, `1` and so on.
    fn with(count: usize) -> Data {
        let mut data = Data::default();
        data.define(Verb::Create, SCHEMA).unwrap();
        (0..count).for_each(|number| data.write(number, &format!("word{number} running")));
        data
    }

    fn define(&mut self, verb: Verb, line: &str) -> Result {
        let catalog = Arc::new(
            Change::parse(verb, &words(line).as_args())?
                .apply(self.stores[0].catalog(), Origin::Client)?,
        );
        self.stores
            .iter_mut()
            .for_each(|it| it.adopt(catalog.clone(), false, &mut self.garbage));
        Ok(())
    }

    fn write(&mut self, number: usize, text: &str) {
        let (tag, x, y) = (number % 7, number % 50, number / 50);
        self.set(
            number,
            Some(&format!(
                r#"{{"t":"{text}","g":["all","g{tag}"],"n":{number},"p":"{x},{y}","v":[{x},{y}]}}"#
            )),
        );
    }

    fn set(&mut self, number: usize, text: Option<&str>) {
        let (key, stamp) = (number.to_string().into_bytes(), self.stamp());
        self.values.remove(&key);
        self.values.extend(text.map(|it| {
            (
                key.clone(),
                Value::Json(Box::new(
                    json::parse(it.as_bytes(), HashSeed(0)).unwrap().into(),
                )),
            )
        }));
        let write = Write {
            key: &key,
            value: self.values.get(&key).map(Value::as_ref),
            expiry: None,
            stamp,
            now: UnixMillis(0),
        };
        self.stores[number % 2].set(&write, None);
    }

    fn plan(&self, request: Request, line: &str) -> Result<Plan> {
        Plan::parse(
            request,
            &words(line).as_args(),
            self.stores[0].catalog(),
            Settings::default(),
        )
    }

    /// Runs a query in steps of one millisecond, and calls `between` with the number of each.
    fn run(
        &mut self,
        mut query: Box<Query>,
        step: usize,
        mut between: impl FnMut(&mut Data, usize),
    ) -> Vec<u8> {
        let (mut reply, mut steps) = (Vec::new(), 0);
        loop {
            match query.advance(Duration::from_millis(steps as u64), &mut Budget::new(step)) {
                Next::Finish => break query.finish(&self.cursors, Duration::ZERO, &mut reply),
                Next::Steps => {
                    for mut task in query.take_tasks() {
                        task.step(self, &mut Budget::new(step));
                        query.put_task(task);
                        steps += 1;
                        between(self, steps);
                    }
                }
                next => assert_eq!(next, Next::Again),
            }
        }
        reply
    }

    /// FT.SEARCH in the smallest steps.
    fn search(&mut self, line: &str, between: impl FnMut(&mut Data, usize)) -> Vec<u8> {
        let plan = self
            .plan(Request::Search, &format!("FT.SEARCH i {line} DIALECT 2"))
            .unwrap();
        self.run(
            Query::local(plan, 2, Protocol::Resp2, Duration::ZERO),
            1,
            between,
        )
    }
}
