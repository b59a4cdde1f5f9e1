//! The crate `redis` counts rounds in a cluster until the process is stopped; see `tests/clients/cluster_programs`.

use std::time::Duration;

use redis::cluster::{ClusterClient, ClusterConnection};
use redis::{Commands, RedisResult};

const NAME: &str = "redis-rs";
const SCRIPT: &str = "return redis.call('INCR', KEYS[1])";

fn main() -> RedisResult<()> {
    let port = std::env::var("CLUSTER_PORT").expect("the test names a node");
    let tags = std::env::var("CLUSTER_TAGS").expect("the test names hash tags");
    let keys: Vec<_> = tags.split(' ').map(|tag| format!("{tag}:{NAME}")).collect();
    let mut cluster =
        ClusterClient::new([format!("redis://127.0.0.1:{port}")])?.get_connection()?;
    use_several_slots(&mut cluster, &keys)?;
    for rounds in 1.. {
        count(&mut cluster, &keys, 2 * rounds)?;
        let () = cluster.set(NAME, rounds)?;
        std::thread::sleep(Duration::from_millis(10));
    }
    Ok(())
}

/// The library splits these commands by slot.
fn use_several_slots(cluster: &mut ClusterConnection, keys: &[String]) -> RedisResult<()> {
    let names: Vec<_> = keys.iter().map(|key| format!("{key}:spread")).collect();
    let () = cluster.mset(&names.iter().zip(keys).collect::<Vec<_>>())?;
    assert_eq!(cluster.mget::<_, Vec<String>>(&names)?, keys);
    assert_eq!(cluster.del::<_, usize>(&names)?, keys.len());
    Ok(())
}

/// Increments each key twice, up to `end`. There is no pipeline, because this library's pipelines do not follow ASK.
fn count(cluster: &mut ClusterConnection, keys: &[String], end: u64) -> RedisResult<()> {
    for key in keys {
        assert_eq!(cluster.incr::<_, _, u64>(key, 1)?, end - 1);
        let count: u64 = redis::cmd("EVAL")
            .arg(SCRIPT)
            .arg(1)
            .arg(key)
            .query(cluster)?;
        assert_eq!(count, end);
    }
    Ok(())
}
