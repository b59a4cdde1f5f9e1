//! Tests that start the binary or redis-server on 127.0.0.1. All are `#[ignore]`d, so that `cargo test` needs neither.
//!
//! Many depend on time, and some need the machine alone. `tests/run process [MODULE]..` therefore runs one module at a time.

mod acknowledged_writes;
mod aof_exchange;
mod backups;
mod cluster_node;
mod cluster_peers;
mod command_table;
mod crash;
mod defrag;
mod differential;
mod dump_exchange;
mod expiry_load;
mod failing_disks;
mod faults;
mod fixtures;
mod group_restarts;
mod half_closed;
mod handover;
mod hostile_clients;
mod http;
mod job_queues;
mod json_and_bloom;
mod lua_library;
mod memory;
mod migrate;
mod newer_differential;
mod order;
mod recorded_commands;
mod recovery;
mod releases;
mod replica;
mod replica_pairs;
mod replication;
mod runaway_scripts;
mod scripts;
mod sentinel;
mod sentinel_mode;
mod slot_moves;
mod slow_disks;
mod snapshots;
mod starts;
mod tiering;
mod tracking;
mod waits;
mod without_io_uring;
