//! Tests of the whole crate on JSON documents in a map. `tests/tests/hand_driven/search` has a model of
//! the results, on a whole server.

mod adoption;
mod changes;
mod graphs;
mod inputs;
mod limits;
mod matching;
mod meanings;
mod read_views;
mod related_words;
mod sharing;
mod shortcuts;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use data::key::partition::Partition;
use data::resp::args::OwnedArgs;
use data::resp::elements::{array_elements, bulk};
use data::resp::reply::Protocol;
use data::table::hash::{HashSeed, hash};
use data::time::UnixMillis;
use data::value::{Value, json};

use crate::error::Result;
use crate::schema::{Catalog, Change, Origin, Serial, Verb};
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
    match data.catalog().all().next().unwrap().definition.fields[0].kind {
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

fn start(protocol: Protocol) -> Start {
    Start {
        protocol,
        now: UnixMillis(0),
        steady: Duration::ZERO,
    }
}

#[derive(Default)]
struct Data {
    values: BTreeMap<Vec<u8>, Value>,
    registry: Registry,
    feeds: [Feed; 2],
    stamp: u64,
    /// The position of a transaction that is under way, which all writes get.
    open_position: Option<u64>,
    /// Number of the documents that queries have read.
    loaded: std::cell::Cell<usize>,
    cursors: Cursors,
    /// The size that all values claim to have when they are kept.
    claimed_bytes: Option<usize>,
}

impl Source for Data {
    fn shared(&self, index: Serial) -> Option<&Arc<SharedIndex>> {
        self.feeds[0].edition().shared(index)
    }

    fn scan(&mut self, _: Partition, _: Serial, _: &mut Budget) -> Readiness {
        unreachable!("no index reads existing keys")
    }

    fn refresh(&mut self, _: &[u8], _: Serial, _: UnixMillis, _: &mut Budget) -> Readiness {
        unreachable!("no field expires")
    }

    fn version(&self, key: &[u8], index: Serial) -> KeyVersion {
        self.feeds[usize::from(key[key.len() - 1]) % 2].version(index, key, hash(key, HashSeed(1)))
    }

    fn content(&self, key: &[u8], _: UnixMillis) -> Content<'_> {
        self.loaded.set(self.loaded.get() + 1);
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
}

impl Data {
    /// An index with the documents `0`, `1` and so on.
    fn with(count: usize) -> Data {
        let mut data = Data::default();
        data.define(Verb::Create, SCHEMA).unwrap();
        (0..count).for_each(|number| data.write(number, &format!("word{number} running")));
        data.apply();
        data
    }

    fn catalog(&self) -> &Arc<Catalog> {
        self.feeds[0].edition().catalog()
    }

    fn define(&mut self, verb: Verb, line: &str) -> Result {
        let catalog =
            Change::parse(verb, &words(line).as_args())?.apply(self.catalog(), Origin::Client)?;
        for (feed, partition) in self.feeds.iter_mut().zip((0..).map(Partition)) {
            let edition = self
                .registry
                .next_edition(partition, 2, feed.edition(), &catalog, None);
            feed.adopt(partition, edition, false);
        }
        self.registry.set_current(self.feeds[0].edition().clone());
        Ok(())
    }

    fn settled(&self) -> u64 {
        self.open_position.map_or(u64::MAX, |position| position - 1)
    }

    fn apply(&self) {
        let access = Access {
            settled: &|| self.settled(),
            patience: Patience::Brief,
        };
        self.registry
            .apply_some(access, &mut Budget::new(usize::MAX));
    }

    /// Applies all updates, and links vectors with this budget.
    fn work(&self, units: usize) {
        self.apply();
        self.registry.link_some(&mut Budget::new(units));
    }

    /// Memory of all indexes.
    fn bytes(&self) -> usize {
        self.work(usize::MAX);
        self.registry.bytes() as usize + self.feeds.iter().map(Feed::bytes).sum::<usize>()
    }

    /// The contents of the index `i`.
    fn index(&self) -> Arc<SharedIndex> {
        self.shared(self.catalog().find(b"i").unwrap().serial)
            .unwrap()
            .clone()
    }

    fn query(&self, plan: Plan, protocol: Protocol) -> Box<Query> {
        Query::local(plan, self.index(), start(protocol))
    }

    fn advance(&self, query: &mut Query, millis: usize, units: usize) -> Next {
        let scene = Scene {
            access: Access {
                settled: &|| self.settled(),
                patience: Patience::Brief,
            },
            now: UnixMillis(0),
            steady: Duration::from_millis(millis as u64),
            time: self.stamp,
            stamp: self.stamp,
            cluster: Some(&self.registry),
        };
        query.advance(&scene, &mut Budget::new(units))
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
        let key = number.to_string().into_bytes();
        self.stamp += 1;
        if let Some(former) = self.values.remove(&key) {
            // The claimed sizes lead to each way of keeping a value.
            let bytes = [100, 10_000, 100_000][number % 3];
            for keepers in self.feeds[number % 2].keepers(&key, hash(&key, HashSeed(1))) {
                keepers.keep(former.as_ref(), self.claimed_bytes.unwrap_or(bytes));
            }
        }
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
            key_hash: hash(&key, HashSeed(1)),
            stamp: self.stamp,
            position: self.open_position.unwrap_or(self.stamp),
            now: UnixMillis(0),
        };
        self.feeds[number % 2].set(&write, None);
    }

    fn plan(&self, request: Request, line: &str) -> Result<Plan> {
        Plan::parse(
            request,
            &words(line).as_args(),
            self.catalog(),
            Settings {
                timeout_ms: 1_000_000,
                ..Settings::default()
            },
        )
    }

    /// Runs a query in steps of one millisecond, and calls `between` with the number of each.
    fn run(
        &mut self,
        mut query: Box<Query>,
        step: usize,
        mut between: impl FnMut(&mut Data, usize),
    ) -> Vec<u8> {
        for steps in 1.. {
            let next = self.advance(&mut query, steps, step);
            if let Next::Finish = next {
                break;
            }
            between(self, steps);
            // As another core would.
            self.apply();
            if let Next::ShardWork(mut task) = next {
                task.step(self, &mut Budget::new(step));
                query.put_task(*task);
            }
        }
        let mut reply = Vec::new();
        query.finish(&self.cursors, Duration::ZERO, &mut reply);
        reply
    }

    /// FT.SEARCH in the smallest steps.
    fn search(&mut self, line: &str, between: impl FnMut(&mut Data, usize)) -> Vec<u8> {
        let plan = self
            .plan(Request::Search, &format!("FT.SEARCH i {line} DIALECT 2"))
            .unwrap();
        self.run(self.query(plan, Protocol::Resp2), 1, between)
    }
}
