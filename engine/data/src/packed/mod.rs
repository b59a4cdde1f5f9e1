//! Small collections and their elements, each packed in one allocation. Listpacks and intsets have Redis's own byte layout.

mod codes;
pub mod element;
pub(crate) mod intset;
pub mod listpack;
pub mod text;
