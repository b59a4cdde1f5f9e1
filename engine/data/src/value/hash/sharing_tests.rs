//! Tests of hashes that share their field names.

use super::model::name;
use super::*;
use crate::packed::text::tests::any_text;
use proptest::collection::vec;
use proptest::prelude::*;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

type Pair = (Vec<u8>, Vec<u8>);

const NOW: UnixMillis = UnixMillis(0);

/// The parts of a shard that its hashes need.
#[derive(Default)]
struct Home {
    limits: Limits,
    shapes: Shapes,
    seed: u64,
}

impl Home {
    fn rules(&mut self) -> Rules<'_> {
        Rules {
            now: NOW,
            limits: &self.limits,
            seed: HashSeed(self.seed),
            shapes: Some(&mut self.shapes),
        }
    }

    fn set_all(&mut self, hash: &mut Hash, pairs: &[Pair]) -> usize {
        let pairs = pairs.iter().map(|(name, value)| (&name[..], &value[..]));
        hash.set_all(pairs, NewExpiry::Clear, &mut self.rules())
    }

    /// Creates a hash by commands with this number of fields.
    fn create(&mut self, pairs: &[Pair], at_once: usize) -> Hash {
        let mut hash = Hash::default();
        for part in pairs.chunks(at_once) {
            self.set_all(&mut hash, part);
        }
        hash
    }
}

#[derive(Clone, Debug)]
enum Step {
    Set(Vec<(u8, Vec<u8>)>),
    Remove(u8),
    /// Creates so many hashes with the same names that these get a shape, and goes on with the last one.
    Repeat,
    /// Gives other hashes the names of this one and a further one, so that this one finds a shape when it grows.
    Prepare(u8),
    /// Loads the hash with the shape of one of the other hashes, or with its own.
    Reload(usize),
}

fn step() -> impl Strategy<Value = Step> {
    let field = || {
        (
            0..50_u8,
            any_text().prop_filter("a short one", |text| text.len() < 70),
        )
    };
    prop_oneof![
        6 => vec(field(), 1..3).prop_map(Step::Set),
        1 => vec(field(), 0..30).prop_map(Step::Set),
        5 => (0..50_u8).prop_map(Step::Remove),
        1 => Just(Step::Repeat),
        1 => (0..50_u8).prop_map(Step::Prepare),
        1 => (0..3_usize).prop_map(Step::Reload),
    ]
}

/// Returns true if the field is new.
fn set_in_model(model: &mut Vec<Pair>, pair: &Pair) -> bool {
    match model.iter_mut().find(|(name, _)| *name == pair.0) {
        Some(old) => old.clone_from(pair),
        None => {
            model.push(pair.clone());
            return true;
        }
    }
    false
}

fn pairs_of(hash: &Hash) -> Vec<Pair> {
    let copy = |(name, value): (Text<'_>, Text<'_>)| (name.to_vec(), value.to_vec());
    hash.iter(NOW).map(copy).collect()
}

/// Returns a hash with these fields that has a shape, unless their names are very short.
fn repeated(home: &mut Home, pairs: &[Pair]) -> Hash {
    let hashes = (0..200).map(|_| home.create(pairs, usize::MAX));
    let shared = hashes.into_iter().find(|hash| hash.shared_bytes() > 0);
    shared.unwrap_or_else(|| home.create(pairs, usize::MAX))
}

/// A new list of the names that a hash shares.
fn shared_names(hash: &Hash) -> Option<SharedNames> {
    let names = Vec::from_iter(hash.sharing()?.used().map(|(_, name)| name));
    SharedNames::of(names.into_iter(), HashSeed(0), &Arc::default())
}

proptest! {
    #![proptest_config(crate::cases::cases(48))]

    #[test]
    fn a_packed_hash_behaves_like_a_list_of_pairs(steps in vec(step(), 1..60)) {
        let (mut home, mut hash) = (Home::default(), Hash::default());
        let (mut model, mut others) = (Vec::new(), Vec::new());
        for step in steps {
            match step {
                Step::Set(fields) => {
                    let pairs = Vec::from_iter(fields.into_iter().map(|(number, value)| (name(number), value)));
                    let added = pairs.iter().filter(|pair| set_in_model(&mut model, pair)).count();
                    prop_assert_eq!(home.set_all(&mut hash, &pairs), added);
                }
                Step::Remove(number) => {
                    let at = model.iter().position(|pair| pair.0 == name(number));
                    prop_assert_eq!(hash.remove(&name(number), NOW), at.map(|at| model.remove(at)).is_some());
                }
                Step::Repeat => hash = repeated(&mut home, &model).clone(),
                Step::Prepare(number) => {
                    let mut longer = model.clone();
                    set_in_model(&mut longer, &(name(number), Vec::new()));
                    longer.rotate_left(usize::from(number % 2));
                    others.push(repeated(&mut home, &longer));
                    set_in_model(&mut model, &(name(number), Vec::new()));
                    hash.set(&name(number), b"", NewExpiry::Clear, &mut home.rules());
                }
                Step::Reload(other) => if let Some(pack) = hash.listpack() {
                    home.shapes.expect(shared_names(others.get(other).unwrap_or(&hash)));
                    hash = Hash::from_listpack(pack, &mut home.rules()).expect("it is valid");
                    home.shapes.expect(None);
                },
            }
            prop_assume!(!hash.is_table());
            prop_assert_eq!(&pairs_of(&hash), &model);
            prop_assert_eq!(hash.len(), model.len());
            let mut lookup = hash.lookup(50, NOW);
            for name in (0..50).map(name) {
                let value = model.iter().find(|pair| pair.0 == name).map(|pair| Text::Bytes(&pair.1));
                prop_assert_eq!((hash.get(&name, NOW), lookup(&name)), (value, value.map(|value| (value, None))));
            }
            if let Some(pack) = hash.listpack() {
                let elements = model.iter().flat_map(|(name, value)| [&name[..], &value[..]]);
                prop_assert_eq!(pack, Listpack::of(elements.map(Element::from)));
            }
        }
    }
}

/// Fields whose names have twelve bytes, and whose values take one.
fn record(numbers: impl Iterator<Item = usize>) -> Vec<Pair> {
    let field = |number| (format!("name-{number:07}").into_bytes(), b"1".to_vec());
    numbers.map(field).collect()
}

#[test]
fn hashes_with_the_same_names_store_only_their_values() {
    for (fields, at_once) in [(10, 10), (10, 3), (10, 1), (40, 1), (300, 300)] {
        let mut home = Home::default();
        let hashes = Vec::from_iter((0..400).map(|_| home.create(&record(0..fields), at_once)));
        let stored_names = fields / 16 * 14;
        assert!(
            hashes[399].packed_bytes().unwrap().len() <= fields + stored_names,
            "{fields}, {at_once}"
        );
        assert_eq!(pairs_of(&hashes[399]), record(0..fields));
    }
}

#[test]
fn the_order_of_the_names_does_not_matter() {
    let mut home = Home::default();
    let shuffled = |turn: usize| record((0..11).map(|at| (at * (1 + turn % 10) + turn) % 11));
    let hashes = Vec::from_iter((0..100).map(|turn| home.create(&shuffled(turn), 11)));
    assert!(hashes[99].packed_bytes().unwrap().len() <= 2 * 11);
    assert_eq!(pairs_of(&hashes[99]), shuffled(99));
}

#[test]
fn names_that_repeat_seldom_get_no_shape() {
    let mut home = Home::default();
    for turn in 0..2000 {
        let first = turn / 3 * 10;
        assert_eq!(home.create(&record(first..first + 10), 1).shared_bytes(), 0);
    }
}

#[test]
fn shapes_without_hashes_take_no_growing_memory() {
    let (mut home, account) = charged_home();
    for first in (0..300).map(|set| set * 40) {
        assert!(repeated(&mut home, &record(first..first + 40)).shared_bytes() > 0);
    }
    let of_sets = home.shapes.allocated() - home.shapes.neighbors.allocated();
    let of_sets = of_sets + account.load(Relaxed) as usize;
    assert!(of_sets < 4500, "{of_sets}");
    // The counts of single names follow the recent writes, and the data.
    home.shapes.fit_to(1000);
    let all = home.shapes.allocated();
    assert!(all < 4500, "{all}");
}

/// A home, and the account of its shapes.
fn charged_home() -> (Home, Arc<AtomicU64>) {
    let account = Arc::new(AtomicU64::new(0));
    let home = Home {
        shapes: Shapes::charged_to(account.clone()),
        ..Home::default()
    };
    (home, account)
}

#[test]
fn shapes_and_their_table_are_charged_while_they_live() {
    let (mut home, account) = charged_home();
    let hash = repeated(&mut home, &record(0..40));
    let of_table = account.load(Relaxed) - hash.shared_bytes() as u64;
    assert!((1..200).contains(&of_table), "{of_table}");
    drop(hash);
    home.shapes.fit_to(0);
    assert_eq!((account.load(Relaxed), home.shapes.allocated()), (0, 0));
}

#[test]
fn the_names_that_a_load_expects_also_serve_later_hashes() {
    let names = shared_names(&repeated(&mut Home::default(), &record(0..20)));
    let mut home = Home::default();
    home.shapes.expect(names);
    let loaded = home.create(&record([99].into_iter().chain(0..20)), 1);
    home.shapes.expect(None);
    assert_eq!(loaded.sharing().map(|it| it.used().count()), Some(20));
    assert_eq!(
        home.create(&record(0..20), 20)
            .packed_bytes()
            .unwrap()
            .len(),
        20
    );
}

#[test]
fn writes_to_one_hash_count_as_no_repetitions() {
    let mut home = Home::default();
    let mut hash = Hash::default();
    for _ in 0..20 {
        home.set_all(&mut hash, &record(0..200));
    }
    assert_eq!(hash.shared_bytes(), 0);
}

#[test]
#[cfg_attr(miri, ignore = "takes Miri minutes")]
fn the_order_of_the_hashes_hardly_matters() {
    const TENANTS: usize = 3000;
    const EACH: usize = 20;
    let records = Vec::from_iter((0..TENANTS).map(|tenant| record(tenant * 20..tenant * 20 + 20)));
    let bytes = |tenant_of: fn(usize) -> usize| {
        let mut home = Home::default();
        let turns = 0..TENANTS * EACH;
        let hashes = Vec::from_iter(turns.map(|turn| home.create(&records[tenant_of(turn)], 20)));
        bytes_of(&hashes) as f64
    };
    let ratio = bytes(|turn| turn % TENANTS) / bytes(|turn| turn / EACH);
    assert!(ratio < 1.15, "{ratio}");
}

/// The memory of hashes, with their shapes.
fn bytes_of(hashes: &[Hash]) -> usize {
    let sizes = hashes
        .iter()
        .map(|hash| hash.allocated() + hash.shared_bytes());
    sizes.sum()
}

/// The memory of the same hashes after the load of a file that does not name their shapes, against their memory now. It is the highest ratio of two seeds, as the
/// seed decides which names are anchors.
fn growth_by_load(running: &[Hash]) -> f64 {
    let packs = Vec::from_iter(running.iter().filter_map(Hash::listpack));
    let bytes_after_load = |seed| {
        let (mut restarted, account) = charged_home();
        restarted.seed = seed;
        let load = |pack: &Listpack| Hash::from_listpack(pack.clone(), &mut restarted.rules());
        let loaded = Vec::from_iter(packs.iter().filter_map(load));
        assert!(running.iter().map(pairs_of).eq(loaded.iter().map(pairs_of)));
        restarted.shapes.fit_to(1);
        loaded.iter().map(Hash::allocated).sum::<usize>() + account.load(Relaxed) as usize
    };
    let most = (1..=2).map(bytes_after_load).max();
    most.unwrap_or_default() as f64 / bytes_of(running) as f64
}

#[test]
#[cfg_attr(miri, ignore = "takes Miri minutes")]
fn a_load_shares_the_names_of_hashes_that_have_gained_or_lost_fields() {
    for (fields, gained, lost) in [(16, 1, 0), (16, 8, 0), (40, 0, 4), (40, 2, 15), (6, 1, 1)] {
        let mut home = Home::default();
        let mut random = Random::new(1);
        let mut changed = |turn: usize| {
            let mut hash = home.create(&record(0..fields), fields);
            let own = (0..gained).map(|at| 100 + turn * gained + at);
            home.set_all(&mut hash, &record(own));
            for (name, _) in record((0..lost).map(|_| random.below(fields as u64) as usize)) {
                hash.remove(&name, NOW);
            }
            hash
        };
        let running = Vec::from_iter((0..4000).map(&mut changed));
        let ratio = growth_by_load(&running);
        assert!(ratio < 1.2, "{fields} + {gained} - {lost}: {ratio}");
    }
}

#[test]
#[cfg_attr(miri, ignore = "takes Miri minutes")]
fn a_load_shares_the_names_of_tenants_that_also_have_common_ones() {
    // The first hashes of each tenant store its names, which takes three times the memory of a hash with a shape.
    for (tenants, each, gained, lost, most) in [
        (300, 50, 0, 0, 1.1),
        (30, 300, 1, 0, 1.4),
        (300, 50, 1, 0, 1.9),
        (30, 300, 0, 3, 1.8),
        (30, 300, 8, 0, 1.25),
    ] {
        let (mut home, mut random) = (Home::default(), Random::new(1));
        let mut changed = |turn: usize| {
            let first = 100 + turn / each * 12;
            let fields = record((0..12).chain(first..first + 12));
            let mut hash = home.create(&fields, fields.len());
            home.set_all(
                &mut hash,
                &record((0..gained).map(|at| 1_000_000 + turn * gained + at)),
            );
            for _ in 0..lost {
                hash.remove(&fields[random.below(24) as usize].0, NOW);
            }
            hash
        };
        let mut running = Vec::from_iter((0..tenants * each).map(&mut changed));
        assert!(bytes_of(&running) / running.len() < 70 + 16 * gained);
        for at in 1..running.len() {
            running.swap(at, random.below(at as u64 + 1) as usize);
        }
        let ratio = growth_by_load(&running);
        assert!(
            ratio < most,
            "{tenants} x {each} + {gained} - {lost}: {ratio}"
        );
    }
}

#[test]
#[cfg_attr(miri, ignore = "takes Miri minutes")]
fn a_name_that_becomes_frequent_after_many_rare_ones_is_shared() {
    let mut home = Home::default();
    let with_own_names =
        |shared, turn: usize| record((0..shared).chain((0..8).map(|at| 100 + turn * 8 + at)));
    let before = Vec::from_iter((0..2000).map(|turn| home.create(&with_own_names(16, turn), 24)));
    let after = Vec::from_iter((2000..3000).map(|turn| home.create(&with_own_names(20, turn), 28)));
    // Four further fields take a byte or two each with shared names, and fifteen without.
    let added = bytes_of(&after[900..]).saturating_sub(bytes_of(&before[1900..])) / 100;
    assert!(added < 30, "{added}");
}

#[test]
#[cfg_attr(miri, ignore = "takes Miri minutes")]
fn names_that_are_frequent_but_seldom_together_cost_nothing() {
    for different in [60, 300, 3000, 30_000] {
        let mut home = Home::default();
        let mut random = Random::new(1);
        let mut drawn = |_| record((0..20).map(|_| random.below(different) as usize));
        let records = Vec::from_iter((0..4000).map(&mut drawn));
        let sharing = Vec::from_iter(records.iter().map(|pairs| home.create(pairs, 20)));
        let alone = records
            .iter()
            .map(|pairs| Home::default().create(pairs, 20));
        let ratio = bytes_of(&sharing) as f64 / bytes_of(&Vec::from_iter(alone)) as f64;
        assert!(ratio < 1.01, "{different}: {ratio}");
    }
}

#[test]
fn an_expiry_keeps_the_names_shared() {
    let mut home = Home::default();
    let mut hash = repeated(&mut home, &record(0..60));
    let before = hash.allocated();
    assert!(hash.set_expiry(b"name-0000030", Some(UnixMillis(5)), NOW));
    assert!(hash.allocated() <= before + 64, "{}", hash.allocated());
    assert_eq!(
        pairs_of(&hash),
        record([30].into_iter().chain(0..30).chain(31..60))
    );
}

#[test]
fn a_name_that_occurs_twice_is_noticed_despite_a_shape() {
    let mut home = Home::default();
    let twice = record((0..20).chain([7]));
    let shared = repeated(&mut home, &record(0..20));
    let elements = twice
        .iter()
        .flat_map(|(name, value)| [&name[..], &value[..]]);
    let pack = Listpack::of(elements.map(Element::from));
    home.shapes.expect(shared_names(&shared));
    for _ in 0..100 {
        assert!(Hash::from_listpack(pack.clone(), &mut home.rules()).is_none());
        assert_eq!(pairs_of(&home.create(&twice, 21)), record(0..20));
    }
}

#[test]
fn a_hash_stays_packed_with_a_few_long_values() {
    let mut home = Home::default();
    let mut hash = home.create(&record(0..10), 10);
    let mut set_long = |hash: &mut Hash, name: &[u8]| {
        home.set_all(hash, &[(name.to_vec(), vec![b'x'; 900])]);
        (hash.encoding(), hash.is_table())
    };
    assert_eq!(set_long(&mut hash, b"first"), (Encoding::Hashtable, false));
    let mut expiring = hash.clone();
    assert_eq!(set_long(&mut hash, b"second"), (Encoding::Hashtable, false));
    assert_eq!(set_long(&mut hash, b"third"), (Encoding::Hashtable, true));
    assert!(expiring.set_expiry(b"first", Some(UnixMillis(5)), NOW));
    assert_eq!(
        (expiring.encoding(), expiring.len()),
        (Encoding::Hashtable, 11)
    );
}
