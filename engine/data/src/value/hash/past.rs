//! Point-in-time reads of large hashes; see [`crate::table::past`].

use super::{Form, Hash, pair};
use crate::packed::element::Element;
use crate::time::UnixMillis;

impl Hash {
    /// Earliest field expiry at the moment of the point-in-time read, if any field had one.
    pub fn past_expiry(&self) -> Option<UnixMillis> {
        match &self.form {
            Form::Table(table) => table.past_expiry(),
            _ => None,
        }
    }

    /// Passes some fields of the point-in-time read to `reader`, in no particular order and including expired ones.
    /// Returns true if there are more; otherwise the read has ended.
    pub fn read_past(
        &mut self,
        reader: &mut dyn FnMut(Element<'_>, Element<'_>, Option<UnixMillis>),
    ) -> bool {
        let Form::Table(table) = &mut self.form else {
            return false;
        };
        table.read_past(&mut |field| {
            let (name, value) = pair(field);
            reader(name, value, field.expiry());
        })
    }
}
