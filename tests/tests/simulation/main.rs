//! Simulations of the cores of one server, with random schedules and faults. They need only processor time, and a seed repeats a run.

mod order;
mod whole_server;
