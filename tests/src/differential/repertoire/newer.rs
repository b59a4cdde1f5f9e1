//! The commands and options that Redis 8.8 and Valkey 9.1 have added, and a few others that make data for them.
//!
//! A row is not made invalid if that could set a near expiry, or give a form that Darter takes from the other server.

use super::super::promise::Promise;
use super::{Group, Row, row};

pub(super) fn groups(is_valkey: bool) -> Vec<Group> {
    let alone = |name, rows| Group {
        alone: true,
        ..Group::new(name, rows)
    };
    let mut groups = vec![
        Group::new("string", strings(is_valkey)),
        Group::new("hash", hashes(is_valkey)),
        Group::new("sorted_set", sorted_sets(is_valkey)),
        Group::new("stream", streams(is_valkey)),
    ];
    groups.push(match is_valkey {
        true => alone("geo", polygons()),
        false => alone("producers", producers()),
    });
    groups
}

#[rustfmt::skip]
fn strings(is_valkey: bool) -> Vec<Row> {
    let mut rows = vec![
        row(6, "SET <key> ( <few> | <few> | <int> | <val> )"),
        row(1, "DEL <key>"),
        row(2, "GET <key>"),
        row(2, "PEXPIRETIME <key>").promises(Promise::Near(20_000)),
        row(3, "SET <key> <few> IFEQ <few> [ GET ] [ EX <secs> | PXAT <atms> | KEEPTTL ]").unspoiled(),
        row(3, "MSETEX <npairs> [ NX | XX ] [ EXAT <atsecs> | PXAT <atms> | KEEPTTL ]"),
        row(1, "MSETEX <npairs> ( EX <secs> | PX <ms> ) [ NX | XX ]").unspoiled(),
    ];
    rows.extend(match is_valkey {
        true => vec![row(3, "DELIFEQ <key> <few>"), row(3, "BITCOUNT <key> <idx>").unspoiled()],
        false => vec![
            row(3, "SET <key> <few> ( IFEQ | IFNE ) <few> [ NX | XX ] [ GET ] [ EXAT <atsecs> | KEEPTTL ]"),
            // With GET and an invalid digest Redis 8.8 sends two replies.
            row(3, "SET <key> <few> ( IFDEQ | IFDNE ) <digest> [ PX <ms> | KEEPTTL ]").unspoiled(),
            row(4, "DELEX <key> ( | IFEQ <few> | IFNE <few> | IFDEQ <digest> | IFDNE <digest> )"),
            row(2, "DIGEST <key>"),
            row(8, "INCREX <key> [ BYINT <int> ] [ LBOUND <int> ] [ UBOUND <int> ] [ SATURATE ] [ PXAT <atms> [ ENX ] | PERSIST ]"),
            row(4, "INCREX <key> BYFLOAT <float> [ LBOUND <float> ] [ UBOUND <float> ] [ SATURATE ] [ EXAT <atsecs> ]"),
            row(1, "INCREX <key> ( EX <secs> | PX <ms> ) [ ENX ]").unspoiled(),
            row(3, "BITOP ( DIFF | DIFF1 | ANDOR | one ) <key> <keys>"),
        ],
    });
    rows
}

#[rustfmt::skip]
fn hashes(is_valkey: bool) -> Vec<Row> {
    let mut rows = vec![
        row(6, "HSET <key> { <few> <small> }").unspoiled(),
        row(1, "HINCRBY <key> <few> <small>").unspoiled(),
        row(1, "HINCRBYFLOAT <key> <few> <small>").unspoiled(),
        row(4, "HPEXPIRETIME <key> FIELDS <fields>").unspoiled(),
        row(1, "HPERSIST <key> FIELDS <fields>").unspoiled(),
        row(2, "HGETDEL <key> FIELDS <fields>").unspoiled(),
        row(4, "HEXPIREAT <key> <atsecs> [ NX | XX | GT | LT ] FIELDS <fields>").unspoiled(),
        row(3, "HGETEX <key> ( | PERSIST | EXAT <atsecs> ) FIELDS <fields>").unspoiled(),
        row(4, "HSETEX <key> [ FNX | FXX ] ( | KEEPTTL | EXAT <atsecs> ) FIELDS <fieldpairs>").unspoiled(),
    ];
    rows.extend(match is_valkey {
        true => vec![
            row(3, "HEXPIREAT <key> <atsecs> [ NX | XX ] [ GT | LT ] FIELDS <fields>").unspoiled(),
            row(3, "HSETEX <key> ( NX | XX ) [ FNX | FXX ] [ KEEPTTL | EXAT <atsecs> ] FIELDS <fieldpairs>").unspoiled(),
        ],
        false => vec![
            row(3, "HEXPIREAT <key> <atsecs> [ NX ] FIELDS <fields> [ NX | XX | GT | LT ]"),
            row(3, "HGETEX <key> FIELDS <fields> [ PERSIST ] [ EXAT <atsecs> ]"),
            row(3, "HSETEX <key> FIELDS <fieldpairs> [ FNX | FXX ] [ KEEPTTL ] [ EXAT <atsecs> ]").unspoiled(),
        ],
    });
    rows
}

#[rustfmt::skip]
fn sorted_sets(is_valkey: bool) -> Vec<Row> {
    let mut rows = vec![row(6, "ZADD <key> { <small> <member> }").unspoiled(), row(1, "DEL <key>")];
    rows.extend(match is_valkey {
        true => vec![row(3, "ZSCAN <key> 0 NOSCORES COUNT 100000 [ MATCH <pattern> ]").promises(Promise::Scan).unspoiled()],
        false => vec![
            row(2, "ZUNION <nkeys> [ WEIGHTS <weights> ] AGGREGATE COUNT WITHSCORES").unspoiled(),
            row(2, "ZINTER <nkeys> [ WEIGHTS <weights> ] AGGREGATE COUNT WITHSCORES").unspoiled(),
            row(2, "ZUNIONSTORE <key> <nkeys> AGGREGATE COUNT [ WEIGHTS <weights> ]").unspoiled(),
            row(1, "ZINTERSTORE <key> <nkeys> AGGREGATE COUNT [ WEIGHTS <weights> ]").unspoiled(),
        ],
    });
    rows
}

#[rustfmt::skip]
fn streams(is_valkey: bool) -> Vec<Row> {
    let mut rows = vec![
        row(20, "XADD <key> <nextid> f <few>").unspoiled(),
        row(2, "XREAD [ COUNT <idx> ] STREAMS <key> <key> + ( + | <id> )").unspoiled(),
    ];
    if is_valkey {
        return rows;
    }
    rows.extend([
        // For `+` Valkey finds nothing if the newest entry was deleted.
        row(2, "XDEL <key> { <id> }"),
        row(2, "XGROUP CREATE <key> <group> ( 0 | $ ) MKSTREAM").unspoiled(),
        row(1, "XGROUP ( DESTROY <key> <group> | DELCONSUMER <key> <group> <consumer> )"),
        row(8, "XREADGROUP GROUP <group> <consumer> [ NOACK ] STREAMS <key> >").unspoiled(),
        row(6, "XREADGROUP GROUP <group> <consumer> CLAIM ( 0 | 50000000 ) [ COUNT <positive> ] [ NOACK ] STREAMS <key> >")
            .promises(Promise::Timeless).unspoiled(),
        row(4, "XACK <key> <group> { <id> }"),
        row(4, "XDELEX <key> ( | KEEPREF | DELREF | ACKED ) IDS <ids>"),
        row(6, "XACKDEL <key> <group> ( | KEEPREF | DELREF | ACKED ) IDS <ids>"),
        row(8, "XNACK <key> <group> ( SILENT | FAIL | FATAL ) IDS <ids> [ RETRYCOUNT <small> ] [ FORCE ]"),
        row(2, "XTRIM <key> ( MAXLEN <count> | MAXLEN ~ <count> [ LIMIT <count> ] | MINID [ ~ ] <id> ) ( KEEPREF | DELREF | ACKED | ACKED )"),
        row(2, "XADD <key> ( KEEPREF | DELREF | ACKED ) [ MAXLEN [ ~ ] <count> | MINID <id> ] <nextid> f <few>").unspoiled(),
        row(1, "XCLAIM <key> <group> <consumer> 50000000 { <id> } [ TIME 1500000000000 ] [ JUSTID ]").unspoiled(),
        row(1, "XAUTOCLAIM <key> <group> <consumer> 50000000 <idmin> [ COUNT <positive> ]").unspoiled(),
        row(3, "XPENDING <key> <group> ( | [ IDLE 50000000 ] - + 100 )").promises(Promise::Timeless).unspoiled(),
        row(2, "XINFO STREAM <key> FULL").promises(Promise::Timeless),
    ]);
    rows
}

/// The streams begin in the far future, so that `*` does not depend on the clock, and no token expires.
#[rustfmt::skip]
fn producers() -> Vec<Row> {
    vec![
        row(6, "XADD <key> 99999999999999-* f v").unspoiled(),
        row(12, "XADD <key> NOMKSTREAM IDMP <consumer> <member> [ MAXLEN <count> ] * f <few>").unspoiled(),
        row(12, "XADD <key> NOMKSTREAM IDMPAUTO <consumer> * { <few> <bit> }").unspoiled(),
        row(1, "XADD <key> ( IDMP <val> <val> | IDMPAUTO <val> ) [ IDMPAUTO p ] 5 f v").unspoiled(),
        row(1, "XCFGSET <key> [ IDMP-DURATION <count> ] [ IDMP-MAXSIZE <count> ]"),
        row(3, "XIDMPRECORD <key> <consumer> <member> ( 99999999999999-0 | 99999999999999-5 )"),
        row(3, "XINFO STREAM <key>").promises(Promise::Timeless),
        row(1, "COPY <key> <key> REPLACE").unspoiled(),
    ]
}

#[rustfmt::skip]
fn polygons() -> Vec<Row> {
    vec![
        row(10, "GEOADD <key> { <nearby> <nearby> <member> }").unspoiled(),
        row(6, "GEOSEARCH <key> BYPOLYGON <polygon> ( ASC | DESC ) [ COUNT <positive> ] [ WITHDIST ] [ WITHHASH ]").unspoiled(),
        row(2, "GEOSEARCH <key> BYPOLYGON <polygon> [ FROMLONLAT 1 1 | BYRADIUS 1 m ]").unordered().unspoiled(),
        row(1, "GEOSEARCHSTORE <key> <key> BYPOLYGON <polygon> [ ASC | DESC ] [ COUNT <positive> ]").unspoiled(),
    ]
}
