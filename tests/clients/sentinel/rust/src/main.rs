//! The crate `redis` writes through Sentinel until the process is stopped; see `tests/clients/sentinel_programs`.

use std::convert::Infallible;
use std::time::Duration;

use redis::sentinel::{SentinelClient, SentinelServerType};
use redis::{Commands, RedisResult};

const PAUSE: Duration = Duration::from_millis(50);

fn main() -> RedisResult<()> {
    let ports = std::env::var("SENTINEL_PORTS").expect("the test names the Sentinels");
    let sentinels = ports
        .split(' ')
        .map(|port| format!("redis://127.0.0.1:{port}"));
    let mut client = SentinelClient::build(
        sentinels.collect(),
        "group".into(),
        None,
        SentinelServerType::Master,
    )?;
    loop {
        let Err(error) = write(&mut client);
        eprintln!("{error}");
        std::thread::sleep(PAUSE);
    }
}

/// Writes to the current primary until an error occurs.
fn write(client: &mut SentinelClient) -> RedisResult<Infallible> {
    let mut connection = client.get_connection()?;
    loop {
        let _: u64 = connection.incr("redis-rs", 1)?;
        std::thread::sleep(PAUSE);
    }
}
