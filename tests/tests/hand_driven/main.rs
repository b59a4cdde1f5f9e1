//! Tests of a whole server inside the test's process. The test steps its cores and its clock, so they need no sockets, no
//! sleeps and no other program.

mod acl;
mod admitted_commands;
mod client_and_config;
mod command_docs;
mod dealing;
mod fuzz;
mod fuzz_links;
mod growth;
mod growth_of_waiters;
mod half_closed;
mod handover;
mod hanging_core;
mod info;
mod loaded_times;
mod long_commands;
mod many_waiters;
mod memory_limit;
mod messages;
mod new_rules;
mod one_server;
mod periodic;
mod reassigned_waiters;
mod recorded_commands;
mod references;
mod refused_writes;
mod runs;
mod search;
mod served_under_locks;
mod tenants;
mod tiered_queues;
mod tiering;
mod transaction_steps;
mod transcripts;
mod unblock;
mod visits;
