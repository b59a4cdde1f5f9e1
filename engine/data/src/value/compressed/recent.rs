//! The nodes that a thread has expanded last. With them a client that reads a backlog in small steps expands each node once.
//!
//! They only save time: an id always stands for the same contents. They are not part of any value's size, which reads must not change.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

use crate::packed::listpack::Listpack;

/// Limits of the nodes that a thread keeps.
const MAX_NODES: usize = 64;
const MAX_BYTES: usize = 256 << 10;

thread_local! {
    /// The nodes with their ids, the last used one first.
    static NODES: RefCell<VecDeque<(u64, Rc<Listpack>)>> = const { RefCell::new(VecDeque::new()) };
}

/// The node with this id, if the thread still has it.
pub(super) fn find(id: u64) -> Option<Rc<Listpack>> {
    NODES.with_borrow_mut(|nodes| {
        let at = nodes.iter().position(|(other, _)| *other == id)?;
        let node = nodes.remove(at)?;
        Some(nodes.push_front_mut(node).1.clone())
    })
}

/// Keeps a node in the place of those that were unused for the longest time.
pub(super) fn keep(id: u64, pack: Rc<Listpack>) {
    NODES.with_borrow_mut(|nodes| {
        nodes.push_front((id, pack));
        let mut bytes = 0;
        let fitting = nodes.iter().take(MAX_NODES).take_while(|(_, pack)| {
            bytes += pack.allocated();
            bytes <= MAX_BYTES
        });
        let count = fitting.count();
        nodes.truncate(count);
    });
}
