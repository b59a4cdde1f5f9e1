//! An ordered map from numbers to pages, whose clones share their nodes: a B+tree that a write copies along one path.
//!
//! Invariants:
//! - No node is empty, and the key of a child is its lowest one.
//! - A value is cheap to clone, as a write after a clone of the map clones all values of its leaf.

use std::sync::Arc;

/// Most slots of a node.
const WIDTH: usize = if cfg!(test) { 4 } else { 64 };

/// A value with its key.
#[derive(Clone, Debug)]
pub struct Slot<V> {
    /// The key.
    pub key: u64,
    /// The value.
    pub value: V,
}

#[derive(Clone, Debug)]
enum Node<V> {
    Leaf(Vec<Slot<V>>),
    Inner(Vec<Slot<Arc<Node<V>>>>),
}

/// The map. An empty one has no allocation.
#[derive(Clone, Debug)]
pub struct SharedMap<V> {
    root: Option<Arc<Node<V>>>,
    len: usize,
}

impl<V> Default for SharedMap<V> {
    fn default() -> Self {
        SharedMap { root: None, len: 0 }
    }
}

/// Index of the last slot whose key is at most `key`.
#[inline]
fn floor_in<V>(slots: &[Slot<V>], key: u64) -> Option<usize> {
    slots.partition_point(|slot| slot.key <= key).checked_sub(1)
}

/// Inserts a slot, and returns the upper slots if the node was full. Ascending keys leave full nodes behind.
fn insert_in<V>(slots: &mut Vec<Slot<V>>, at: usize, slot: Slot<V>) -> Option<Vec<Slot<V>>> {
    if at == WIDTH {
        return Some(vec![slot]);
    }
    let mut upper = (slots.len() == WIDTH).then(|| slots.split_off(WIDTH / 2));
    match &mut upper {
        Some(upper) if at > WIDTH / 2 => upper.insert(at - WIDTH / 2, slot),
        _ => slots.insert(at, slot),
    }
    upper
}

fn remove_in<V>(slots: &mut Vec<Slot<V>>, at: usize) -> V {
    let removed = slots.remove(at);
    if slots.len() * 4 <= slots.capacity() {
        slots.shrink_to_fit();
    }
    removed.value
}

impl<V: Clone> Node<V> {
    fn lowest(&self) -> Option<u64> {
        match self {
            Node::Leaf(slots) => slots.first().map(|slot| slot.key),
            Node::Inner(children) => children.first().map(|child| child.key),
        }
    }

    fn into_child(self: Arc<Self>) -> Slot<Arc<Node<V>>> {
        Slot {
            key: self.lowest().expect("no node is empty"),
            value: self,
        }
    }

    fn ceiling(&self, key: u64) -> Option<&Slot<V>> {
        match self {
            Node::Leaf(slots) => slots.get(slots.partition_point(|slot| slot.key < key)),
            Node::Inner(children) => children[floor_in(children, key).unwrap_or(0)..]
                .iter()
                .find_map(|child| child.value.ceiling(key)),
        }
    }

    /// Inserts a new key, and returns the upper part of this node if it had to split.
    fn insert(&mut self, slot: Slot<V>) -> Option<Node<V>> {
        match self {
            Node::Leaf(slots) => {
                let at = slots.partition_point(|other| other.key < slot.key);
                insert_in(slots, at, slot).map(Node::Leaf)
            }
            Node::Inner(children) => {
                let at = floor_in(children, slot.key).unwrap_or(0);
                children[at].key = children[at].key.min(slot.key);
                let upper = Arc::make_mut(&mut children[at].value).insert(slot)?;
                insert_in(children, at + 1, Arc::new(upper).into_child()).map(Node::Inner)
            }
        }
    }

    fn remove(&mut self, key: u64) -> Option<V> {
        match self {
            Node::Leaf(slots) => {
                let at = floor_in(slots, key).filter(|at| slots[*at].key == key)?;
                Some(remove_in(slots, at))
            }
            Node::Inner(children) => {
                let at = floor_in(children, key)?;
                let removed = Arc::make_mut(&mut children[at].value).remove(key);
                match children[at].value.lowest() {
                    Some(lowest) => children[at].key = lowest,
                    None => drop(remove_in(children, at)),
                }
                removed
            }
        }
    }
}

impl<V: Clone> SharedMap<V> {
    /// Number of keys.
    pub fn len(&self) -> usize {
        self.len
    }

    /// True if there are no keys.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Approximate memory of the nodes in bytes, without what the values own.
    pub fn node_bytes(&self) -> usize {
        let node = size_of::<Node<V>>() + 2 * size_of::<usize>();
        self.len * size_of::<Slot<V>>() * 5 / 4 + self.len.div_ceil(WIDTH / 2) * node
    }

    /// The slot with the greatest key up to `key`.
    #[inline]
    pub fn floor(&self, key: u64) -> Option<&Slot<V>> {
        let mut node = self.root.as_deref()?;
        loop {
            match node {
                Node::Leaf(slots) => return Some(&slots[floor_in(slots, key)?]),
                Node::Inner(children) => node = &children[floor_in(children, key)?].value,
            }
        }
    }

    /// The slot with the lowest key from `key` on.
    pub fn ceiling(&self, key: u64) -> Option<&Slot<V>> {
        self.root.as_ref()?.ceiling(key)
    }

    /// The slots from `key` on, in ascending order.
    pub fn from(&self, key: u64) -> impl Iterator<Item = &Slot<V>> {
        std::iter::successors(self.ceiling(key), |slot| {
            self.ceiling(slot.key.checked_add(1)?)
        })
    }

    /// As [`SharedMap::floor`], for changes of the value.
    #[inline]
    pub fn floor_mut(&mut self, key: u64) -> Option<Slot<&mut V>> {
        let mut node = self.root.as_mut()?;
        loop {
            match Arc::make_mut(node) {
                Node::Leaf(slots) => {
                    let at = floor_in(slots, key)?;
                    return Some(Slot {
                        key: slots[at].key,
                        value: &mut slots[at].value,
                    });
                }
                Node::Inner(children) => {
                    let at = floor_in(children, key)?;
                    node = &mut children[at].value;
                }
            }
        }
    }

    /// Adds a key. Invariant: the map does not have it.
    pub fn insert(&mut self, key: u64, value: V) {
        debug_assert!(self.floor(key).is_none_or(|slot| slot.key < key));
        self.len += 1;
        let slot = Slot { key, value };
        let Some(root) = &mut self.root else {
            self.root = Some(Arc::new(Node::Leaf(vec![slot])));
            return;
        };
        if let Some(upper) = Arc::make_mut(root).insert(slot) {
            *root = Arc::new(Node::Inner(vec![
                root.clone().into_child(),
                Arc::new(upper).into_child(),
            ]));
        }
    }

    /// Removes a key, and returns its value.
    pub fn remove(&mut self, key: u64) -> Option<V> {
        let removed = Arc::make_mut(self.root.as_mut()?).remove(key)?;
        self.len -= 1;
        while let Some(Node::Inner(children)) = self.root.as_deref()
            && let [only] = &children[..]
        {
            self.root = Some(only.value.clone());
        }
        if self.len == 0 {
            self.root = None;
        }
        Some(removed)
    }
}

impl<P> SharedMap<Arc<P>> {
    /// Frees about `count` pages. Returns true if none is left. Afterwards the map can only be freed further.
    ///
    /// Nodes that a clone still uses are not entered, so freeing a clone costs only as much as the changes since it was made.
    pub fn release_some(&mut self, count: usize) -> bool {
        let mut budget = count.saturating_mul(WIDTH);
        if self
            .root
            .as_mut()
            .is_none_or(|root| release(root, &mut budget))
        {
            *self = SharedMap::default();
        }
        self.root.is_none()
    }
}

/// Returns true once the node is cheap to drop. A page that is freed takes [`WIDTH`] units of the budget, and a shared page one.
fn release<P>(node: &mut Arc<Node<Arc<P>>>, budget: &mut usize) -> bool {
    match Arc::get_mut(node) {
        None => true,
        Some(Node::Leaf(slots)) => {
            while *budget > 0
                && let Some(slot) = slots.pop()
            {
                let is_shared = Arc::strong_count(&slot.value) > 1;
                *budget = budget.saturating_sub(if is_shared { 1 } else { WIDTH });
            }
            slots.is_empty()
        }
        Some(Node::Inner(children)) => {
            while children
                .pop_if(|child| release(&mut child.value, budget))
                .is_some()
            {}
            children.is_empty()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::Random;
    use std::collections::BTreeMap;

    #[test]
    fn a_map_and_its_earlier_clones_equal_their_models() {
        let mut random = Random::new(7);
        let mut map = SharedMap::default();
        let mut model = BTreeMap::new();
        let mut clones = Vec::new();
        for step in 0..if cfg!(miri) { 300 } else { 6000 } {
            let key = random.below(200);
            if step / 1000 % 2 == 1 || step % 4 == 0 {
                assert_eq!(map.remove(key), model.remove(&key));
            } else if model.insert(key, step).is_none() {
                map.insert(key, step);
            } else {
                *map.floor_mut(key).unwrap().value = step;
            }
            let key = random.below(200);
            assert_eq!(
                map.floor(key).map(|slot| (&slot.key, &slot.value)),
                model.range(..=key).next_back()
            );
            if step % 50 == 0 {
                clones.push((map.clone(), model.clone()));
            }
        }
        for (map, model) in clones {
            assert_eq!(map.len(), model.len());
            assert!(map.from(0).map(|slot| (slot.key, slot.value)).eq(model));
        }
    }
}
