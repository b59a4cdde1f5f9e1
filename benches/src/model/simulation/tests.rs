//! Cases whose results can be computed by hand.

use super::*;

fn remote(cores: usize, connections: usize, pipeline: u32) -> Setup {
    Setup {
        cores,
        connections,
        pipeline,
        clients: Clients::Remote(50.0),
    }
}

#[track_caller]
fn assert_near(value: f64, expected: f64) {
    let error = (value / expected - 1.0).abs();
    assert!(error < 0.02, "{value} instead of {expected}");
}

#[test]
fn a_single_client_waits_for_every_step() {
    let prices = ByCost::of(&[
        (Cost::Wake, 5.0),
        (Cost::WakeDelay, 10.0),
        (Cost::Sleep, 15.0),
        (Cost::Tick, 20.0),
        (Cost::Command, 5.0),
        (Cost::Pipeline, 30.0),
    ]);
    let prediction = predict(remote(1, 1, 4), &prices, 1);
    assert_near(prediction.rate, 4.0 / 200e-6);
    // The sum of two delays between 40 and 60 us exceeds 117.2 us in 1 % of the cases.
    assert_near(prediction.p99, 0.2172);
    assert_near(prediction.steps[Cost::Sleep], 0.25);
}

#[test]
fn a_saturated_core_never_sleeps() {
    let prices = ByCost::of(&[(Cost::Pipeline, 8.0), (Cost::Command, 0.5)]);
    let prediction = predict(remote(1, 100, 4), &prices, 1);
    assert_near(prediction.rate, 4.0 / 10e-6);
    assert_eq!(prediction.steps[Cost::Sleep], 0.0);
}

#[test]
fn one_connection_per_core_exchanges_two_messages_with_each_owner() {
    let prices = ByCost::of(&[(Cost::Tick, 1.0), (Cost::Sleep, 3.0)]);
    let steps = predict(remote(8, 8, 16), &prices, 1).steps;
    let owners = 7.0 * (1.0 - (7.0f64 / 8.0).powi(16));
    assert_near(steps[Cost::Message], 2.0 * owners / 16.0);
    assert_near(steps[Cost::Forward], 7.0 / 8.0);
    assert_near(steps[Cost::Command], 1.0);
    assert_near(steps[Cost::Scan], 7.0 * steps[Cost::Tick]);
}

#[test]
fn busy_cores_work_in_parallel_and_share_messages() {
    let prices = ByCost::of(&[(Cost::Pipeline, 8.0), (Cost::Command, 2.0)]);
    let prediction = predict(remote(4, 4 * 256, 1), &prices, 1);
    let capacity = 4.0 / 10e-6;
    assert!((0.9..1.02).contains(&(prediction.rate / capacity)));
    // Without sharing a request would need 1.5 messages.
    assert!(prediction.steps[Cost::Message] < 0.2);
}

#[test]
fn threads_on_one_processor_take_turns() {
    let prices = ByCost::of(&[(Cost::Pipeline, 6.0), (Cost::ClientPipeline, 4.0)]);
    let on = |cores, processors| Setup {
        clients: Clients::Local(processors),
        ..remote(cores, 64, 1)
    };
    assert_near(predict(on(4, 1), &prices, 1).rate, 1.0 / 10e-6);
    assert_near(predict(on(1, 2), &prices, 1).rate, 1.0 / 6e-6);
}

#[test]
fn a_core_with_many_clients_sleeps_until_several_have_sent() {
    let prices = ByCost::of(&[(Cost::Pipeline, 0.01)]);
    let sleeps = |connections| predict(remote(1, connections, 1), &prices, 1).steps[Cost::Sleep];
    assert!(sleeps(3) > 0.9);
    assert!(sleeps(64) < 0.2);
}

#[test]
fn only_cores_that_share_processors_refill_caches() {
    let prices = ByCost::of(&[(Cost::Tick, 1.0), (Cost::ClientPipeline, 5.0)]);
    let mut setup = remote(4, 4, 1);
    assert_eq!(predict(setup, &prices, 1).steps[Cost::Refill], 0.0);
    setup.clients = Clients::Local(2);
    let steps = predict(setup, &prices, 1).steps;
    assert_near(steps[Cost::Refill], 2.0 * steps[Cost::Sleep]);
}

#[test]
fn the_seed_decides_the_result() {
    let prices = ByCost::of(&[(Cost::Pipeline, 5.0), (Cost::Message, 1.0)]);
    let with = |seed| predict(remote(4, 16, 2), &prices, seed);
    assert_eq!(with(7), with(7));
    assert_ne!(with(7), with(8));
}

#[test]
fn a_single_client_wakes_only_its_own_core() {
    let prices = ByCost::of(&[(Cost::Tick, 1.0), (Cost::Sleep, 3.0)]);
    let steps = predict(remote(8, 1, 1), &prices, 1).steps;
    assert_near(steps[Cost::Sleep], 1.0);
    assert_near(steps[Cost::Message], 2.0 * 7.0 / 8.0);
}
