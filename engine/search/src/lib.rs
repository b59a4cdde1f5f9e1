//! Search indexes over hashes and JSON documents, and the queries of `FT.*`. The crate knows no
//! threads, clocks or shards.
//!
//! ```text
//!   FT.CREATE ──> Catalog ──┐
//!   changed keys ───────────┴──> Store: the indexes over one part of the keys
//!                                  ^
//!   FT.SEARCH ──> Plan ──> Query ──┴ rounds of Tasks, which run in steps ──> reply
//! ```
//!
//! | Folder | Holds |
//! |---|---|
//! | `schema/` | definitions of indexes, the commands that change them, and their form in an RDB file |
//! | `text/` | words, stems and patterns |
//! | `expression/` | values, and the expressions of APPLY, FILTER and VSIM |
//! | `index/` | the data structures, and their updates |
//! | `filter/` | the query language, and the search for its matches in an index |
//! | `pipeline/` | rows, and the steps that compute, group and sort them |
//! | `plan/` | the arguments of the commands that read |
//! | `run/` | tasks, rounds, cursors and replies |

mod arguments;
mod budget;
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
#[cfg(test)]
mod tests;
mod text;

pub use budget::Budget;
pub use error::Error;
pub use expression::AttributeFilter;
pub use filter::Scorer;
pub use index::{Counts, Garbage, Store, Write};
pub use plan::{Plan, Request};
pub use run::{Content, Cursors, Fetch, Next, Query, Readiness, Slots, Source, Task};
pub use settings::Settings;
