//! Indexes that are large enough for their second forms, and data that changes during a query.

use super::*;

fn numbers(reply: &[u8]) -> Vec<usize> {
    keys(reply).iter().map(|it| it.parse().unwrap()).collect()
}

#[test]
fn a_prefix_finds_documents_that_get_new_words_during_the_query() {
    let mut data = Data::with(40);
    let reply = data.search("word* SORTBY n LIMIT 0 99", |data, step| {
        data.write(step * 7 % 40, &format!("word0x{}", 9_999_999 - step))
    });
    assert_eq!(numbers(&reply), Vec::from_iter(0..40));
}

#[test]
fn a_deep_page_is_full_although_its_rows_are_deleted_meanwhile() {
    let mut steps = 0;
    assert_eq!(
        numbers(&Data::with(100).search("* SORTBY n LIMIT 70 3", |_, step| steps = step)),
        [70, 71, 72]
    );
    let pages = (0..=steps).step_by(20).map(|moment| {
        numbers(
            &Data::with(100).search("* SORTBY n LIMIT 70 3", |data, step| {
                if step == moment {
                    data.set(71, None)
                }
            }),
        )
    });
    assert_eq!(
        std::collections::BTreeSet::from_iter(pages),
        [vec![70, 71, 72], vec![70, 72, 73]].into()
    );
}

#[test]
fn a_deep_page_keeps_rows_that_are_written_meanwhile() {
    let page = Data::with(100).search("* SORTBY n DESC LIMIT 70 3", |data, _| {
        data.write(29, "again")
    });
    assert_eq!(numbers(&page), [29, 28, 27]);
}

#[test]
fn the_nearest_are_complete_although_those_of_the_walk_have_changed() {
    let mut data = Data::with(0);
    (0..1000).step_by(2).for_each(|it| data.write(it, "old"));
    data.work(usize::MAX);
    let query = "`old=>[KNN 10 @v $q]` PARAMS 2 q !!";
    let mut steps = 0;
    let nearest = numbers(&data.search(query, |_, step| steps = step));
    for moment in 1..steps {
        let found = data.search(query, |data, step| {
            if step == moment {
                nearest.iter().for_each(|it| data.write(*it, "new"))
            }
        });
        assert_eq!(numbers(&found).len(), 10, "step {moment}");
        nearest.iter().for_each(|it| data.write(*it, "old"));
    }
}

#[test]
fn a_query_fails_if_its_index_goes_or_its_time_ends() {
    let replace = |data: &mut Data, _| {
        data.feeds = data.feeds.each_ref().map(Feed::flushed);
        data.define(Verb::Create, SCHEMA).unwrap();
    };
    assert!(
        Data::with(9)
            .search("*", replace)
            .starts_with(b"-The index was dropped")
    );
    assert!(
        Data::with(9)
            .search("*", |data, _| _ =
                data.define(Verb::DropIndex, "FT.DROPINDEX i"))
            .starts_with(b"-The index was dropped")
    );
    assert_eq!(
        Data::with(9).search("* TIMEOUT 3", |_, _| ()),
        b"-Timeout limit was reached\r\n"
    );
}

#[test]
fn a_large_index_answers_wholly_and_returns_its_memory() {
    let mut data = Data::with(2500);
    let counts = [
        ("word*", 2500),
        ("*ord12*", 111),
        ("%word77%", 46),
        ("run", 2500),
        ("@g:{g3}", 357),
        ("@n:[(10 2000] -@g:{g0}", 1706),
        ("@p:[5 5 120 km]", 5),
    ];
    for (query, count) in counts {
        let reply = data.search(&format!("`{query}` LIMIT 0 0"), |_, _| ());
        assert_eq!(
            String::from_utf8_lossy(&reply),
            format!("*1\r\n:{count}\r\n"),
            "{query}"
        );
    }
    // The target is (35, 33), which is document 1685. Vectors are linked during the queries.
    let (mut steps, mut first_steps) = (0, None);
    for _ in 0..2 {
        for query in [
            "*=>[KNN 5 @v $q]",
            "@g:{all}=>[KNN 5 @v $q]",
            "@v:[VECTOR_RANGE 1 $q]",
        ] {
            let reply = data.search(
                &format!("`{query}` SORTBY n PARAMS 2 q #!"),
                |data, step| {
                    steps = step;
                    data.work(15_000);
                },
            );
            assert_eq!(numbers(&reply), [1635, 1684, 1685, 1686, 1735], "{query}");
            first_steps.get_or_insert(steps);
        }
    }
    assert!(
        Some(steps * 5) < first_steps,
        "the graph spares most distances: {steps} of {first_steps:?}"
    );
    (0..2500).for_each(|number| data.set(number * 7 % 2500, None));
    assert_eq!(data.bytes(), Data::with(0).bytes());
    let mut data = Data::with(2500);
    data.define(Verb::DropIndex, "FT.DROPINDEX i").unwrap();
    assert!((0..).take_while(|_| data.registry.free_some(100)).count() > 50);
}

#[test]
fn a_cursor_gives_each_row_once_and_ends_when_it_is_idle() {
    let mut data = Data::with(25);
    let (index, catalog) = (
        data.plan(Request::Info, "FT.INFO i").unwrap().index,
        data.catalog().clone(),
    );
    let begin = |data: &Data| {
        data.query(
            data.plan(
                Request::Aggregate,
                "FT.AGGREGATE i * LOAD 1 n WITHCURSOR COUNT 4 MAXIDLE 50",
            )
            .unwrap(),
            Protocol::Resp2,
        )
    };
    let (mut next, mut found) = (Some(begin(&data)), Vec::<usize>::new());
    while let Some(query) = next {
        let reply = data.run(query, 1, |_, _| ());
        let [rows, id] = array_elements(&reply)[..] else {
            panic!("no cursor")
        };
        assert!(array_elements(rows).len() <= 5);
        found.extend(
            array_elements(rows)[1..]
                .iter()
                .map(|row| keys(row)[1].parse::<usize>().unwrap()),
        );
        next = data.cursors.take(
            &index,
            data::resp::elements::integer(id).unwrap() as u64,
            None,
            start(Protocol::Resp2),
        );
    }
    found.sort_unstable();
    assert_eq!(found, Vec::from_iter(0..25));
    let refused = (0..130)
        .filter(|_| {
            data.run(begin(&data), 1, |_, _| ())
                .starts_with(b"-INDEX_CURSOR_LIMIT")
        })
        .count();
    assert_eq!((refused, data.cursors.count(None)), (2, 128));
    data.cursors
        .drop_unused(Duration::from_millis(51), &catalog);
    assert_eq!(data.cursors.count(None), 0);
}
