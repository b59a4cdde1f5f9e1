//! The index between its partitions and its queries: transactions, late loading, memory, and keys between two nodes.

use data::key::slot::Slot;
use data::random::Random;

use super::*;

/// FT.SEARCH, whose scan takes one step.
fn search_at_once(data: &mut Data, line: &str, between: impl FnMut(&mut Data, usize)) -> Vec<u8> {
    let plan = data
        .plan(Request::Search, &format!("FT.SEARCH i {line} DIALECT 2"))
        .unwrap();
    data.run(data.query(plan, Protocol::Resp2), 1 << 30, between)
}

#[test]
fn a_query_waits_for_the_rest_of_a_transaction() {
    let mut data = Data::with(0);
    data.write(0, "token");
    data.open_position = Some(100);
    data.write(0, "empty");
    let reply = search_at_once(&mut data, "token NOCONTENT", |data, step| match step {
        3 => data.write(1, "token"),
        5 => data.open_position = None,
        _ => {}
    });
    assert_eq!(keys(&reply), ["1"]);
}

#[test]
fn a_transaction_that_is_applied_in_several_steps_is_seen_whole() {
    let mut data = Data::with(0);
    data.open_position = Some(100);
    (0..50).for_each(|number| data.write(number, "token"));
    let access = Access {
        settled: &|| 100,
        patience: Patience::Brief,
    };
    data.registry.apply_some(access, &mut Budget::new(1));
    assert_eq!(data.registry.counts().documents, 1);
    data.open_position = None;
    assert_eq!(data.search("token LIMIT 0 0", |_, _| ()), b"*1\r\n:50\r\n");
}

#[test]
fn a_page_follows_documents_that_change_before_they_are_loaded() {
    let with_change = |line: &str, change: &dyn Fn(&mut Data)| {
        keys(&search_at_once(&mut Data::with(20), line, |data, step| {
            if step == 1 {
                change(data)
            }
        }))
    };
    let top = "* SORTBY n LIMIT 0 3";
    assert_eq!(with_change(top, &|data| data.set(1, None)), ["0", "2", "3"]);
    assert_eq!(
        with_change(top, &|data| data.set(1, Some(r#"{"n":-1}"#))),
        ["1", "0", "2"]
    );
    assert_eq!(
        with_change(top, &|data| data.set(1, Some(r#"{"n":99}"#))),
        ["0", "2", "3"]
    );
    let swap = |data: &mut Data| {
        data.write(4, "other");
        data.write(5, "word4");
    };
    assert_eq!(with_change("word4", &swap), ["5"]);
    let nearest = "`*=>[KNN 9 @v $q AS d]` SORTBY d LIMIT 0 2 PARAMS 2 q !!";
    assert_eq!(
        with_change(nearest, &|data| data.set(19, None)),
        ["18", "17"]
    );
}

#[test]
fn a_query_ends_although_its_first_rows_go_before_each_load() {
    let mut data = Data::with(200);
    let reply = search_at_once(&mut data, "* SORTBY n LIMIT 0 2", |data, step| {
        (0..10 * step).for_each(|number| data.set(number, None))
    });
    // The second attempt begins after two of these deletions, and keeps its rows.
    assert_eq!(keys(&reply), ["20", "21"]);
}

#[test]
fn only_the_rows_of_the_reply_are_loaded() {
    let mut data = Data::with(300);
    for (request, line, total) in [
        (Request::Search, "running SORTBY n DESC LIMIT 200 5", ":300"),
        (
            Request::Search,
            "`*=>[KNN 100 @v $q AS d]` SORTBY d LIMIT 0 5 PARAMS 2 q !!",
            ":100",
        ),
        (
            Request::Aggregate,
            "* LOAD 1 @t FILTER @n>9 SORTBY 1 @n MAX 5",
            ":290",
        ),
        (
            Request::Aggregate,
            "* SORTBY 1 @n MAX 300 LOAD 1 @t WITHCURSOR COUNT 5",
            ":300",
        ),
    ] {
        let plan = data
            .plan(request, &format!("FT i {line} DIALECT 2"))
            .unwrap();
        let reply = data.run(data.query(plan, Protocol::Resp2), 1000, |_, _| ());
        assert!(
            String::from_utf8_lossy(&reply[..16]).contains(total),
            "{line}"
        );
        assert_eq!(data.loaded.take(), 5, "{line}");
    }
}

#[test]
fn a_hundredth_of_the_documents_takes_at_most_twice_the_memory_of_a_new_index() {
    let document = |number: usize| {
        format!(
            r#"{{"t":"word{number} shared{}","g":"g{}","n":{number}}}"#,
            number % 500,
            number / 3
        )
    };
    let mut old = Data::with(0);
    let mut new = Data::with(0);
    let mut random = Random::new(1);
    (0..20_000).for_each(|number| old.set(number, Some(&document(number))));
    for number in 0..20_000 {
        match random.below(100) {
            0 => new.set(number, Some(&document(number))),
            _ => old.set(number, None),
        }
    }
    assert!(
        old.bytes() <= 2 * new.bytes(),
        "{} and {}",
        old.bytes(),
        new.bytes()
    );
}

#[test]
fn a_key_that_moves_between_any_two_answers_is_found_once() {
    const LINE: &str = "FT.SEARCH i * SORTBY n";
    let slot = |key: &[u8]| Slot::of(key).index() as u32;
    let node = |own: &[u8]| {
        let mut slots = NodeSlots::default();
        slots.stable.insert(slot(own));
        slots.with_keys.insert(slot(b"1"));
        slots.vouched.insert(slot(b"1"));
        let data = Data::with(0);
        data.registry.set_slots(slots.into());
        data
    };
    for (moment, order) in (0..7).flat_map(|moment| [(moment, [0, 1]), (moment, [1, 0])]) {
        let mut nodes = [node(b"0"), node(b"2")];
        (0..3).for_each(|number| nodes[number / 2].write(number, "text"));
        let plan = |data: &Data| data.plan(Request::Search, LINE).unwrap();
        let mut query =
            Query::of_cluster(plan(&nodes[0]), nodes[0].index(), start(Protocol::Resp2));
        let mut answered = 0;
        while let Next::Ask { question, .. } = nodes[0].advance(&mut query, 0, 1 << 30) {
            let replies = order.map(|at| {
                if answered == moment {
                    nodes[1].write(1, "text");
                    nodes[0].set(1, None);
                }
                answered += 1;
                let part = Query::part(
                    plan(&nodes[at]),
                    nodes[at].index(),
                    &question,
                    start(Protocol::Resp2),
                );
                nodes[at].run(part.unwrap(), 1 << 30, |_, _| ())
            });
            query
                .take_answers(
                    &replies
                        .each_ref()
                        .map(|reply| bulk(array_elements(reply)[0]).unwrap()),
                    3,
                )
                .unwrap();
        }
        let mut reply = Vec::new();
        query.finish(&nodes[0].cursors, Duration::ZERO, &mut reply);
        assert!(reply.starts_with(b"*7\r\n:3\r\n"), "{moment} {order:?}");
        assert_eq!(keys(&reply), ["0", "1", "2"]);
    }
}

#[test]
fn busy_writers_wait_for_their_index_but_its_scan_goes_on() {
    let mut data = Data::with(0);
    (0..2000).for_each(|number| data.write(number, "some words"));
    assert!(data.index().is_congested() && !data.index().holds_scans());
    data.apply();
    assert_eq!(data.registry.reliefs(), 1);
}

#[test]
fn one_large_transaction_is_applied_in_steps_but_a_flood_is_made_up_for() {
    let mut data = Data::with(0);
    let text = "long".repeat(1000);
    let step = |data: &Data| {
        let access = Access {
            settled: &|| u64::MAX,
            patience: Patience::Brief,
        };
        data.registry.apply_some(access, &mut Budget::new(1));
        data.registry.counts().documents
    };
    data.open_position = Some(1);
    (0..200).for_each(|number| data.write(number, &text));
    assert_eq!(step(&data), 1);
    data.open_position = None;
    (200..210).for_each(|number| data.write(number, &text));
    assert_eq!(step(&data), 12);
}

#[test]
fn a_highlight_pauses_within_its_document() {
    let mut data = Data::with(0);
    data.write(0, &"filler run ".repeat(500));
    let line = "run RETURN 1 t HIGHLIGHT";
    let mut steps = 0;
    let reply = data.search(line, |_, step| steps = step);
    assert!(steps > 1000, "{steps}");
    assert_eq!(
        String::from_utf8_lossy(&reply)
            .matches("filler <b>run</b> ")
            .count(),
        500
    );
}

#[test]
fn the_groups_of_a_query_that_ends_early_are_freed_in_slices() {
    let data = Data::with(3000);
    let plan = data
        .plan(Request::Aggregate, "FT i * GROUPBY 1 @n REDUCE TOLIST 1 @n")
        .unwrap();
    let mut query = data.query(plan, Protocol::Resp2);
    assert!(matches!(
        data.advance(&mut query, 0, 2_000_000),
        Next::Again
    ));
    drop(query);
    assert!((0..).take_while(|_| data.registry.free_some(100)).count() > 10);
}

#[test]
fn the_long_query_of_a_cursor_counts_as_its_memory() {
    let mut data = Data::with(9);
    let line = format!(
        "FT i `run{}` WITHCURSOR COUNT 1 DIALECT 2",
        "|(y z)".repeat(1000)
    );
    let plan = data.plan(Request::Aggregate, &line).unwrap();
    data.run(data.query(plan, Protocol::Resp2), 1 << 30, |_, _| ());
    assert!(data.cursors.bytes() > 1 << 20, "{}", data.cursors.bytes());
}
