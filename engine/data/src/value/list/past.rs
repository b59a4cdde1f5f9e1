//! Point-in-time reads of large lists, from front to back; see [`super::nodes`].

use super::{Encoding, List, NodeRef};

impl List {
    /// Passes the next node of the point-in-time read to `tell`. Returns true if there are more; otherwise the read has
    /// ended.
    pub fn tell_past(&mut self, tell: &mut dyn FnMut(NodeRef<'_>)) -> bool {
        match &mut self.0 {
            Encoding::Quick(quick) => quick.nodes.tell_past(tell),
            Encoding::Packed(_) => false,
        }
    }
}
