//! A client that fills a search index with text and vectors. Its keys are in database 0, as only that one has indexes.

use super::link::think;
use super::scene::Scene;
use crate::seeds::one_of;

const DOCUMENTS: usize = 30;

const CREATE: &str = "FT.CREATE docs PREFIX 1 doc: SCHEMA text TEXT \
                      vector VECTOR HNSW 6 TYPE INT8 DIM 8 DISTANCE_METRIC L2";

/// Loads documents in bursts, so that cores are parked while their graphs are not linked yet. Queries find all documents.
pub(super) fn add_documents(scene: &mut Scene) {
    let may_lose_some = scene.plan.eviction.is_some();
    scene.add_client("search client", &[], move |link, dice| {
        // An index that follows its documents has to scan them.
        let documents_before_index = one_of(dice, &[0, 0, DOCUMENTS / 2]);
        let burst = one_of(dice, &[5, DOCUMENTS / 2]);
        for first in (0..DOCUMENTS).step_by(burst) {
            if first == documents_before_index {
                link.ask(CREATE);
            }
            for number in first..first + burst {
                let vector = dice.below(100_000_000);
                link.send(&format!("HSET doc:{number} text \"word w{number}\" vector {vector:08}"));
            }
            (0..burst).for_each(|_| assert_eq!(link.reply(), ":2\r\n"));
            match dice.below(3) {
                0 => drop(link.ask(&format!("CONFIG SET local-client-shards {}", 1 + dice.below(3)))),
                _ => think(dice),
            }
        }
        let nearest = format!(
            "FT.SEARCH docs \"*=>[KNN {DOCUMENTS} @vector $near]\" PARAMS 2 near 12345678 LIMIT 0 0 DIALECT 2"
        );
        for query in ["FT.SEARCH docs word LIMIT 0 0", &nearest] {
            let found = link.ask(query);
            assert!(may_lose_some || found == format!("*1\r\n:{DOCUMENTS}\r\n"), "{query}: {found}");
        }
        // The garbage of an index is background work, too.
        if dice.below(4) == 0 {
            link.ask("FT.DROPINDEX docs");
        }
    });
}
