//! Point-in-time reads of long values while commands change them, see `crate::table::past`.
//!
//! Supported are strings that are too long for their key's entry, and collections that are not packed into a single
//! listpack or intset.

use super::ValueMut;

impl ValueMut<'_> {
    /// Starts a point-in-time read of the current contents, if the encoding supports it.
    pub fn begin_past_read(self) {
        if let Some(keeper) = self.past_reads() {
            keeper.begin_past_read();
        }
    }

    /// Ends the point-in-time read, if one is active.
    pub fn end_past_read(self) {
        if let Some(keeper) = self.past_reads() {
            keeper.end_past_read();
        }
    }
}
