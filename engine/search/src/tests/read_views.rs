//! Queries beside transactions. Each answer has to equal that of a twin index in one of its states, which nothing disturbs.

use data::random::Random;

use super::*;

const KEYS: usize = 40;

const QUERIES: [(Request, &str); 12] = [
    (Request::Search, "* LIMIT 0 0"),
    (Request::Search, "-@g:{g1} NOCONTENT LIMIT 0 99"),
    (Request::Search, "`\"w1 running\"|w2*` SORTBY n LIMIT 2 5"),
    (Request::Search, "run SORTBY t DESC RETURN 2 t $.x"),
    (
        Request::Search,
        "`@n:[10 40]|ismissing(@g)` SORTBY n RETURN 1 $.x",
    ),
    (Request::Search, "`@p:[1 1 150 km]` SORTBY n"),
    (
        Request::Search,
        "`w1|w3=>{$weight:2}` SCORER DISMAX WITHSCORES",
    ),
    (
        Request::Search,
        "`(-w0)=>[KNN 6 @v $q AS d]` SORTBY d LIMIT 0 3 PARAMS 2 q !!",
    ),
    (Request::Aggregate, "* GROUPBY 0 REDUCE SUM 1 @n"),
    (
        Request::Aggregate,
        "* LOAD 3 $.x AS x GROUPBY 1 @g REDUCE SUM 1 @x SORTBY 1 @g",
    ),
    (
        Request::Hybrid,
        "SEARCH w1 SCORER DISMAX VSIM @v $q PARAMS 2 q !!",
    ),
    (Request::TagValues, "g"),
];

fn document(random: &mut Random) -> String {
    let [word, tag, place] = [5, 30, 4].map(|count| random.below(count));
    let [number, unindexed, x, y] = [(); 4].map(|()| random.below(100));
    let tag = if tag == 0 {
        "null".into()
    } else {
        format!(r#""g{tag}""#)
    };
    format!(
        r#"{{"t":"w{word} running","g":{tag},"n":{number},"x":{unindexed},"p":"1,{place}","v":[{x},{y}]}}"#
    )
}

fn transact(data: &mut Data, seed: u64) {
    let random = &mut Random::new(seed);
    data.open_position = Some(data.stamp + 1);
    for _ in 0..8 {
        let text = (random.below(3) > 0).then(|| document(random));
        data.set(random.below(KEYS as u64) as usize, text.as_deref());
    }
    data.open_position = None;
}

fn begin(data: &Data, request: Request, line: &str) -> Box<Query> {
    let dialect = if request == Request::Search {
        "DIALECT 2"
    } else {
        ""
    };
    data.query(
        data.plan(request, &format!("FT i {line} {dialect}"))
            .unwrap(),
        Protocol::Resp2,
    )
}

#[test]
fn an_answer_is_that_of_one_state_between_two_transactions() {
    let mut data = Data::with(0);
    let mut twin = Data::with(0);
    let random = &mut Random::new(1);
    let mut disturbed = 0;
    for (request, line) in QUERIES.into_iter().cycle().take(20 * QUERIES.len()) {
        let answer = |twin: &mut Data| twin.run(begin(twin, request, line), 1 << 30, |_, _| ());
        let mut states = vec![answer(&mut twin)];
        let step = [1, 3000, 20_000][random.below(3) as usize];
        let reply = data.run(begin(&data, request, line), step, |data, steps| {
            if random.below(1 + steps as u64 / 2) == 0 {
                let seed = random.next_u64();
                transact(data, seed);
                transact(&mut twin, seed);
                states.push(answer(&mut twin));
            }
        });
        assert!(
            reply.starts_with(b"*") && states.contains(&reply),
            "{line}: {}\n{}",
            reply.escape_ascii(),
            states[0].escape_ascii()
        );
        disturbed += usize::from(Some(&reply) != states.last());
    }
    assert!(
        disturbed > 100,
        "only {disturbed} answers were outdated by the end of their queries"
    );
    data.work(usize::MAX);
    assert_eq!(
        (data.registry.copy_bytes(), data.registry.has_keepers()),
        (0, false)
    );
}

#[test]
fn a_query_waits_for_no_later_transaction() {
    let mut data = Data::with(0);
    let add_batch = |data: &mut Data, batch: usize| {
        data.open_position = Some(data.stamp + 1);
        (0..10).for_each(|number| data.write(10 * batch + number, "token"));
        data.open_position = None;
    };
    add_batch(&mut data, 0);
    let mut query = begin(&data, Request::Search, "token LIMIT 0 0");
    assert!(matches!(data.advance(&mut query, 0, 1), Next::Again));
    (1..9).for_each(|batch| add_batch(&mut data, batch));
    // Another core stops in the middle of a later transaction.
    let access = Access {
        settled: &|| u64::MAX,
        patience: Patience::Brief,
    };
    (0..24).for_each(|_| data.registry.apply_some(access, &mut Budget::new(1)));
    assert_eq!(data.run(query, 1 << 30, |_, _| ()), b"*1\r\n:10\r\n");
    assert_eq!(data.registry.counts().documents, 25);
}

#[test]
fn a_cursor_finds_documents_that_transactions_replace_once() {
    for order in ["", "SORTBY 1 @n MAX 99"] {
        let mut data = Data::with(KEYS);
        let index = data.plan(Request::Info, "FT.INFO i").unwrap().index;
        let mut next = Some(begin(
            &data,
            Request::Aggregate,
            &format!("running {order} LOAD 2 @n @t WITHCURSOR COUNT 3"),
        ));
        let mut found = Vec::<usize>::new();
        let random = &mut Random::new(2);
        while let Some(query) = next {
            // The view then has to wait, and another core begins it.
            (0..3).for_each(|number| data.write(number, "running"));
            let reply = data.run(query, 1, |data, _| {
                let numbers = [(); 2].map(|()| random.below(KEYS as u64) as usize);
                data.open_position = Some(data.stamp + 1);
                numbers.iter().for_each(|number| data.set(*number, None));
                numbers.iter().for_each(|number| {
                    data.write(*number, &format!("running w{}", random.below(9)))
                });
                data.open_position = None;
            });
            let [rows, id] = array_elements(&reply)[..] else {
                panic!("{}", reply.escape_ascii())
            };
            found.extend(
                array_elements(rows)[1..]
                    .iter()
                    .map(|row| keys(row)[1].parse::<usize>().unwrap()),
            );
            assert!(
                !data.registry.has_keepers(),
                "an idle cursor costs writes nothing"
            );
            let id = data::resp::elements::integer(id).unwrap() as u64;
            next = data.cursors.take(&index, id, None, start(Protocol::Resp2));
        }
        found.sort_unstable();
        assert_eq!(found, Vec::from_iter(0..KEYS), "{order}");
    }
}

#[test]
fn a_short_page_is_answered_although_more_changes_than_can_be_kept() {
    let mut data = Data::with(KEYS);
    data.claimed_bytes = Some(MAX_COPY_BYTES / 10);
    let reply = data.run(
        begin(&data, Request::Search, "* SORTBY t LIMIT 0 2"),
        1 << 30,
        |data, _| {
            (0..KEYS)
                .rev()
                .for_each(|number| data.write(number, &format!("word{number}")));
            assert!(data.registry.copy_bytes() <= MAX_COPY_BYTES);
        },
    );
    assert_eq!(keys(&reply), ["0", "1"]);
}
