//! Point-in-time reads of large sets; see [`crate::table::past`].

use super::{Form, Set};
use crate::packed::element::Element;

impl Set {
    /// Passes some members of the point-in-time read to `reader`, in no particular order. Returns true if there are more;
    /// otherwise the read has ended.
    pub fn read_past(&mut self, reader: &mut dyn FnMut(Element<'_>)) -> bool {
        let Form::Table(table) = &mut self.form else {
            return false;
        };
        table.read_past(&mut |member| reader(Element::Bytes(member.bytes())))
    }
}
