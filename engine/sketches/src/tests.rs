//! Seeded comparisons with plain models. Pages are tiny in tests, so small sketches have deep trees.

use super::*;

struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = murmur(b"next", self.0);
        self.0 as usize % bound
    }
}

fn shown(sketch: &dyn Sketch) -> Vec<u8> {
    let mut all = Vec::new();
    sketch
        .show(&mut |part| all.extend_from_slice(part))
        .unwrap();
    all
}

fn weighted_sum(grid: Grid, sources: &[Weighted<'_>]) -> Option<CountMin> {
    let mut sum = CountMin::begin_merge(grid, sources)?;
    for _ in 0..sources[0].sketch.cells().page_count() {
        sum.merge_page(sources)?;
    }
    Some(sum)
}

fn merged(mut digest: TDigest, sources: &[&TDigest]) -> Option<TDigest> {
    for index in 0..sources.len() {
        digest.merge_source(sources, index)?;
    }
    Some(digest)
}

impl ColdBlock<u8> for Vec<u8> {
    fn is_loaded(&self) -> bool {
        true
    }

    fn elements(&self) -> &[u8] {
        self
    }

    fn read(&self) -> std::io::Result<Vec<u8>> {
        Ok(self.clone())
    }
}

fn unlimited() -> Budget {
    Budget {
        bytes: usize::MAX,
        work: usize::MAX,
    }
}

fn cuckoo(buckets: u64, bucket_size: u8, expansion: u16) -> Cuckoo {
    Cuckoo::new(CuckooHeader {
        buckets,
        bucket_size,
        expansion,
        tables: 1,
        iterations: 9,
        ..CuckooHeader::default()
    })
    .unwrap()
}

#[test]
fn pages_and_their_clones_behave_like_vectors() {
    let mut random = Random(1);
    let mut pages = Pages::<u8>::blank(1);
    let mut model = vec![0];
    let mut clones = Vec::new();
    for step in 0..5000 {
        match random.below(12) {
            0 => {
                model.resize(1 + random.below(1 + step), 0);
                pages.resize(model.len());
            }
            1 => clones.push((pages.clone(), model.clone())),
            2..=5 if pages.blocks() > 0 => {
                let number = random.below(pages.blocks());
                let block = model[number * BLOCK_BYTES..][..BLOCK_BYTES].to_vec();
                pages.set_cold(number, std::sync::Arc::new(block));
            }
            _ => {
                let start = random.below(model.len());
                let end = model.len().min(start + random.below(100));
                model[start..end].fill(random.below(4) as u8);
                pages.write(start, &model[start..end]);
            }
        }
    }
    while !pages.release(3) {}
    for (pages, model) in clones {
        assert_eq!(pages.read(0..pages.len()), model);
        let cold = (0..pages.blocks()).filter_map(|number| pages.cold_block(number));
        assert_eq!(cold.count(), pages.cold_blocks());
        assert_eq!(
            pages.find(0..pages.len(), |byte| *byte == 3),
            model.iter().position(|byte| *byte == 3)
        );
    }
}

#[test]
fn a_write_allocates_or_copies_only_its_page() {
    let mut pages = Pages::<u8>::blank(MOST_BYTES);
    pages.write(0, &[1; 3 * u8::PER_PAGE]);
    let _clone = pages.clone();
    pages.write(u8::PER_PAGE, &[2]);
    let owned = [0, 1, 2, 3].map(|page| pages.own_page(page).is_some());
    assert_eq!(owned, [false, true, false, false]);
}

#[test]
fn a_cuckoo_filter_loses_no_item_and_a_refusal_changes_nothing() {
    let mut refusals = 0;
    for seed in 0..30 {
        let mut random = Random(seed);
        let mut filter = cuckoo(16, 1 + random.below(5) as u8, seed as u16 % 3);
        let mut model = Vec::new();
        for _ in 0..300 {
            let item = random.below(1000).to_le_bytes();
            let before = filter.clone();
            if filter.insert(&item, &mut unlimited()).is_ok() {
                model.push(item);
            } else {
                assert_eq!(shown(&filter), shown(&before));
                refusals += 1;
            }
            if random.below(4) == 0 {
                assert!(filter.remove(&model.swap_remove(random.below(model.len()))));
            }
        }
        filter.compact();
        assert_eq!(filter.header().items, model.len() as u64);
        assert!(model.iter().all(|item| filter.remove(item)), "seed {seed}");
        assert_eq!(filter.header().tables, 1);
        assert!(!model.iter().any(|item| filter.contains(item)));
    }
    assert!(refusals > 0);
}

#[test]
fn a_cuckoo_filter_grows_only_within_its_budget() {
    let mut filter = cuckoo(2, 1, 1024);
    let mut budget = Budget {
        bytes: 1 << 20,
        ..unlimited()
    };
    let result = (0..9).try_for_each(|_| filter.insert(b"same", &mut budget));
    assert_eq!(result, Err(InsertError::TooLarge));
    assert_eq!(filter.cells().len(), 2 + 2048);
}

#[test]
fn any_header_of_a_cuckoo_filter_is_refused_or_usable() {
    let mut random = Random(2);
    let mut usable = 0;
    for _ in 0..5000 {
        let mut bytes = cuckoo(4, 2, 2).header().to_bytes();
        for _ in 0..4 {
            bytes[random.below(38)] = [0, 0, 1, 16, 128, 255][random.below(6)];
        }
        if let Some(mut filter) = CuckooHeader::from_bytes(&bytes).and_then(Cuckoo::new) {
            assert_eq!(filter.header().to_bytes(), bytes);
            assert_eq!(filter.insert(b"a", &mut unlimited()), Ok(()));
            assert!(filter.contains(b"a"));
            usable += 1;
        }
    }
    assert!((100..4900).contains(&usable));
}

#[test]
fn merged_count_min_sketches_equal_one_that_saw_everything() {
    let mut random = Random(3);
    let grid = Grid {
        width: 301,
        depth: 5,
    };
    let [mut once, mut thrice, mut all] = [grid; 3].map(|grid| CountMin::new(grid).unwrap());
    let mut model = [0; 500];
    for _ in 0..3000 {
        let item = random.below(model.len());
        let (part, weight) = match random.below(2) {
            0 => (&mut once, 1),
            _ => (&mut thrice, 3),
        };
        part.add(&item.to_le_bytes(), 1);
        all.add(&item.to_le_bytes(), weight);
        model[item] += weight;
    }
    for (item, count) in model.into_iter().enumerate() {
        assert!((count..count + all.total / 50).contains(&all.count(&item.to_le_bytes()).into()));
    }
    let merged = |weight| {
        weighted_sum(
            grid,
            &[
                Weighted {
                    sketch: &once,
                    weight: 1,
                },
                Weighted {
                    sketch: &thrice,
                    weight,
                },
            ],
        )
    };
    assert_eq!(shown(&merged(3).unwrap()), shown(&all));
    for weight in [-1, 1 << 32, i64::MAX, i64::MIN] {
        assert!(merged(weight).is_none());
    }
}

#[test]
fn top_k_finds_frequent_items_that_come_late() {
    let mut random = Random(4);
    let mut top = TopK::new(
        10,
        Grid {
            width: 60,
            depth: 5,
        },
        0.9,
    )
    .unwrap();
    for step in 0..20_000 {
        let bound = if step > 5000 && step % 4 == 0 {
            10
        } else {
            2000
        };
        top.add(&random.below(bound).to_le_bytes(), 1);
    }
    assert!((0..10_usize).all(|item| top.contains(&item.to_le_bytes())));
    let counts = top.ranking().into_iter().map(|leader| leader.count);
    assert!(counts.rev().is_sorted());
}

#[test]
fn a_large_increment_acts_like_single_additions() {
    for decay in [0.8, 0.9, 0.999_999, 1.0] {
        let mean_lead = |increment: u32| {
            let mut lead = 0.0;
            for rival in 0..200_u8 {
                let mut top = TopK::new(3, Grid { width: 1, depth: 1 }, decay).unwrap();
                top.add(b"holder", 25);
                for _ in 0..300 / increment {
                    top.add(&[rival], increment);
                }
                lead += f64::from(top.count(&[rival])) - f64::from(top.count(b"holder"));
            }
            lead / 200.0
        };
        let singly = mean_lead(1);
        for increment in [3, 50, 300] {
            let lead = mean_lead(increment);
            assert!(
                (lead / singly - 1.0).abs() < 0.05,
                "{decay} {increment}: {lead} for {singly}"
            );
        }
    }
}

#[test]
fn a_t_digest_is_accurate_and_most_so_at_its_ends() {
    let mut random = Random(5);
    let empty = TDigest::new(100).unwrap();
    let mut parts = vec![empty.clone(); 20];
    let mut model: Vec<f64> = (0..30_000)
        .map(|_| (random.below(1 << 20) as f64).powi(2))
        .collect();
    for value in &model {
        parts[random.below(20)].add(*value);
    }
    model.sort_by(f64::total_cmp);
    let merged = merged(empty, &Vec::from_iter(&parts)).unwrap();
    let curve = merged.distribution().unwrap();
    for share in [0.001, 0.01, 0.25, 0.5, 0.9, 0.999] {
        let value = curve.quantile(share);
        let truth = model.partition_point(|other| *other < value) as f64 / 30_000.0;
        assert!(
            (truth - share).abs() < 0.0002 + 0.08 * share * (1.0 - share),
            "{truth} for {share}"
        );
        assert!((curve.share_below(value) - share).abs() < 1e-4);
    }
}

#[test]
fn saving_a_t_digest_changes_no_later_result() {
    const VALUES: [f64; 9] = [f64::MIN, f64::MAX, 0.0, -0.0, 5e-324, 0.1, 0.3, 7.0, -1e300];
    for compression in 1..20 {
        let mut random = Random(compression.into());
        let mut kept = TDigest::new(compression).unwrap();
        let mut saved = kept.clone();
        for step in 1..400 {
            let value = VALUES[random.below(VALUES.len())];
            for digest in [&mut kept, &mut saved] {
                digest.add(value);
                if step % 150 == 0 {
                    *digest =
                        merged(TDigest::new(compression).unwrap(), &[digest, digest]).unwrap();
                }
            }
            saved = TDigest::restored(
                compression,
                saved.header(),
                &saved.centroids_from(0),
                saved.settled(),
            )
            .unwrap();
            assert_eq!(shown(&saved), shown(&kept));
            let from_redis =
                TDigest::restored(compression, kept.header(), &kept.joined(), 0).unwrap();
            assert_eq!(from_redis.joined(), kept.joined());
            let curve = kept.distribution().unwrap();
            // `kept` was read before its last change, and `saved` never.
            assert_eq!(
                curve.quantile(0.5),
                saved.distribution().unwrap().quantile(0.5)
            );
            assert!(
                [0.0, 0.1, 0.5, 0.9, 1.0]
                    .map(|share| curve.quantile(share))
                    .is_sorted()
            );
            assert!(
                [f64::MIN, -1e305, 0.0, 0.2, 1e308]
                    .map(|value| curve.share_below(value))
                    .is_sorted()
            );
        }
    }
}

#[test]
fn the_weight_of_a_t_digest_does_not_overflow() {
    let empty = TDigest::new(10).unwrap();
    let mut first = empty.clone();
    first.add(1.0);
    let doubled = std::iter::successors(Some(first), |digest| {
        merged(empty.clone(), &[digest, digest])
    });
    let is_loadable = |digest: &TDigest| {
        TDigest::restored(10, digest.header(), &digest.centroids_from(0), 0).is_some()
    };
    assert_eq!(doubled.take(99).take_while(is_loadable).count(), 53);
}

#[test]
fn a_join_makes_room_whatever_the_weights() {
    let exponents = [0, 0, 8, 16, 24, 32, 40, 48, 48, 40, 32, 24, 16, 8, 0, 0];
    let centroids = exponents.map(|exponent| Centroid {
        mean: 0.0,
        weight: (1_u64 << exponent) as f64,
    });
    let header = DigestHeader {
        weight: centroids.iter().map(|centroid| centroid.weight).sum(),
        ..DigestHeader::default()
    };
    let mut digest = TDigest::restored(1, header, &centroids, 0).unwrap();
    digest.add(1.0);
    assert!(digest.centroids_from(0).len() < digest.capacity());
}
