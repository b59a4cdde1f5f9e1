//! The verdicts on commands from a primary or an append-only file, with the server's whole table of commands.

use engine::command::args::OwnedArgs;
use engine::limits::Limits;
use engine::shard::DbIndex;
use storage::log::recorded::{Admitted, admit};

fn verdict(line: &str, db: u32) -> String {
    server::commands::register(&data_commands::rows());
    let words: OwnedArgs = line.split(' ').map(str::as_bytes).collect();
    match admit(&words.as_args(), DbIndex(db), &Limits::default()) {
        Ok(Admitted::Verbatim(_)) => "runs".to_owned(),
        Ok(Admitted::Nothing) => "nothing".to_owned(),
        Ok(Admitted::Translated(_, words)) => {
            let words: Vec<String> = words
                .as_args()
                .iter()
                .map(|word| word.escape_ascii().to_string())
                .collect();
            words.join(" ")
        }
        Err(refusal) => refusal.to_string(),
    }
}

#[test]
fn writes_of_later_versions_are_refused() {
    assert_eq!(
        verdict("GRAPH.DELETE g", 0),
        "Unknown command 'GRAPH.DELETE'"
    );
    assert_eq!(
        verdict("XGROUP NEW k\r\n", 0),
        "Unknown command 'XGROUP NEW'"
    );
    assert_eq!(verdict("A\r\nB", 0), "Unknown command 'A??B'");
    for line in [
        "SET k new LATER old",
        "BITOP LATER bits k",
        "ZUNIONSTORE d 2 a b AGGREGATE LATER",
        "XADD s LATER producer 1 5-0 f v",
        "XTRIM s MAXLEN = 5 LATER",
        "HPEXPIREAT h 4102444800000 FIELDS 1 f LATER",
        "HSETEX h LATER FIELDS 1 f v",
        "GEOSEARCHSTORE d s LATER 3 0 0 0 1 1 1",
        "DELEX k LATER v",
        "MSETEX 1 k v LATER",
        "INCREX k LATER",
        "XDELEX s LATER IDS 1 1",
        "XACKDEL s g LATER IDS 1 1",
        "XNACK s g FAIL IDS 1 1 LATER",
        "XCFGSET s LATER 1",
        "ARSET a LATER v",
        "ARRING a LATER v",
        "RESTORE k 0 \x3c\0\x0e\0checksum",
        "RESTORE k 0 \x22\0\x11\0checksum",
        "FUNCTION LOAD nonsense",
        "GETDEL k NEW",
        "JSON.SET k $ 1 NEW",
        "JSON.DEL k $[?new(@)]",
        "JSON.MSET k $ 1 k $.new() 1",
        "BF.INSERT k NEW ITEMS a",
        "TRIMSLOTS RANGES 2 1 2",
        "TRIMSLOTS RANGES 1 1 16384",
        "CLUSTER FLUSHSLOT",
        "CLUSTER FLUSHSLOT 1 LATER",
        "SHUTDOWN",
        "DEBUG POPULATE 1",
        "MOVE k 16",
        "COPY k l DB 16",
        "SWAPDB 0 16",
        "SETRANGE k 536870912 x",
    ] {
        let verdict = verdict(line, 0);
        assert!(
            verdict.starts_with("Unsupported command"),
            "{line}: {verdict}"
        );
    }
}

#[test]
fn only_commands_on_data_need_their_database() {
    assert_eq!(verdict("SET k v", 15), "runs");
    assert_eq!(
        verdict("SET k v", 16),
        "Unsupported command 'SET' (ERR it is for database 16, but `databases` is 16)"
    );
    assert_eq!(verdict("PUBLISH channel text", 16), "runs");
    assert_eq!(verdict("PING", 16), "nothing");
}

#[test]
fn commands_of_slot_moves_are_translated() {
    assert_eq!(
        verdict("TRIMSLOTS RANGES 2 1 2 7 9", 0),
        "DEBUG TRIM-SLOTS 1 2 7 9"
    );
    assert_eq!(
        verdict("cluster flushslot 5 ASYNC", 0),
        "DEBUG TRIM-SLOTS 5 5"
    );
    assert_eq!(
        verdict("CLUSTER SYNCSLOTS FINISH STATE success", 0),
        "nothing"
    );
}

#[test]
fn options_of_redis_8_and_valkey_9_are_admitted() {
    for line in [
        "SET k new IFEQ old",
        "BITOP ONE bits k",
        "ZUNIONSTORE d 2 a b AGGREGATE COUNT",
        "XADD s IDMP producer 1 5-0 f v",
        "XADD s KEEPREF MAXLEN = 5 5-0 f v",
        "XTRIM s MAXLEN = 5 ACKED",
        "HPEXPIREAT h 4102444800000 FIELDS 1 f NX",
        "HPEXPIREAT h 140737488355328 FIELDS 1 f",
        "HSETEX h NX FIELDS 1 f v",
        "GEOSEARCHSTORE d s BYPOLYGON 3 0 0 0 1 1 1",
    ] {
        assert_eq!(verdict(line, 0), "runs", "{line}");
    }
}
