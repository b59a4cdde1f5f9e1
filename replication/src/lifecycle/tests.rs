use super::*;
use crate::version::adapter;
use crate::version::tests::counted;
use proptest::prelude::*;

fn restarted(version: DataVersion, has_own_aof: bool) -> Lifecycle {
    let mut life = Lifecycle::starting();
    life.loaded(Role::Primary, version, has_own_aof, SteadyMillis(0));
    life
}

fn darter(version: DataVersion) -> Applicant {
    Applicant {
        version,
        may_be_promoted: true,
        may_be_fetched: true,
        keeps_asking: true,
        node_id: None,
    }
}

fn ask(life: &mut Lifecycle, port: u16, applicant: Applicant, now: i64) -> bool {
    life.admits((String::new(), port), applicant, SteadyMillis(now))
}

/// The replicas have the ports from 1 on. The first ones run, and the last ones are down.
fn census(known: u16, up: u16, running: u16) -> Option<Census> {
    let presence = |port| match port {
        _ if port <= running => Presence::Running,
        _ if port <= up => Presence::Stopped,
        _ => Presence::Down,
    };
    let replicas = (1..=known).map(|port| ((String::new(), port), presence(port)));
    Some(Census {
        replicas: replicas.collect(),
        ..Census::default()
    })
}

/// Lets time pass. No command is running, so the data settles at once.
fn tick(life: &mut Lifecycle, census: Option<Census>, now: i64) -> Option<Action> {
    let action = life.tick(census.as_ref(), SteadyMillis(now));
    if action != Some(Action::Settle) {
        return action;
    }
    life.settled(SteadyMillis(now))
}

#[test]
fn writes_of_the_server_itself_wait_for_a_replica_that_is_down() {
    let (mut life, census) = (restarted(counted(1, 5), false), census(1, 0, 0));
    let may_write =
        |life: &Lifecycle, now| life.may_write_unasked(census.as_ref(), SteadyMillis(now));
    assert!(!may_write(&life, 0));
    tick(&mut life, census.clone(), REUNION);
    assert_eq!(life.service(), Service::Serving);
    assert!(!may_write(&life, REUNION) && may_write(&life, MAX_WAIT));
    assert!(ask(&mut life, 1, darter(counted(1, 5)), REUNION));
    assert!(may_write(&life, REUNION));
    assert!(!ask(&mut life, 2, darter(counted(1, 6)), REUNION));
    assert!(!may_write(&life, MAX_WAIT));
}

#[test]
fn the_wait_for_a_replica_follows_what_is_at_stake() {
    let (blank, loaded) = (DataVersion::default(), counted(1, 5));
    for (version, has_own_aof, census, limit) in [
        (blank, false, census(0, 0, 0), REUNION),
        (blank, true, census(1, 1, 0), MAX_WAIT),
        (loaded, false, census(1, 1, 1), MAX_WAIT),
        (loaded, false, census(1, 1, 0), REUNION),
        (loaded, true, census(1, 1, 1), MAX_WAIT_WITH_AOF),
        (loaded, true, census(1, 1, 0), REUNION),
        (loaded, true, None, REUNION),
        (
            loaded,
            true,
            Some(Census {
                replicas: vec![((String::new(), 1), Presence::Leading)],
                ..Census::default()
            }),
            MAX_WAIT,
        ),
        (
            loaded,
            true,
            Some(Census {
                may_be_promoting: true,
                ..Census::default()
            }),
            REUNION,
        ),
    ] {
        let mut life = restarted(version, has_own_aof);
        tick(&mut life, census.clone(), limit - 1);
        assert_eq!(life.service(), Service::Comparing);
        tick(&mut life, census, limit);
        assert_eq!(life.service(), Service::Serving);
    }
}

#[test]
fn a_primary_serves_as_soon_as_all_replicas_have_no_newer_data() {
    let mut life = restarted(counted(1, 5), false);
    assert!(ask(&mut life, 1, darter(counted(1, 5)), 10));
    assert!(ask(&mut life, 2, darter(counted(1, 4)), 10));
    tick(&mut life, census(2, 2, 2), 20);
    assert_eq!(life.service(), Service::Serving);
}

#[test]
fn a_promoted_replica_compares_unless_it_has_had_a_link() {
    for has_had_link in [false, true] {
        let (mut life, now) = (Lifecycle::starting(), SteadyMillis(0));
        life.loaded(Role::Replica, counted(1, 5), false, now);
        if has_had_link {
            life.linked();
        }
        life.changed_role(Role::Primary, counted(1, 5), now);
        assert_eq!(life.service() == Service::Serving, has_had_link);
        assert_eq!(ask(&mut life, 1, darter(counted(1, 6)), 0), has_had_link);
    }
}

#[test]
fn a_promoted_replica_fetches_at_once_and_waits_for_no_data_that_it_cannot_fetch() {
    for may_be_fetched in [false, true] {
        let (mut life, now) = (Lifecycle::starting(), SteadyMillis(0));
        life.loaded(Role::Replica, counted(1, 5), false, now);
        life.promoted();
        life.changed_role(Role::Primary, counted(1, 5), now);
        let newer = Applicant {
            may_be_fetched,
            ..darter(counted(1, 6))
        };
        assert_eq!(ask(&mut life, 1, newer, 0), !may_be_fetched);
        let fetch = may_be_fetched.then(|| Action::Fetch((String::new(), 1)));
        assert_eq!(tick(&mut life, census(1, 1, 1), 0), fetch);
        assert_eq!(life.service() == Service::Serving, !may_be_fetched);
    }
}

#[test]
fn only_a_replica_that_may_be_the_awaited_one_is_taken_for_it() {
    use Presence::{Running, Stopped};
    let id = |digit: u8| Id::parse(&[digit; 40]);
    // The host and node ID of the asker; the presence and node ID of the replica at 10.0.0.1.
    for (host, node_id, presence, listed_id, ends_wait) in [
        ("10.0.0.1", None, Running, None, true),
        ("10.0.0.2", None, Running, None, false),
        ("10.0.0.2", None, Stopped, None, true),
        ("replica", None, Running, None, true),
        ("10.0.0.2", id(b'a'), Running, id(b'a'), true),
        ("10.0.0.1", id(b'b'), Running, id(b'a'), false),
        ("10.0.0.2", id(b'b'), Stopped, id(b'a'), false),
        ("10.0.0.2", None, Running, id(b'a'), true),
    ] {
        let mut life = restarted(DataVersion::default(), false);
        let applicant = Applicant {
            node_id,
            ..darter(DataVersion::default())
        };
        life.admits((host.to_owned(), 1), applicant, SteadyMillis(0));
        let census = Census {
            replicas: vec![(("10.0.0.1".to_owned(), 1), presence)],
            node_ids: Vec::from_iter(listed_id),
            ..Census::default()
        };
        tick(&mut life, Some(census), MAX_WAIT - 1);
        let serves = life.service() == Service::Serving;
        assert_eq!(serves, ends_wait, "{host} {node_id:?} {presence:?}");
    }
}

#[test]
fn a_listed_replica_is_not_taken_for_another_one() {
    let mut life = restarted(DataVersion::default(), false);
    ask(&mut life, 2, darter(DataVersion::default()), 0);
    tick(&mut life, census(2, 1, 0), MAX_WAIT - 1);
    assert_eq!(life.service(), Service::Comparing);
}

#[test]
fn a_new_replica_does_not_end_the_wait_before_the_listed_one_can_ask() {
    let mut life = restarted(DataVersion::default(), false);
    ask(&mut life, 2, darter(DataVersion::default()), 0);
    tick(&mut life, census(1, 1, 0), REUNION - 1);
    assert_eq!(life.service(), Service::Comparing);
    ask(&mut life, 1, darter(counted(1, 5)), REUNION - 1);
    tick(&mut life, census(1, 1, 1), REUNION - 1);
    assert_eq!(life.service(), Service::Yielding);
}

#[test]
fn a_member_yields_to_a_newer_one_until_it_is_elected() {
    let mut life = restarted(counted(1, 5), false);
    life.hear_member((String::new(), 1), true, SteadyMillis(0));
    tick(&mut life, census(1, 1, 1), 0);
    assert_eq!(life.service(), Service::Yielding);
    life.confirm();
    life.hear_member((String::new(), 1), true, SteadyMillis(1));
    assert_eq!(tick(&mut life, census(1, 1, 1), 1), None);
    assert_eq!(life.service(), Service::Serving);
}

#[test]
fn a_late_replica_wins_only_before_the_first_write() {
    for is_written in [false, true] {
        let mut life = restarted(counted(1, 5), false);
        tick(&mut life, census(1, 0, 0), REUNION);
        assert!(!ask(&mut life, 1, darter(counted(1, 6)), 90_000));
        assert_eq!(
            life.tick(census(1, 1, 1).as_ref(), SteadyMillis(90_000)),
            Some(Action::Settle)
        );
        if is_written {
            life.confirm();
        }
        life.settled(SteadyMillis(90_001));
        assert_eq!(life.service() == Service::Yielding, !is_written);
        assert_eq!(ask(&mut life, 1, darter(counted(1, 6)), 91_000), is_written);
    }
}

#[test]
fn a_primary_yields_until_the_replica_with_newer_data_is_gone() {
    let mut life = restarted(DataVersion::default(), false);
    assert!(!ask(&mut life, 2, darter(counted(1, 1)), 0));
    assert!(!ask(&mut life, 1, darter(DataVersion::default()), 0));
    tick(&mut life, census(2, 2, 2), CLAIM - 1);
    assert_eq!(Vec::from_iter(life.claimants()), [&(String::new(), 2)]);
    tick(&mut life, census(2, 1, 1), CLAIM);
    assert!(!ask(&mut life, 1, darter(DataVersion::default()), CLAIM));
    tick(&mut life, census(2, 1, 1), CLAIM + REUNION);
    assert!(ask(
        &mut life,
        1,
        darter(DataVersion::default()),
        CLAIM + REUNION
    ));
}

#[test]
fn the_newest_data_is_fetched_if_its_replica_is_not_promoted() {
    for (may_be_promoted, due) in [(false, FETCH_DELAY + 1), (true, MAX_FAILOVER + 1)] {
        let mut life = restarted(counted(1, 5), false);
        let newest = Applicant {
            may_be_promoted,
            ..darter(counted(1, 7))
        };
        let mut step = |now| {
            ask(&mut life, 1, darter(counted(1, 6)), now);
            ask(&mut life, 2, newest, now);
            tick(&mut life, census(2, 2, 2), now)
        };
        assert_eq!(step(0), None);
        assert_eq!(step(due - 1), None);
        assert_eq!(step(due), Some(Action::Fetch((String::new(), 2))));
        life.changed_role(Role::Replica, counted(1, 5), SteadyMillis(due));
        life.linked();
        life.changed_role(Role::Primary, counted(1, 7), SteadyMillis(due));
        assert!(!life.is_confirmed() && ask(&mut life, 2, newest, due));
    }
}

#[test]
fn data_that_is_neither_promoted_nor_fetched_is_given_up_in_the_end() {
    let mut life = restarted(counted(1, 5), false);
    let redis = Applicant {
        may_be_fetched: false,
        ..darter(counted(1, 6))
    };
    for (now, expected) in [
        (0, None),
        (MAX_YIELD, None),
        (MAX_YIELD + 1, Some(Action::GiveUp)),
    ] {
        assert!(!ask(&mut life, 1, redis, now));
        assert_eq!(tick(&mut life, census(1, 1, 1), now), expected);
    }
    assert!(ask(&mut life, 1, redis, MAX_YIELD + 2));
}

#[test]
fn a_mere_offset_stops_a_primary_with_data_only_while_a_failover_may_come() {
    let redis = Applicant {
        may_be_fetched: false,
        ..darter(adapter::of_offset(90))
    };
    for (own, lacks_candidate, gives_up) in [
        (adapter::of_offset(50), true, true),
        (adapter::of_offset(50), false, false),
        (DataVersion::default(), true, false),
    ] {
        let mut life = restarted(own, false);
        let census = census(1, 1, 1).map(|census| Census {
            lacks_candidate,
            ..census
        });
        let mut step = |now| {
            assert!(!ask(&mut life, 1, redis, now));
            tick(&mut life, census.clone(), now)
        };
        assert_eq!([step(0), step(FETCH_DELAY)], [None, None]);
        assert_eq!(step(FETCH_DELAY + 1), gives_up.then_some(Action::GiveUp));
    }
}

#[test]
fn a_newcomer_does_not_replace_the_data_of_a_group_that_was_heard_whole() {
    for (own, known, is_admitted) in [
        (counted(1, 5), 1, true),
        (counted(1, 5), 2, false),
        (DataVersion::default(), 1, false),
    ] {
        let mut life = restarted(own, false);
        ask(&mut life, 1, darter(own), 0);
        tick(&mut life, census(known, 1, 1), REUNION);
        tick(&mut life, None, MAX_WAIT);
        let newcomer = darter(counted(2, 1));
        assert_eq!(ask(&mut life, 3, newcomer, MAX_WAIT), is_admitted);
    }
}

proptest! {
    #[test]
    fn no_order_of_inputs_breaks_an_invariant(inputs in prop::collection::vec((0..10_u8, 0..3_u16, 0..20_000_i64), 0..40)) {
        let (mut life, mut now) = (restarted(counted(1, 1), false), 0);
        for (kind, number, pause) in inputs {
            now += pause;
            let time = SteadyMillis(now);
            match kind {
                0 => life.confirm(),
                1 => life.linked(),
                2 => life.demoted(),
                3 => drop(life.settled(time)),
                4 => life.give_way(vec![(String::new(), number)], time),
                5 => life.changed_role([Role::Primary, Role::Replica][usize::from(number % 2)], counted(1, 1), time),
                6 => {
                    let applicant = Applicant { may_be_promoted: pause % 2 == 0, ..darter(counted(1, number.into())) };
                    let is_protected = number == 2 && !life.is_confirmed() && life.phase != Phase::Replica;
                    prop_assert!(!(ask(&mut life, number, applicant, now) && is_protected));
                }
                7 => life.hear_member((String::new(), number), pause % 2 == 0, time),
                _ => drop(life.tick(census(2, number, number).as_ref(), time)),
            }
        }
    }
}
