//! Tests of [`Hash`] in all its forms against a map.

use super::*;
use crate::packed::text::tests::any_text;
use proptest::prelude::*;
use std::collections::HashMap;

#[derive(Clone, Debug)]
enum Step {
    Set(u8, Vec<u8>, NewExpiry),
    Remove(u8),
    SetExpiry(u8, Option<i64>),
    Wait(i64),
    Expire(usize),
    Clone,
}

fn value() -> impl Strategy<Value = Vec<u8>> {
    prop_oneof![
        6 => "[a-z]{0,12}".prop_map(String::into_bytes),
        3 => any::<i64>().prop_map(|number| number.to_string().into_bytes()),
        4 => any_text(),
        1 => (0..40_usize).prop_map(|len| vec![b'v'; len]),
        1 => (1020..1030_usize).prop_map(|len| vec![b'w'; len]),
    ]
}

fn step() -> impl Strategy<Value = Step> {
    let expiry = prop_oneof![
        3 => Just(NewExpiry::Clear),
        1 => Just(NewExpiry::Keep),
        2 => (1..200_i64).prop_map(|at| NewExpiry::At(UnixMillis(at))),
    ];
    prop_oneof![
        8 => (0..60_u8, value(), expiry).prop_map(|(name, value, at)| Step::Set(name, value, at)),
        2 => (0..60_u8).prop_map(Step::Remove),
        3 => (0..60_u8, proptest::option::of(1..200_i64)).prop_map(|(name, at)| Step::SetExpiry(name, at)),
        1 => (0..10_i64).prop_map(Step::Wait),
        1 => (0..5_usize).prop_map(Step::Expire),
        1 => Just(Step::Clone),
    ]
}

/// Name of a field. Some names are integers, and some have short codes.
pub(super) fn name(number: u8) -> Vec<u8> {
    let name = match number % 4 {
        0 => (u32::from(number) * 9).to_string(),
        1 => format!("{number:08x}"),
        _ => format!("field-{number}"),
    };
    name.into_bytes()
}

#[derive(Default)]
struct Model {
    fields: HashMap<Vec<u8>, (Vec<u8>, Option<UnixMillis>)>,
    now: UnixMillis,
}

impl Model {
    fn get(&self, name: &[u8]) -> Option<&(Vec<u8>, Option<UnixMillis>)> {
        let found = self.fields.get(name);
        found.filter(|(_, expiry)| is_alive(*expiry, self.now))
    }

    fn live(&self) -> usize {
        let fields = self.fields.values();
        fields.filter(|(_, at)| is_alive(*at, self.now)).count()
    }

    fn next_expiry(&self) -> Option<UnixMillis> {
        self.fields.values().filter_map(|(_, at)| *at).min()
    }
}

/// Returns a hash without fields whose shape has the first `shared` names.
fn with_shape(shared: u8, limits: &Limits) -> Hash {
    let names = Vec::from_iter((0..shared).map(name));
    let mut shapes = Shapes::default();
    let mut hash = Hash::default();
    for _ in 0..100 {
        let mut rules = Rules {
            now: UnixMillis(0),
            limits,
            seed: HashSeed(1),
            shapes: Some(&mut shapes),
        };
        let mut next = Hash::default();
        next.set_all(
            names.iter().map(|name| (&name[..], &b""[..])),
            NewExpiry::Clear,
            &mut rules,
        );
        hash = next;
    }
    names
        .iter()
        .for_each(|name| assert!(hash.remove(name, UnixMillis(0))));
    hash
}

fn run(steps: Vec<Step>, shared: u8, limits: &Limits) -> Result<(), TestCaseError> {
    let (mut hash, mut model) = (with_shape(shared, limits), Model::default());
    for step in steps {
        let mut rules = Rules {
            now: model.now,
            limits,
            seed: HashSeed(1),
            shapes: None,
        };
        match step {
            Step::Set(number, value, expiry) => {
                let name = name(number);
                let old = model.get(&name).cloned();
                let is_new = hash.set(&name, &value, expiry, &mut rules);
                prop_assert_eq!(is_new, old.is_none());
                let expiry = expiry.over(old.and_then(|(_, at)| at));
                model.fields.insert(name, (value, expiry));
            }
            Step::Remove(number) => {
                let name = name(number);
                let was_there = model.get(&name).is_some();
                if was_there {
                    model.fields.remove(&name);
                }
                prop_assert_eq!(hash.remove(&name, model.now), was_there);
            }
            Step::SetExpiry(number, at) => {
                let (name, at) = (name(number), at.map(UnixMillis));
                let is_there = model.get(&name).is_some();
                prop_assert_eq!(hash.set_expiry(&name, at, model.now), is_there);
                if is_there && let Some(field) = model.fields.get_mut(&name) {
                    field.1 = at;
                }
            }
            Step::Wait(millis) => model.now.0 += millis,
            Step::Expire(most) => {
                let mut gone = Vec::new();
                let count = hash.expire_some(model.now, most, &mut |name| gone.push(name.to_vec()));
                prop_assert_eq!(count, gone.len());
                prop_assert!(count == most || hash.next_expiry().is_none_or(|at| at > model.now));
                for name in gone {
                    let (_, expiry) = model.fields.remove(&name).expect("it was there");
                    prop_assert!(expiry.is_some_and(|at| at <= model.now));
                }
            }
            Step::Clone => hash = hash.clone(),
        }
        check(&hash, &model)?;
    }
    Ok(())
}

fn check(hash: &Hash, model: &Model) -> Result<(), TestCaseError> {
    let now = model.now;
    prop_assert_eq!(hash.len(), model.fields.len());
    for time in [now.0 + 50, i64::MIN, now.0 - 5].map(UnixMillis) {
        let live = model.fields.values().filter(|(_, at)| is_alive(*at, time));
        prop_assert_eq!(hash.live_len(time), live.count());
    }
    prop_assert_eq!(hash.live_len(now), model.live());
    prop_assert_eq!(hash.next_expiry(), model.next_expiry());
    for number in 0..60 {
        let name = name(number);
        let found = hash.get_timed(&name, now);
        let found = found.map(|(value, expiry)| (value.to_vec(), expiry));
        prop_assert_eq!(found.as_ref(), model.get(&name));
    }
    let seen: HashMap<Vec<u8>, Vec<u8>> = hash
        .iter(now)
        .map(|(name, value)| (name.to_vec(), value.to_vec()))
        .collect();
    prop_assert_eq!(seen.len(), hash.iter(now).count());
    prop_assert!(
        seen.iter()
            .all(|(name, value)| model.get(name).is_some_and(|field| field.0 == *value))
    );
    prop_assert_eq!(seen.len(), model.live());
    if let Some(pack) = hash.listpack() {
        prop_assert!(Listpack::from_bytes(pack.bytes().to_vec()).is_some());
        let mut rules = Rules {
            now,
            limits: &Limits::default(),
            seed: HashSeed(1),
            shapes: None,
        };
        let loaded = match hash.encoding() {
            Encoding::ListpackEx => Hash::from_timed_listpack(pack.clone(), &mut rules),
            _ => Hash::from_listpack(pack.clone(), &mut rules),
        };
        prop_assert_eq!(loaded.and_then(|loaded| loaded.listpack()), Some(pack));
    }
    Ok(())
}

fn limits(entries: u64, value: u64) -> Limits {
    Limits {
        hash_max_listpack_entries: entries,
        hash_max_listpack_value: value,
        ..Limits::default()
    }
}

proptest! {
    #![proptest_config(crate::cases::cases(64))]

    #[test]
    fn hash_behaves_like_a_map_in_every_form(
        steps in proptest::collection::vec(step(), 1..120),
        entries in prop_oneof![Just(0), Just(8), Just(30), Just(512)],
        value in prop_oneof![Just(16), Just(64), Just(2000)],
        shared in prop_oneof![Just(0), Just(8), Just(45_u8)],
    ) {
        run(steps, shared, &limits(entries, value))?;
    }
}

fn filled(fields: usize, limits: &Limits, expiry: impl Fn(usize) -> NewExpiry) -> Hash {
    let mut hash = Hash::default();
    for number in 0..fields {
        let mut rules = Rules {
            now: UnixMillis(0),
            limits,
            seed: HashSeed(1),
            shapes: None,
        };
        let (name, value) = (format!("f{number}"), format!("v{number}"));
        assert!(hash.set(
            name.as_bytes(),
            value.as_bytes(),
            expiry(number),
            &mut rules
        ));
    }
    hash
}

#[test]
fn the_form_follows_the_limits() {
    let limits = limits(4, 8);
    let clear = |_| NewExpiry::Clear;
    assert_eq!(filled(4, &limits, clear).encoding().name(), "listpack");
    assert_eq!(filled(5, &limits, clear).encoding().name(), "hashtable");
    let timed = |number| match number {
        0 => NewExpiry::At(UnixMillis(9)),
        _ => NewExpiry::Clear,
    };
    assert_eq!(filled(4, &limits, timed).encoding().name(), "listpackex");
    let large = filled(5, &limits, timed);
    assert_eq!(large.encoding().name(), "hashtable");
    assert_eq!(large.next_expiry(), Some(UnixMillis(9)));
    let mut hash = filled(2, &limits, clear);
    let mut rules = Rules {
        now: UnixMillis(0),
        limits: &limits,
        seed: HashSeed(1),
        shapes: None,
    };
    hash.set(b"f1", b"12345678", NewExpiry::Clear, &mut rules);
    assert_eq!(hash.encoding().name(), "listpack");
    hash.set(b"f1", b"123456789", NewExpiry::Clear, &mut rules);
    assert_eq!(hash.encoding().name(), "hashtable");
}

#[test]
fn fields_of_a_small_hash_are_sorted_by_expiry() {
    let hash = filled(6, &limits(10, 10), |number| match number {
        0 | 3 => NewExpiry::Clear,
        number => NewExpiry::At(UnixMillis(100 - number as i64)),
    });
    let mut seen = Vec::new();
    hash.for_each_timed(&mut |name, _, expiry| {
        seen.push((
            String::from_utf8(name.to_vec()).unwrap(),
            expiry.map_or(0, |at| at.0),
        ));
    });
    let seen: Vec<(&str, i64)> = seen.iter().map(|(name, at)| (name.as_str(), *at)).collect();
    assert_eq!(
        seen,
        [
            ("f5", 95),
            ("f4", 96),
            ("f2", 98),
            ("f1", 99),
            ("f0", 0),
            ("f3", 0)
        ]
    );
}

#[test]
fn random_selects_every_live_field_and_no_expired_one() {
    for entries in [0, 100] {
        let hash = filled(20, &limits(entries, 64), |number| match number {
            0..10 => NewExpiry::At(UnixMillis(5)),
            _ => NewExpiry::Clear,
        });
        let mut random = Random::new(4);
        let seen: std::collections::HashSet<Vec<u8>> = (0..500)
            .filter_map(|_| hash.random(UnixMillis(5), &mut random))
            .map(|(name, _)| name.to_vec())
            .collect();
        assert_eq!(seen.len(), 10);
        assert!(
            seen.iter()
                .all(|name| hash.get(name, UnixMillis(5)).is_some())
        );
    }
}

#[test]
fn a_scan_finds_all_fields_while_the_table_grows() {
    let limits = limits(0, 64);
    let mut hash = filled(300, &limits, |_| NewExpiry::Clear);
    let (mut cursor, mut seen, mut added) = (0, std::collections::HashSet::new(), 0);
    loop {
        cursor = hash.scan(cursor, 30, UnixMillis(0), &mut |name, _| {
            seen.insert(name.to_vec());
        });
        if cursor == 0 {
            break;
        }
        for _ in 0..3 {
            let mut rules = Rules {
                now: UnixMillis(0),
                limits: &limits,
                seed: HashSeed(1),
                shapes: None,
            };
            hash.set(
                format!("new{added}").as_bytes(),
                b"",
                NewExpiry::Clear,
                &mut rules,
            );
            added += 1;
        }
    }
    assert!((0..300).all(|number| seen.contains(format!("f{number}").as_bytes())));
    while !hash.release_some(10) {}
}

#[test]
#[cfg_attr(miri, ignore = "takes Miri minutes")]
fn a_large_hash_takes_little_memory() {
    let hash = filled(100_000, &limits(512, 64), |_| NewExpiry::Clear);
    let each = hash.allocated() as f64 / 100_000.0;
    // Name and value, with numbers of up to six digits, take 16 bytes. The rest is the field's share of the table.
    assert!(each < 30.0, "{each}");
}
