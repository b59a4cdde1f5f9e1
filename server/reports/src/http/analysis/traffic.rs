//! The keys and the clients that cause the load, during one second.

use super::TOP;
use crate::http::readable::readable_start;
use crate::http::status::client_fields;
use crate::instance::Instance;
use crate::records::client_stats::{ClientLoad, LoadTable};
use crate::records::identity::ClientIdentity;
use engine::command::args::Args;
use engine::command::execute::key_positions;
use engine::command::table::{CommandId, table};
use engine::ordered::{ColdSort, OrderedMap};
use engine::random::Random;
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

/// Number of uses of keys that a core keeps. Half as many give a share to within about three points.
const MAX_SAMPLES: usize = 2048;

/// Number of bytes that a sample keeps of a key's name.
const MAX_KEY_BYTES: usize = 1024;

/// The counts of one core.
#[derive(Default)]
pub struct CoreTraffic {
    /// Uses of keys since the start of the analysis.
    pub keys: Vec<KeyUse>,
    /// Its clients, and those from before the analysis that have left.
    pub clients: Vec<ClientTraffic>,
    /// The connections that have begun and ended during the analysis, by their source.
    pub short_lived: LoadTable<Source>,
}

impl CoreTraffic {
    /// Adds the counts of another core.
    pub fn add(&mut self, other: CoreTraffic) {
        self.keys.extend(other.keys);
        self.clients.extend(other.clients);
        for (source, load) in other.short_lived.rows() {
            self.short_lived.add(source.clone(), load);
        }
    }
}

/// The counts of one client since it has connected.
pub struct ClientTraffic {
    /// Its CLIENT ID.
    pub id: u64,
    /// Its work.
    pub load: ClientLoad,
    /// Its last command.
    pub command: Option<CommandId>,
    /// Only at the end of the analysis, and for clients that were active.
    pub identity: Option<Box<ClientIdentity>>,
}

/// A client's identity without its ID and port. It groups the connections of one program on one host.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Source(ClientIdentity);

impl From<ClientIdentity> for Source {
    fn from(client: ClientIdentity) -> Self {
        Source(ClientIdentity {
            id: 0,
            peer: client.host().to_owned(),
            ..client
        })
    }
}

/// A sample of the uses of keys.
pub struct KeyUse {
    key: Box<[u8]>,
    source: Arc<Source>,
    /// Number of uses that it stands for.
    weight: u64,
}

/// Samples requests evenly, however many come: when it has too many samples, it drops half of them and halves its rate.
/// So the samples of a busy core weigh more than those of an idle one.
pub struct KeySampler {
    /// One of this many requests is sampled.
    ratio: u64,
    /// Number of requests before the next sample.
    gap: usize,
    random: Random,
}

impl KeySampler {
    /// Begins with every request.
    pub fn new(random: Random) -> Self {
        KeySampler {
            ratio: 1,
            gap: 0,
            random,
        }
    }

    /// Adds some of a client's `requests` to `samples`.
    pub fn sample<'a>(
        &mut self,
        samples: &mut Vec<KeyUse>,
        requests: &mut dyn ExactSizeIterator<Item = Args<'a>>,
        client: &dyn Fn() -> ClientIdentity,
    ) {
        let mut source = None;
        while self.gap < requests.len()
            && let Some(args) = requests.nth(self.gap)
        {
            // A fixed gap could meet the same command of a program's loop each time.
            self.gap = self.random.below(2 * self.ratio - 1) as usize;
            let Some(command) = args.get(0).and_then(|_| table().resolve(&args).ok()) else {
                continue;
            };
            let positions = key_positions(table().row(command).keys, &args);
            let count = positions.len() as u64;
            let chosen = positions.get(self.random.below(count.max(1)) as usize);
            let Some(key) = chosen.and_then(|at| args.get(*at)) else {
                continue;
            };
            samples.push(KeyUse {
                key: key[..key.len().min(MAX_KEY_BYTES)].into(),
                source: source
                    .get_or_insert_with(|| Arc::new(Source::from(client())))
                    .clone(),
                weight: count * self.ratio,
            });
            self.thin_out(samples);
        }
        self.gap -= requests.len();
    }

    /// Adds some of the samples that another sampler has taken of the calls of a client's script.
    pub fn adopt(
        &mut self,
        samples: &mut Vec<KeyUse>,
        of_script: Vec<KeyUse>,
        client: ClientIdentity,
    ) {
        let source = Arc::new(Source::from(client));
        for sample in of_script {
            if self.random.below(self.ratio) < sample.weight {
                samples.push(KeyUse {
                    key: sample.key,
                    source: source.clone(),
                    weight: sample.weight.max(self.ratio),
                });
                self.thin_out(samples);
            }
        }
    }

    fn thin_out(&mut self, samples: &mut Vec<KeyUse>) {
        if samples.len() >= MAX_SAMPLES {
            self.ratio *= 2;
            samples.retain_mut(|sample| {
                sample.weight *= 2;
                self.random.below(2) == 0
            });
        }
    }
}

/// Decides if each hot key is listed with its main client. That needs the permission for CLIENT LIST.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Clients {
    Shown,
    Hidden,
}

pub(super) fn hottest_keys(
    samples: &[KeyUse],
    may_see: impl Fn(&[u8]) -> bool,
    clients: Clients,
) -> Value {
    let mut by_key = OrderedMap::<&[u8], Vec<&KeyUse>>::new();
    for sample in samples {
        by_key.entry(&sample.key).or_default().push(sample);
    }
    let all: u64 = samples.iter().map(|sample| sample.weight).sum();
    let uses = |samples: &[&KeyUse]| samples.iter().map(|sample| sample.weight).sum::<u64>();
    // A single sample says nothing about its key.
    let mut ranked = Vec::from_iter(by_key.iter().filter(|(_, samples)| samples.len() > 1));
    ranked.cold_sort_by_key(|(_, samples)| Reverse(uses(samples)));
    let visible = ranked.into_iter().filter(|(key, _)| may_see(key));
    Value::from_iter(visible.take(TOP).map(|(key, samples)| {
        json!({
            "key": readable_start(key, MAX_KEY_BYTES),
            "share": uses(samples) as f64 / all as f64,
            "client": main_source(samples).filter(|_| clients == Clients::Shown),
        })
    }))
}

/// The source with the most of these uses.
fn main_source(samples: &[&KeyUse]) -> Option<Value> {
    let mut uses = OrderedMap::<&Source, u64>::new();
    for sample in samples {
        *uses.entry(&sample.source).or_default() += sample.weight;
    }
    let (Source(client), _) = uses.into_iter().max_by_key(|(_, uses)| *uses)?;
    Some(client_fields(client))
}

/// A client, or the short connections of a source, with the work during the analysis.
struct Busy<'a> {
    client: &'a ClientIdentity,
    command: Option<CommandId>,
    load: ClientLoad,
}

/// The clients that lead in any measure, those with the most commands first. The page sorts them by the other measures.
pub(super) fn busiest_clients(
    before: &CoreTraffic,
    after: &CoreTraffic,
    time: Duration,
    instance: &Instance,
) -> Value {
    let before: OrderedMap<_, _> = before
        .clients
        .iter()
        .map(|client| (client.id, client.load))
        .collect();
    let lasting = after.clients.iter().filter_map(|client| {
        Some(Busy {
            client: client.identity.as_deref()?,
            command: client.command,
            load: client
                .load
                .since(before.get(&client.id).copied().unwrap_or_default()),
        })
    });
    let short_lived = after.short_lived.rows().map(|(Source(client), load)| Busy {
        client,
        command: None,
        load,
    });
    let mut rest = Vec::from_iter(lasting.chain(short_lived));
    let measures: [fn(ClientLoad) -> u64; 4] = [
        |load| load.commands,
        |load| load.time,
        |load| load.received + load.sent,
        |load| load.disconnections,
    ];
    let mut leaders = Vec::new();
    for measure in measures {
        rest.cold_sort_by_key(|busy| Reverse(measure(busy.load)));
        let count = rest
            .iter()
            .take(TOP)
            .filter(|busy| measure(busy.load) > 0)
            .count();
        leaders.extend(rest.drain(..count));
    }
    let rate = |count: u64| Value::from((count as f64 / time.as_secs_f64()).ceil());
    Value::from_iter(leaders.into_iter().map(
        |Busy {
             client,
             command,
             load,
         }| {
            let mut row = client_fields(client);
            row["command"] = command.map(|id| table().full_name(id).to_string()).into();
            row["commands"] = rate(load.commands);
            row["micros"] = rate(instance.micros(load.time));
            row["bytes"] = rate(load.received + load.sent);
            row["disconnections"] = rate(load.disconnections);
            row
        },
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use engine::command::args::OwnedArgs;

    #[test]
    fn shares_follow_the_load_of_each_core_and_of_the_whole_second() {
        engine::command::table::install(&data_commands::rows());
        let mut all = Vec::new();
        for core in 0..16 {
            let mut sampler = KeySampler::new(Random::new(core));
            let mut samples = Vec::new();
            for (line, batches) in [
                ("MGET mild mild", 100),
                ("GET hot", if core == 0 { 12_800 } else { 0 }),
            ] {
                let words = OwnedArgs::from_iter(line.split(' ').map(str::as_bytes));
                for _ in 0..batches {
                    sampler.sample(
                        &mut samples,
                        &mut std::iter::repeat_n(words.as_args(), 30),
                        &ClientIdentity::default,
                    );
                }
            }
            assert!(samples.len() < MAX_SAMPLES);
            all.extend(samples);
        }
        let keys = hottest_keys(&all, |_| true, Clients::Hidden);
        assert!(
            keys[0]["key"] == "hot" && keys[0]["client"].is_null(),
            "{keys}"
        );
        assert!(
            (0.77..0.83).contains(&keys[0]["share"].as_f64().unwrap()),
            "{keys}"
        );
    }
}
