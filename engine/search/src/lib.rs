//! Search indexes over hashes and JSON documents, and the queries of `FT.*`. The crate starts no
//! threads, and knows no clocks or shards.
//!
//! ```text
//!   FT.CREATE ──> Catalog ──> Edition ──┐
//!   changed keys ──> Feed of a partition ┴──> SharedIndex: one for the server
//!                                                ^ read in steps
//!   FT.SEARCH ──> Plan ──> Query ────────────────┴──> Tasks load the reply's documents ──> reply
//! ```
//!
//! | Directory | Holds |
//! |---|---|
//! | `schema/` | definitions of indexes, the commands that change them, and their form in an RDB file |
//! | `text/` | words, stems and patterns |
//! | `expression/` | values, and the expressions of APPLY, FILTER and VSIM |
//! | `index/` | the data structures, and their updates |
//! | `shared/` | the way from the writes of all shards into one index; its lock, and the read views of its queries |
//! | `filter/` | the query language, and the search for its matches in an index |
//! | `pipeline/` | rows, and the steps that compute, group and sort them |
//! | `plan/` | the arguments of the commands that read |
//! | `run/` | tasks, rounds, cursors and replies |

#![forbid(unsafe_code)]

mod arguments;
mod document;
mod error;
mod expression;
mod filter;
mod index;
mod pipeline;
mod plan;
mod run;
pub mod schema;
mod settings;
mod shared;
#[cfg(test)]
mod tests;
mod text;

use data::budget::Budget;
use data::key::node_slots::NodeSlots;
pub use error::Error;
pub use expression::AttributeFilter;
pub use filter::Scorer;
pub use plan::{Plan, Request};
pub use run::{Content, Cursors, Fetch, Next, Query, Readiness, Scene, ShardWork, Source, Start};
pub use settings::Settings;
pub use shared::{
    Access, Counts, DefragPass, Edition, Feed, GraphExport, Keepers, KeyVersion, KeysToDelete,
    MAX_COPY_BYTES, Patience, Registry, SharedIndex, Write,
};
