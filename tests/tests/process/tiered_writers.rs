//! Writes wait for the tier only as long as it can make room.

use darter_tests::real::replicas::until;
use darter_tests::real::{Reply, Scene, Server};
use engine::command::args::OwnedArgs;
use engine::effect::stream::encode;

use crate::tiering::{KEYS, ask, connect, for_each, options, value};

#[test]
#[ignore = "starts the server"]
fn a_log_with_more_expired_fields_than_memory_is_loaded() {
    let scene = Scene::new("tier-expired-fields");
    let mut log = Vec::new();
    for key in 0..KEYS {
        for line in [
            format!("HSET {key} kept {} brief 1", value(key)),
            format!("HPEXPIREAT {key} 1000 FIELDS 1 brief"),
        ] {
            let words: OwnedArgs = line.split(' ').map(str::as_bytes).collect();
            encode(&words.as_args(), &mut log);
        }
    }
    std::fs::write(scene.path("appendonly.aof"), log).expect("the directory exists");
    let server = Server::with_options(
        2,
        &options(&[
            "--dir",
            &scene.path(""),
            "--appendonly",
            "yes",
            "--maxmemory",
            "8mb",
        ]),
    );
    let lengths = for_each(&mut connect(&server), 0..KEYS, |key| format!("HLEN {key}"));
    assert!(lengths.iter().all(|len| *len == Reply::Integer(1)));
}
