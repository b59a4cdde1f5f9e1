//! Puts the rules of a time series back into its payload. DUMP leaves them out, so they come from TS.INFO.
//!
//! Only the reply to DUMP shows that a key is a series, and further replies are under way by then. So the questions take other connections.

use std::collections::VecDeque;

use data::resp::value::Value as Reply;
use engine::series::cursor::Cursor;
use engine::series::rule::{MAX_RULES, Rule};
use engine::series::{Span, options};
use engine::value::Type;
use engine::value::collection::Variant;
use engine::value::series::Series;
use persistence::rdb::format::{ValueType, Version};
use persistence::rdb::{payload, values};

use super::reply::{bytes, elements, fixed, integer, list, word};
use super::side::Side;
use super::{Key, Result};
use crate::login::Endpoint;

/// The keys whose payloads are awaited.
#[derive(Default)]
pub(crate) struct Rules {
    awaited: VecDeque<Key>,
    /// The replies to TS.INFO for the first of them.
    infos: VecDeque<Reply>,
    second: Option<Box<Side>>,
}

impl Rules {
    pub(super) fn expect(&mut self, keys: &[Key]) {
        self.awaited.extend(keys.iter().cloned());
    }

    /// Takes the next reply to DUMP. Returns the reply to TS.INFO if it is a series. At the first series, TS.INFO is sent for all awaited keys.
    pub(super) fn info_for(
        &mut self,
        dumped: &Reply,
        endpoint: &Endpoint,
    ) -> Result<Option<Reply>> {
        let is_series = matches!(dumped, Reply::Bulk(payload) if payload.strip_prefix(&[ValueType::Module.code()]).and_then(values::module_type) == Some(Type::Series));
        if is_series && self.infos.is_empty() {
            let second = match &mut self.second {
                Some(second) => second,
                none => none.insert(Box::new(Side::connect(endpoint)?)),
            };
            self.awaited
                .iter()
                .for_each(|key| second.send(key, &[b"TS.INFO", &key.name]));
            self.infos = self
                .awaited
                .iter()
                .map(|_| second.reply())
                .collect::<Result<_>>()?;
        }
        self.awaited.pop_front();
        Ok(self.infos.pop_front().filter(|_| is_series))
    }
}

fn rule_of(reply: &Reply) -> Option<Rule> {
    let [target, duration, aggregator, alignment] = fixed(reply.clone()).ok()?;
    let [duration, alignment] =
        [integer(duration).ok()?, integer(alignment).ok()?].map(|number| number.to_string());
    Some(Rule {
        target: bytes(target).ok()?.into(),
        aggregator: options::aggregator(&bytes(aggregator).ok()?).ok()?,
        grid: options::grid(duration.as_bytes(), alignment.as_bytes()).ok()?,
    })
}

/// The open bucket of each rule is computed from the samples. None if the server does not tell the rules.
pub(super) fn with_rules(dumped: Vec<u8>, info: Reply) -> Option<Vec<u8>> {
    // The key has changed since, and will be read again.
    if matches!(&info, Reply::Error(why) if ["does not exist", "WRONGTYPE"].iter().any(|text| String::from_utf8_lossy(why).contains(text)))
    {
        return Some(dumped);
    }
    let fields = elements(info).ok()?;
    let rules = list(&fields, "rules").filter(|rules| rules.len() <= MAX_RULES)?;
    let source = word(&fields, "sourceKey");
    if rules.is_empty() && source.is_none() {
        return Some(dumped);
    }
    let mut value = payload::decode(&dumped).ok()?;
    let series = Series::of_mut(value.collection_mut()?)?;
    series.forget_all();
    if let Some(source) = source {
        series.set_source(&source);
    }
    for reply in rules {
        let rule = rule_of(reply)?;
        let mut open = None;
        rule.revise(
            &mut open,
            Span::at(series.newest().unwrap_or_default().time),
            series,
            &mut Cursor::default(),
        )
        .ok()?;
        series.add_rule(rule, open);
    }
    Some(payload::dump(value.as_ref(), Version::V10, false))
}
