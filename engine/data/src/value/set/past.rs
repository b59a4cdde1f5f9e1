//! Point-in-time reads of large sets; see [`crate::table::past`].

use super::{Form, Set};
use crate::packed::element::Element;

impl Set {
    /// Passes some members of the point-in-time read to `tell`, in no particular order. Returns true if there are more;
    /// otherwise the read has ended.
    pub fn tell_past(&mut self, tell: &mut dyn FnMut(Element<'_>)) -> bool {
        let Form::Table(table) = &mut self.form else {
            return false;
        };
        table.tell_past(&mut |member| tell(Element::Bytes(member.bytes())))
    }
}
