//! Indexes that go with their documents. The deletion takes many ticks, and other clients act meanwhile.

use config::Settings;
use darter_tests::hand_driven::{ClientId, HandDriven};

/// More than three shards delete at the end of a temporary index.
const DOCUMENTS: usize = 3600;
const FILL: &str =
    "EVAL \"for n = 1, ARGV[2] do redis.call('HSET', ARGV[1] .. n, 'item', 'a') end\" 0";

fn start(shards: u16, options: &str) -> (HandDriven, ClientId) {
    let mut server = HandDriven::new(shards, Settings::default());
    let client = server.connect();
    let create = format!("FT.CREATE cart PREFIX 1 cart: {options} SCHEMA item TAG");
    assert_eq!(server.ask(client, &create), "+OK\r\n");
    server.ask(client, &format!("{FILL} cart: {DOCUMENTS}"));
    (server, client)
}

/// Lets another client run `commands` a few batches after the beginning of the next drop.
fn after_first_batch(server: &mut HandDriven, commands: &str) -> ClientId {
    let client = server.connect();
    // Each of these takes at least one tick, in which one batch at most is deleted.
    let delay = "FT.DROPINDEX missing DD\r\n".repeat(3);
    server.send(client, format!("{delay}{commands}\r\n").as_bytes());
    client
}

fn size(server: &mut HandDriven, client: ClientId) -> usize {
    let reply = server.ask(client, "DBSIZE");
    reply.trim_start_matches(':').trim_end().parse().unwrap()
}

#[test]
fn a_drop_spares_the_documents_of_an_index_that_has_taken_its_name() {
    for shards in [1, 3] {
        let (mut server, client) = start(shards, "");
        server.ask(client, &format!("{FILL} order: 50"));
        let replace =
            "MULTI\r\nFT.DROPINDEX cart\r\nFT.CREATE cart PREFIX 1 order: SCHEMA item TAG\r\nEXEC";
        let other = after_first_batch(&mut server, replace);
        let reply = server.ask(client, "FT.DROPINDEX cart DD");
        assert!(reply.starts_with("-ERR The index was replaced"), "{reply}");
        assert!(server.take_text(other).ends_with("*2\r\n+OK\r\n+OK\r\n"));
        assert_eq!(
            server.ask(client, "FT.SEARCH cart * LIMIT 0 0"),
            "*1\r\n:50\r\n"
        );
    }
}

#[test]
fn an_interrupted_drop_leaves_the_index_with_the_other_documents() {
    let (mut server, client) = start(2, "");
    let other = after_first_batch(&mut server, "CLIENT PAUSE 1000 WRITE");
    assert_eq!(server.ask(client, "FT.DROPINDEX cart DD"), "");
    server.take_text(other);
    server.pass(500);
    let left = size(&mut server, other);
    assert!((1..DOCUMENTS).contains(&left), "{left}");
    assert_eq!(
        server.ask(other, "FT.SEARCH cart * LIMIT 0 0"),
        format!("*1\r\n:{left}\r\n")
    );
    server.pass(600);
    assert_eq!(server.take_text(client), "+OK\r\n");
    assert_eq!(size(&mut server, other), 0);
}

#[test]
fn the_drops_of_clients_that_have_left_are_limited() {
    let (mut server, client) = start(1, "");
    let other = after_first_batch(&mut server, "CLIENT PAUSE 1000 WRITE");
    assert_eq!(server.ask(client, "FT.DROPINDEX cart DD"), "");
    server.leave(client);
    server.take_text(other);
    assert_eq!(server.ask(other, "CONFIG SET maxclients 1"), "+OK\r\n");
    // The first drop goes on only when time passes.
    assert_eq!(server.ask(other, "CLIENT UNPAUSE"), "+OK\r\n");
    let reply = server.ask(other, "FT.DROPINDEX cart DD");
    assert!(reply.starts_with("-TRYAGAIN Too many changes"), "{reply}");
    server.pass(100);
    assert_eq!(size(&mut server, other), 0);
    server.ask(other, "FT.CREATE cart SCHEMA item TAG");
    assert_eq!(server.ask(other, "FT.DROPINDEX cart DD"), "+OK\r\n");
}

/// Ends the temporary index as its timer does. The deletion goes on when time passes.
fn end_lifetime(server: &mut HandDriven, client: ClientId) {
    assert_eq!(
        server.ask(client, &format!("_FT.EXPIRE 1 BEGIN {}", i64::MAX)),
        ":0\r\n"
    );
    assert!(size(server, client) > 100);
}

#[test]
fn the_end_of_a_temporary_index_deletes_no_later_write() {
    for shards in [1, 3] {
        let (mut server, client) = start(shards, "TEMPORARY 100");
        end_lifetime(&mut server, client);
        let rewrite = format!("HSET cart:new item b\r\nHSET cart:{DOCUMENTS} item b");
        assert_eq!(server.ask(client, &rewrite), ":1\r\n:0\r\n");
        assert_eq!(server.ask(client, "FT._LIST"), "*0\r\n");
        assert_eq!(
            server.ask(client, "FT.SEARCH cart *"),
            "-No such index cart\r\n"
        );
        server.pass(300);
        assert_eq!(
            server.ask(
                client,
                &format!("EXISTS cart:new cart:{DOCUMENTS}\r\nDBSIZE")
            ),
            ":2\r\n:2\r\n"
        );
    }
}

#[test]
fn a_new_index_takes_the_name_of_one_that_has_ended() {
    let (mut server, client) = start(3, "TEMPORARY 100");
    end_lifetime(&mut server, client);
    let again =
        "HSET cart:new item b\r\nFT.CREATE cart PREFIX 1 cart: TEMPORARY 100 SCHEMA item TAG";
    assert_eq!(server.ask(client, again), ":1\r\n+OK\r\n");
    server.ask(client, "HSET cart:later item c");
    server.pass(300);
    assert_eq!(
        server.ask(client, "FT.SEARCH cart * LIMIT 0 0\r\nDBSIZE"),
        "*1\r\n:2\r\n:2\r\n"
    );
}
