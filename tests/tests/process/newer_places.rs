//! Each command of the table takes effect at its place in a transaction and in a script, as in Redis 8.8.
//! `DIFFERENTIAL_SEED` chooses other arguments and data.

use darter_tests::differential::compare_places;
use darter_tests::real::crowd::number;

fn compare(cores: u16) {
    let redis = std::env::var_os("REDIS8_SERVER").expect("REDIS8_SERVER names a server");
    let faults = compare_places(redis.as_ref(), cores, number("DIFFERENTIAL_SEED", 1));
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[test]
#[ignore = "starts servers"]
fn each_command_has_its_place_on_one_core() {
    compare(1);
}

#[test]
#[ignore = "starts servers"]
fn each_command_has_its_place_on_16_cores() {
    compare(16);
}
