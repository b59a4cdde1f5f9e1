//! The [wide commands](engine::command::relation) of time series, which also run on the sources and targets of their rules.
//!
//! On one shard the handler works on the keys themselves. Across shards it works on clones, which cost next to nothing, and those that it
//! has changed go back.

use std::sync::Arc;

use super::*;
use engine::command::args::OwnedArgs;
use engine::command::head::{Needs, Route, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::payload::Payload;
use engine::command::relation::WideCall;
use engine::command::table::table;
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::Value;
use engine::value::collection::Variant;

/// The steps of a wide command with this [`SeriesHandler`].
macro_rules! wide_steps {
    ($handler:expr) => {
        &Steps {
            gather: related::gather,
            decide: |wide, payloads, reply| related::decide($handler, wide, payloads, reply),
            apply: related::apply,
        }
    };
}
pub(super) use wide_steps;

/// The relation of a command that runs a handler on its keys and their related ones. `$row` is [`READ`] or [`WRITE`].
macro_rules! uses_related {
    ($row:ident, $handler:expr) => {
        related::relation(&Command {
            run: Run::Joint(
                |context, wide, reply| related::run_on_shard($handler, context, wide, reply),
                wide_steps!($handler),
            ),
            ..related::$row
        })
    };
}
pub(super) use uses_related;

pub(super) const fn relation(wide: &'static Command) -> Relation {
    Relation {
        creates: |_, _| Vec::new(),
        widens: Widens::IfRelated(|_| true),
        wide: Some(wide),
        spares_related: None,
    }
}

/// The relation of RENAME and RENAMENX: the second key takes over the relations of the first.
pub(crate) const RENAMES: &Relation = &Relation {
    creates: |directory, args| {
        let mut related = Vec::new();
        if !directory.is_empty() && args.at(1) != args.at(2) {
            directory.related(args.at(1), &mut related);
        }
        related
            .iter()
            .map(|other| directory.register(args.at(2), other))
            .collect()
    },
    widens: Widens::IfCreating,
    ..relation(&RENAME)
};

pub(super) const READ: Command = Command {
    head: Head::read("wide read", Needs::Series(pieces::of_wide), Route::Refused),
    arity: Arity::AtLeast(4),
    flags: Flags::READONLY,
    acl: Acl::empty(),
    keys: &[KeySpec::counted(1, KeyFlags::RO_ACCESS)],
    tips: &[],
    docs: docs("", "", &[]).internal(),
    run: Run::OneShard(|_, _, _| {
        unreachable!("without a handler, the row only names the keys of a subtask")
    }),
    subcommands: &[],
};

pub(super) const WRITE: Command = Command {
    head: Head::write("wide write", Needs::Series(pieces::of_wide), Route::Refused)
        .effect(WriteEffect::keeps_key_in_place(None)),
    flags: Flags::WRITE,
    keys: &[KeySpec::counted(1, KeyFlags::RW_ACCESS_UPDATE)],
    ..READ
};

const RENAME: Command = Command {
    head: Head::write("wide rename", Needs::Value, Route::Refused)
        .effect(WriteEffect::by_copy(None)),
    acl: Acl::KEYSPACE,
    keys: &[KeySpec::counted(1, KeyFlags::RW_ACCESS_DELETE)],
    run: Run::ReadThenWrite(&Steps {
        gather: gather_renamed,
        decide: decide_rename,
        apply: apply_renamed,
    }),
    ..WRITE
};

/// The index of a key. Invariant: more than two are in ascending order.
fn position(keys: &Args<'_>, key: &[u8]) -> Option<usize> {
    let mut range = 0..keys.len();
    while range.len() > 2 {
        let middle = range.start.midpoint(range.end);
        range = if key < keys.at(middle) {
            range.start..middle
        } else {
            middle..range.end
        };
    }
    range.find(|at| keys.at(*at) == key)
}

/// The series of one shard.
pub(super) struct OnShard<'a, 's> {
    context: &'a mut ShardContext<'s>,
    /// The keys that the command may use as related ones.
    keys: Args<'a>,
    has_changed: bool,
    has_logged: bool,
}

impl<'a, 's> OnShard<'a, 's> {
    pub(super) fn alone(context: &'a mut ShardContext<'s>) -> Self {
        OnShard::with(context, Args::new(&[], &[]))
    }

    pub(super) fn with(context: &'a mut ShardContext<'s>, keys: Args<'a>) -> Self {
        OnShard {
            context,
            keys,
            has_changed: false,
            has_logged: false,
        }
    }

    /// True if the key is missing while its slot moves key by key.
    fn may_be_elsewhere(&mut self, key: &[u8]) -> bool {
        let is_moving = self
            .context
            .shard()
            .host
            .slots
            .as_ref()
            .is_some_and(|slots| {
                let slot = Slot::of(key).index() as u32;
                slots.with_keys.contains(slot) && !slots.stable.contains(slot)
            });
        is_moving && !self.context.caller().applies() && self.context.peek(key).is_none()
    }
}

impl Store for OnShard<'_, '_> {
    fn circumstances(&mut self) -> Circumstances {
        Circumstances {
            now: self.context.now().0.max(0) as u64,
            defaults: self.context.limits().series,
            is_logged: self.context.log().is_read,
            minds_slots: self.context.minds_slots(),
        }
    }

    fn has_key(&mut self, key: &[u8]) -> bool {
        position(&self.keys, key).is_some() && !self.may_be_elsewhere(key)
    }

    fn get(&mut self, key: &[u8]) -> CommandResult<Option<&Series>> {
        self.context
            .peek(key)
            .map(|entry| Series::of(entry.value()).ok_or(WRONG_TYPE))
            .transpose()
    }

    fn read(&mut self, key: &[u8]) -> CommandResult<Option<&Series>> {
        self.context.read_as(key).map_err(|_| WRONG_TYPE)
    }

    fn change(
        &mut self,
        key: &[u8],
        event: Event,
        change: &mut dyn FnMut(&mut Series) -> engine::series::Done,
    ) -> CommandResult {
        let mut series = self.context.edit_or_create::<Series>(key)?;
        let settings = series.settings().clone();
        if let Err(error) = change(&mut series) {
            series.leave();
            return Err(error.into());
        }
        let has_new_settings = !Arc::ptr_eq(&settings, series.settings());
        series.commit(event);
        self.has_changed = true;
        if has_new_settings {
            let db = self.context.db();
            self.context.shard().index_series(db, key);
        }
        Ok(())
    }

    fn log(&mut self, words: &[&[u8]]) {
        self.has_logged = true;
        if self.has_changed {
            self.context.log().instead(words);
        }
    }
}

pub(super) fn run_on_shard(
    handler: SeriesHandler,
    context: &mut ShardContext<'_>,
    wide: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let call = WideCall::of(wide);
    let mut store = OnShard::with(context, call.keys);
    let result = handler(&mut store, &call.args, reply);
    if !store.has_logged && store.context.log().is_read {
        store.log(&words_from(&call.args, 0));
    }
    result
}

/// A key of a wide command on its way between the shards.
#[derive(Debug)]
struct Copied {
    series: CommandResult<Option<Series>>,
    may_be_elsewhere: bool,
    circumstances: Circumstances,
    /// One for each change.
    events: Vec<Event>,
    /// The first changed key carries the command's entries for the log.
    logged: Vec<OwnedArgs>,
}

impl Copied {
    fn is_related_to(&self, key: &[u8]) -> bool {
        matches!(&self.series, Ok(Some(series)) if series.settings().related().any(|other| other == key))
    }
}

/// The clones from several shards.
struct Gathered<'a> {
    keys: Args<'a>,
    payloads: &'a mut [Payload],
    logged: Vec<OwnedArgs>,
}

impl Gathered<'_> {
    fn copy_of(&mut self, key: &[u8]) -> CommandResult<&mut Copied> {
        position(&self.keys, key)
            .and_then(|at| self.payloads[at].as_custom_mut())
            .ok_or(WRONG_TYPE)
    }

    /// Leaves only the changed clones.
    fn finish(mut self) {
        for payload in self.payloads {
            match payload.as_custom_mut::<Copied>() {
                Some(copied) if copied.events.is_empty() => *payload = Payload::Nothing,
                Some(copied) => copied.logged = std::mem::take(&mut self.logged),
                _ => {}
            }
        }
    }
}

impl Store for Gathered<'_> {
    fn circumstances(&mut self) -> Circumstances {
        self.copy_of(self.keys.at(0))
            .expect("each key was copied")
            .circumstances
    }

    fn has_key(&mut self, key: &[u8]) -> bool {
        position(&self.keys, key).is_some()
            && !self
                .copy_of(key)
                .is_ok_and(|copied| copied.may_be_elsewhere)
    }

    fn get(&mut self, key: &[u8]) -> CommandResult<Option<&Series>> {
        self.copy_of(key)?
            .series
            .as_ref()
            .map(Option::as_ref)
            .map_err(Clone::clone)
    }

    fn change(
        &mut self,
        key: &[u8],
        event: Event,
        change: &mut dyn FnMut(&mut Series) -> engine::series::Done,
    ) -> CommandResult {
        let copied = self.copy_of(key)?;
        change(
            copied
                .series
                .as_mut()
                .map_err(|error| error.clone())?
                .get_or_insert_default(),
        )?;
        copied.events.push(event);
        Ok(())
    }

    fn log(&mut self, words: &[&[u8]]) {
        self.logged.push(words.iter().copied().collect());
    }
}

pub(super) fn gather(context: &mut ShardContext<'_>, wide: &Args<'_>, key: usize) -> Payload {
    let call = WideCall::of(wide);
    let mut store = OnShard::alone(context);
    // The log may get a reader before the decision is applied.
    let circumstances = Circumstances {
        is_logged: true,
        ..store.circumstances()
    };
    let is_read = table().row(call.command).effect().is_none() && wide.at(key) == call.args.at(1);
    let series = if is_read {
        store.read(wide.at(key))
    } else {
        store.get(wide.at(key))
    };
    Payload::custom(Copied {
        series: series.map(|series| series.cloned()),
        may_be_elsewhere: store.may_be_elsewhere(wide.at(key)),
        circumstances,
        events: Vec::new(),
        logged: Vec::new(),
    })
}

pub(super) fn decide(
    handler: SeriesHandler,
    wide: &Args<'_>,
    payloads: &mut [Payload],
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let call = WideCall::of(wide);
    let mut store = Gathered {
        keys: call.keys,
        payloads,
        logged: Vec::new(),
    };
    let result = handler(&mut store, &call.args, reply);
    if store.logged.is_empty() {
        store.logged.push(OwnedArgs::copy(&call.args));
    }
    store.finish();
    result
}

pub(super) fn apply(context: &mut ShardContext<'_>, wide: &Args<'_>, key: usize, payload: Payload) {
    let Some(copied) = payload.into_custom() else {
        return;
    };
    let Copied {
        series: Ok(Some(mut series)),
        events,
        logged,
        ..
    } = copied
    else {
        unreachable!("only changed series return")
    };
    let mut store = OnShard::alone(context);
    let stored = store.change(wide.at(key), events[0], &mut |stored| {
        std::mem::swap(stored, &mut series);
        Ok(())
    });
    stored.expect("the lock has kept the key's type");
    logged
        .iter()
        .for_each(|words| store.log(&words_from(&words.as_args(), 0)));
    context.log().nothing();
    events[1..]
        .iter()
        .for_each(|event| context.also(wide.at(key), *event));
}

/// True if the value has rules whose other keys don't know that it is about to get this name.
pub(crate) fn would_lose_rules(value: &Value, new_key: &[u8]) -> bool {
    Series::of(value.as_ref())
        .map(Series::settings)
        .is_some_and(|settings| *settings.key != *new_key && settings.related().next().is_some())
}

fn steps_of(call: &WideCall<'_>) -> &'static Steps {
    let row = table().row(call.command);
    row.run.steps().expect("RENAME has steps")
}

fn gather_renamed(context: &mut ShardContext<'_>, wide: &Args<'_>, key: usize) -> Payload {
    let call = WideCall::of(wide);
    match position(&call.args.skip(1), wide.at(key)) {
        Some(at) => (steps_of(&call).gather)(context, &call.args, at + 1),
        None => gather(context, wide, key),
    }
}

fn moved_series(payload: &mut Payload) -> Option<&mut Series> {
    match payload {
        Payload::Value(parcel) | Payload::Return(parcel) => {
            Series::of_mut(parcel.value.collection_mut()?)
        }
        _ => None,
    }
}

fn decide_rename(
    wide: &Args<'_>,
    payloads: &mut [Payload],
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let call = WideCall::of(wide);
    let [old, new] = [call.args.at(1), call.args.at(2)];
    let places = [old, new].map(|key| position(&call.keys, key).expect("it has the named keys"));
    let mut named = places.map(|at| payloads[at].take());
    let mut store = Gathered {
        keys: call.keys,
        payloads,
        logged: Vec::new(),
    };
    let mut leaves_slot = false;
    let before = moved_series(&mut named[0]).map(|series| {
        let before = series.clone();
        leaves_slot = before.settings().related().any(|key| {
            store.copy_of(key).is_ok_and(|other| {
                other.is_related_to(old) && may_part(other.circumstances, key, new)
            })
        });
        if !leaves_slot && before.settings().related().all(|key| store.has_key(key)) {
            series.set_key(new);
        }
        before
    });
    let result = (steps_of(&call).decide)(&call.args, &mut named, reply);
    match (before, moved_series(&mut named[0])) {
        (Some(before), Some(returned)) => *returned = before,
        (Some(before), None) => {
            for key in before.settings().related() {
                if let Ok(other) = store.copy_of(key)
                    && other.is_related_to(old)
                    && let Ok(Some(series)) = &mut other.series
                {
                    series.follow_rename(old, new);
                    other.events.push(Event::module("ts.alter"));
                }
            }
        }
        (None, _) => {}
    }
    store.finish();
    places
        .into_iter()
        .zip(named)
        .for_each(|(at, payload)| payloads[at] = payload);
    result.map_err(|error| {
        if leaves_slot {
            RULE_ACROSS_SLOTS
        } else {
            error
        }
    })
}

fn apply_renamed(context: &mut ShardContext<'_>, wide: &Args<'_>, key: usize, payload: Payload) {
    let call = WideCall::of(wide);
    let Some(at) = position(&call.args.skip(1), wide.at(key)) else {
        return apply(context, wide, key, payload);
    };
    match payload {
        Payload::Value(_) => context.log().instead(&words_from(&call.args, 0)),
        _ => context.log().nothing(),
    }
    (steps_of(&call).apply)(context, &call.args, at + 1, payload);
}
