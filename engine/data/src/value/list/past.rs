//! Point-in-time reads of large lists, from front to back; see [`super::nodes`].

use super::{Form, List, NodeRef};

impl List {
    /// Passes the next node of the point-in-time read to `reader`. Returns true if there are more; otherwise the read has
    /// ended.
    pub fn read_past(&mut self, reader: &mut dyn FnMut(NodeRef<'_>)) -> bool {
        match &mut self.0 {
            Form::Quick(quick) => quick.nodes.read_past(reader),
            Form::Packed(_) => false,
        }
    }
}
