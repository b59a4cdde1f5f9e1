//! Collects the figures for INFO, which the crate `reports` adds up and writes.

pub(crate) mod collect;
mod process_figures;
