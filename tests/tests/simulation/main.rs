//! Simulations of the cores of one server, and of groups of servers, with random schedules and faults. They need only processor time,
//! and a seed repeats a run.

mod groups;
mod order;
mod whole_server;
