use std::path::Path;
use std::sync::Arc;

use super::*;
use crate::trail::{Passage, Stretch};

const NOW: SteadyMillis = SteadyMillis(10_000);

fn id(byte: u8) -> ReplicationId {
    ReplicationId::from_random([byte; 20])
}

fn at(offset: u64) -> ReplicationOffset {
    ReplicationOffset(offset)
}

fn newcomer(number: u64) -> Replica {
    let link = Link {
        core: 0,
        connection: number,
    };
    Primary::newcomer(ReplicaId(number), link, Introduction::default(), NOW)
}

fn from(offset: u64) -> Resumed {
    Resumed {
        from: at(offset),
        older: Vec::new(),
    }
}

/// A primary whose backlog lacks the first 10 bytes of its history.
fn primary(limit: u64) -> (Primary, History) {
    let (mut primary, mut history) = (Primary::default(), History::new(id(1)));
    history.advance(10);
    primary.open_backlog(history.offset(), limit);
    (primary, history)
}

fn write(primary: &mut Primary, history: &mut History, bytes: &[u8]) {
    history.advance(bytes.len());
    primary.push(bytes, LogStatus::Unlogged);
}

fn taken(primary: &mut Primary, number: u64) -> Vec<u8> {
    let slices = primary.take(ReplicaId(number), 1000);
    slices
        .iter()
        .flat_map(|slice| slice.bytes().to_vec())
        .collect()
}

#[test]
fn a_full_resync_ends_with_the_stream_after_the_snapshot() {
    let (mut primary, mut history) = primary(4);
    primary.admit(newcomer(1));
    assert_eq!(primary.waiting().count(), 1);
    primary.begin_loading(ReplicaId(1), NOW);
    assert!(
        primary
            .start_known(ReplicaId(1), history.offset())
            .is_some()
    );
    // The backlog exceeds its limit while a replica needs the bytes.
    write(&mut primary, &mut history, b"first");
    write(&mut primary, &mut history, b"second");
    assert!(taken(&mut primary, 1).is_empty());
    // An acknowledgement before the snapshot is about the replica's old data and is ignored.
    assert!(!primary.acknowledge(ReplicaId(1), at(99), None, NOW));
    let stage = primary.delivered(ReplicaId(1), true, NOW);
    assert_eq!(stage, Some(Stage::Confirms { start: at(10) }));
    assert!(taken(&mut primary, 1).is_empty());
    assert!(primary.acknowledge(ReplicaId(1), at(0), None, NOW));
    assert_eq!(taken(&mut primary, 1), b"firstsecond");
    assert_eq!(primary.count_acknowledged(at(1)), 0);
    assert!(taken(&mut primary, 1).is_empty());
    assert_eq!(primary.backlog().map(Backlog::start), Some(at(16)));
    assert_eq!(primary.counts.full, 1);
}

#[test]
fn a_replica_that_wants_the_snapshot_only_gets_no_stream() {
    let (mut primary, mut history) = primary(4);
    let mut replica = newcomer(1);
    replica.introduction.wants_snapshot_only = true;
    primary.admit(replica);
    primary.begin_loading(ReplicaId(1), NOW);
    primary.start_known(ReplicaId(1), history.offset());
    assert_eq!(
        primary.delivered(ReplicaId(1), false, NOW),
        Some(Stage::Done)
    );
    write(&mut primary, &mut history, b"bytes");
    assert!(taken(&mut primary, 1).is_empty());
}

#[test]
fn no_stream_is_kept_or_counted_for_a_client_that_wants_only_the_snapshot() {
    let (mut primary, mut history) = primary(4);
    for number in [1, 2] {
        let mut replica = newcomer(number);
        replica.introduction.wants_snapshot_only = number == 1;
        primary.admit(replica);
        primary.begin_loading(ReplicaId(number), NOW);
        primary.start_known(ReplicaId(number), history.offset());
    }
    write(&mut primary, &mut history, &[b'x'; 100]);
    let limit = Limit {
        hard: 10,
        ..Limit::default()
    };
    assert_eq!(primary.overdue(limit, NOW), [ReplicaId(2)]);
    primary.remove(ReplicaId(2), NOW);
    assert_eq!(primary.needed(), None);
}

#[test]
fn a_partial_resync_needs_a_known_history_and_all_missing_bytes() {
    let (mut primary, mut history) = primary(4);
    write(&mut primary, &mut history, b"abcdef");
    let mut resume = |history_id, offset, number| {
        let request = ResyncRequest {
            history: history_id,
            offset: at(offset),
        };
        primary.resume(&history, request, newcomer(number))
    };
    assert_eq!(resume(id(2), 12, 1), Err(Refusal::OtherHistory));
    assert_eq!(resume(id(1), 9, 2), Err(Refusal::Missing));
    assert_eq!(resume(id(1), 17, 3), Err(Refusal::OtherHistory));
    assert_eq!(resume(id(1), 12, 4), Ok(from(12)));
    assert_eq!(taken(&mut primary, 4), b"cdef");
    assert_eq!(primary.counts.partial, 1);
}

#[test]
fn bytes_missing_in_the_backlog_are_read_from_log_files() {
    let (mut primary, mut history) = primary(4);
    let trail = primary
        .push(b"abcdef", LogStatus::Logged)
        .expect("the bytes go to a log file");
    history.advance(6);
    assert_eq!(primary.backlog().map(Backlog::start), Some(at(10)));
    let file: Arc<Path> = Arc::from(Path::new("log"));
    let stretch = Stretch {
        start: at(10),
        len: 6,
        at: 100,
    };
    let passage = Passage {
        trail,
        stretches: vec![stretch],
        end: at(16),
    };
    primary.filed(&file, passage);
    let request = |offset| ResyncRequest {
        history: id(1),
        offset: at(offset),
    };
    let kept = primary.backlog().map(Backlog::start);
    let resumed = primary.resume(&history, request(11), newcomer(1));
    let older = Older::Written {
        file,
        at: 101,
        len: kept.map_or(0, |kept| kept - at(11)),
    };
    assert_eq!(
        resumed,
        Ok(Resumed {
            from: at(11),
            older: vec![older]
        })
    );
    let stage = primary.delivered(ReplicaId(1), false, NOW);
    assert_eq!(stage, kept.map(|next| Stage::Follows { next }));
    assert_eq!(taken(&mut primary, 1), b"cdef");
    let missing = primary.resume(&history, request(9), newcomer(2));
    assert_eq!(missing, Err(Refusal::Missing));
}

#[test]
fn dismissed_replicas_get_no_more_of_the_stream() {
    let (mut primary, mut history) = primary(4);
    let request = ResyncRequest {
        history: id(1),
        offset: at(10),
    };
    let resumed = primary.resume(&history, request, newcomer(1));
    assert_eq!(resumed, Ok(from(10)));
    assert_eq!(primary.dismiss_all(), [newcomer(1).link]);
    write(&mut primary, &mut history, b"bytes");
    assert!(taken(&mut primary, 1).is_empty());
    assert_eq!(primary.count_acknowledged(at(0)), 0);
}

#[test]
fn slow_and_silent_replicas_are_reported() {
    let (mut primary, mut history) = primary(4);
    let request = ResyncRequest {
        history: id(1),
        offset: at(10),
    };
    for number in [1, 2] {
        primary
            .resume(&history, request, newcomer(number))
            .expect("the backlog has the requested bytes");
    }
    write(&mut primary, &mut history, &[0; 100]);
    taken(&mut primary, 2);
    let limit = |hard, soft| Limit {
        hard,
        soft,
        soft_time: 1000,
    };
    assert_eq!(primary.overdue(limit(99, 0), NOW), [ReplicaId(1)]);
    assert!(primary.overdue(limit(100, 50), NOW).is_empty());
    let later = SteadyMillis(NOW.0 + 1001);
    assert_eq!(primary.overdue(limit(0, 50), later), [ReplicaId(1)]);
    primary.acknowledge(ReplicaId(1), at(10), None, later);
    assert_eq!(primary.silent(1000, later), [ReplicaId(2)]);
    assert_eq!((primary.good(0, later), primary.good(1, later)), (1, 2));
    assert_eq!(primary.count_acknowledged(at(10)), 1);
    assert!(primary.alone_since().is_none());
    primary.remove(ReplicaId(1), later);
    primary.remove(ReplicaId(2), later);
    assert_eq!(primary.alone_since(), Some(later));
    // Without replicas the backlog shrinks to its limit.
    write(&mut primary, &mut history, &[0; 4]);
    assert_eq!(primary.backlog().map(Backlog::len), Some(4));
}

#[test]
fn a_loading_replica_has_acknowledged_nothing_even_at_offset_0() {
    let mut primary = Primary::default();
    primary.open_backlog(at(0), 100);
    primary.admit(newcomer(1));
    primary.begin_loading(ReplicaId(1), NOW);
    assert!(primary.start_known(ReplicaId(1), at(0)).is_some());
    // A snapshot with a known length needs no confirmation: the stream follows at once.
    let stage = primary.delivered(ReplicaId(1), false, NOW);
    assert_eq!(stage, Some(Stage::Follows { next: at(0) }));
    assert_eq!(primary.count_acknowledged(at(0)), 0);
    assert_eq!(primary.count_durable(at(0)), 0);
    primary.acknowledge(ReplicaId(1), at(0), None, NOW);
    assert_eq!(primary.count_acknowledged(at(0)), 1);
    assert_eq!(primary.count_durable(at(0)), 0);
}

#[test]
fn an_observer_counts_as_no_copy_whatever_it_acknowledges() {
    let mut primary = Primary::default();
    for (number, is_observer) in [(1, true), (2, false)] {
        let mut replica = newcomer(number);
        replica.introduction.is_observer = is_observer;
        replica.stage = Stage::Follows { next: at(9) };
        primary.admit(replica);
        primary.acknowledge(ReplicaId(number), at(9), Some(at(9)), NOW);
    }
    assert_eq!(primary.good(10, NOW), 1);
    assert_eq!(primary.count_acknowledged(at(9)), 1);
    assert_eq!(primary.count_durable(at(9)), 1);
}
