//! A hierarchical navigable small world (HNSW, by Malkov and Yashunin) whose links are mutual.
//!
//! Mutual links let a deletion find all references to its node. So a node is freed at once, and its
//! neighbours are linked with each other in its place.
//!
//! Invariants:
//! - If a node links to another in a layer, that one has the layer, and links back.
//! - No node links to itself, or twice to the same node in one layer.

use super::fetch::fetch_nodes;
use super::{Near, Space, Walk};
use crate::ids::{Column, IdSet};

/// The highest layer, as in the vector sets of Redis.
const MAX_LEVEL: usize = 16;
/// Number of links by which the room of a node grows.
const GROWTH: usize = 4;
/// Most neighbours of a deleted node that are compared with each other.
const MAX_PAIRED: usize = 48;

/// The neighbours of a node in each of its layers.
#[derive(Clone, Debug, Default)]
pub struct Links {
    lowest: Vec<u32>,
    upper: Option<Box<[Vec<u32>]>>,
}

static NO_LINKS: Links = Links {
    lowest: Vec::new(),
    upper: None,
};

impl Links {
    /// None unless there are 1 to 17 layers.
    pub fn new(mut layers: Vec<Vec<u32>>) -> Option<Links> {
        (1..=MAX_LEVEL + 1).contains(&layers.len()).then(|| Links {
            lowest: layers.remove(0),
            upper: Some(layers.into()),
        })
    }

    /// The node's highest layer.
    pub fn level(&self) -> usize {
        self.upper.as_ref().map_or(0, |upper| upper.len())
    }

    /// The neighbours in a layer; none above the node's level.
    #[inline]
    pub fn layer(&self, layer: usize) -> &[u32] {
        match layer {
            0 => &self.lowest,
            _ => self
                .upper
                .as_ref()
                .and_then(|upper| upper.get(layer - 1))
                .map_or(&[], |it| it),
        }
    }

    fn layer_mut(&mut self, layer: usize) -> &mut Vec<u32> {
        match layer {
            0 => &mut self.lowest,
            _ => &mut self.upper.as_mut().expect("the node has the layer")[layer - 1],
        }
    }
}

/// The links between vectors. The vectors themselves are in a [`Space`].
#[derive(Clone, Debug)]
pub struct Graph {
    /// Known as `M`: the most links of a node in an upper layer, and half of those in the lowest.
    degree: usize,
    pub(crate) links: Column<Links>,
    nodes: IdSet,
    /// The node at which searches begin.
    entry: Option<u32>,
    /// Number of links, counted at both ends.
    ends: usize,
}

/// The search for the neighbours of a new node. The graph changes only at its end.
#[derive(Debug)]
pub struct Insertion {
    id: u32,
    level: usize,
    width: usize,
    walk: Walk,
    /// The nearest nodes of the layers that have been searched, from the lowest on.
    found: Vec<Vec<Near>>,
}

impl Insertion {
    /// The new node.
    pub fn id(&self) -> u32 {
        self.id
    }
}

impl Graph {
    /// An empty graph with the parameter `M`.
    pub fn new(degree: usize) -> Graph {
        Graph {
            degree: degree.max(2),
            links: Column::default(),
            nodes: IdSet::default(),
            entry: None,
            ends: 0,
        }
    }

    /// A graph with the nodes 0, 1 and so on. None if their links break an invariant.
    pub fn of_links(degree: usize, nodes: Vec<Links>) -> Option<Graph> {
        let mut graph = Graph::new(degree);
        for (mut links, id) in nodes.into_iter().zip(0..) {
            for layer in 0..=links.level() {
                links.layer_mut(layer).sort_unstable();
                graph.ends += links.layer(layer).len();
            }
            graph.add_node(id, links);
        }
        let is_sound = |id: u32, layer| {
            let others = graph.links(id).layer(layer);
            let links_back = |other: &u32| {
                *other != id && graph.links(*other).layer(layer).binary_search(&id).is_ok()
            };
            others.is_sorted_by(|one, other| one < other) && others.iter().all(links_back)
        };
        let is_sound = graph
            .nodes
            .iter()
            .all(|id| (0..=graph.links(id).level()).all(|layer| is_sound(id, layer)));
        is_sound.then_some(graph)
    }

    /// The parameter `M`.
    pub fn degree(&self) -> usize {
        self.degree
    }

    /// The highest layer.
    pub fn level(&self) -> usize {
        self.entry.map_or(0, |entry| self.links(entry).level())
    }

    /// Memory in bytes, without the places of deleted nodes.
    pub fn allocated(&self) -> usize {
        self.nodes.len() * (size_of::<Links>() + GROWTH * size_of::<u32>())
            + self.ends * size_of::<u32>()
    }

    /// Bytes that the table of links keeps for ids without a node.
    pub fn vacant_bytes(&self) -> usize {
        self.links.bytes() - self.nodes.len() * size_of::<Links>()
    }

    /// The links of a node; none if there is no such node.
    #[inline]
    pub fn links(&self, id: u32) -> &Links {
        self.links.get(id).unwrap_or(&NO_LINKS)
    }

    /// Most links that a node gets in a layer.
    pub fn room(&self, layer: usize) -> usize {
        if layer == 0 {
            2 * self.degree
        } else {
            self.degree
        }
    }

    /// An id above all nodes.
    pub fn end(&self) -> u32 {
        self.links.end()
    }

    /// Frees up to `count` nodes of a graph that is being dropped. Returns true if none is left.
    pub fn release_some(&mut self, count: usize) -> bool {
        self.links.release_some(count)
    }

    /// A node of `layer` near `target`, found by greedy steps in the layers above.
    pub(super) fn descend<S: Space>(
        &self,
        space: &S,
        target: &S::Point,
        layer: usize,
    ) -> Option<Near> {
        let mut best = Near::of(space, target, self.entry.filter(|_| layer <= self.level())?);
        for layer in (layer + 1..=self.level()).rev() {
            loop {
                let others = self.links(best.id()).layer(layer);
                fetch_nodes(space, others);
                match others.iter().map(|id| Near::of(space, target, *id)).min() {
                    Some(next) if next.distance() < best.distance() => best = next,
                    _ => break,
                }
            }
        }
        Some(best)
    }

    /// Begins to add a node, whose level follows from `hash`. `width` is known as `ef_construction`.
    pub fn begin_insertion(&self, id: u32, hash: u64, width: usize) -> Insertion {
        let level = ((u64::MAX / hash.max(1)).ilog(self.degree as u64) as usize).min(MAX_LEVEL);
        let width = width.max(self.degree);
        Insertion {
            id,
            level,
            width,
            walk: Walk::in_layer(0, width),
            found: Vec::new(),
        }
    }

    /// Continues an insertion for about `nodes` distances. Returns true if the node is linked.
    pub fn insert<S: Space>(&mut self, insertion: &mut Insertion, space: &S, nodes: usize) -> bool {
        let Insertion {
            id,
            level,
            width,
            walk,
            found,
        } = insertion;
        if found.len() <= *level {
            if walk.step(self, space, space.point(*id), nodes, |_| true) {
                found.push(walk.take_found());
                *walk = Walk::in_layer(found.len(), *width);
            }
            return false;
        }
        for (layer, found) in found.iter_mut().enumerate() {
            found.retain(|it| self.nodes.contains(it.id()) && self.links(it.id()).level() >= layer);
        }
        if found[0].is_empty() && !self.nodes.is_empty() {
            // All that it has found were deleted meanwhile.
            (*found, *walk) = (Vec::new(), Walk::in_layer(0, *width));
            return false;
        }
        self.add_node(
            *id,
            Links {
                lowest: Vec::new(),
                upper: Some(vec![Vec::new(); *level].into()),
            },
        );
        for (layer, found) in found.iter_mut().enumerate() {
            self.thin_copies(found, layer, space);
            self.connect(*id, layer, found, space);
        }
        true
    }

    fn add_node(&mut self, id: u32, links: Links) {
        if self.entry.is_none() || links.level() > self.level() {
            self.entry = Some(id);
        }
        *self.links.at(id) = links;
        assert!(self.nodes.insert(id), "a node is added once");
    }

    /// Keeps only a few copies of each vector, those with the most room. Making room in all would take long.
    fn thin_copies<S: Space>(&self, found: &mut Vec<Near>, layer: usize, space: &S) {
        for run in found.chunk_by_mut(|one, other| one.distance() == other.distance()) {
            run.sort_by_cached_key(|it| self.links(it.id()).layer(layer).len());
        }
        let mut copies = 0;
        found.dedup_by(|next, kept| {
            let is_copy = next.distance() == kept.distance()
                && S::are_equal(space.point(next.id()), space.point(kept.id()));
            copies = if is_copy { copies + 1 } else { 0 };
            copies >= self.min_links(layer)
        });
    }

    /// Links a new node with some of the nodes `found`.
    fn connect<S: Space>(&mut self, id: u32, layer: usize, found: &[Near], space: &S) {
        // A node that is nearer to a chosen neighbour is reached through that one. Leaving it out
        // keeps room for links in other directions.
        for near in found {
            let (chosen, point) = (self.links(id).layer(layer), space.point(near.id()));
            if chosen.len() >= self.room(layer) * 3 / 4 {
                break;
            }
            // A chosen neighbour with the same vector as the new node is no nearer to any
            // candidate. So an equal distance excludes only a candidate that is a copy of that
            // neighbour.
            let leads_there = |other: &S::Point| {
                let distance = space.distance(point, other);
                distance < near.distance()
                    || distance == near.distance() && S::are_equal(point, other)
            };
            if !chosen.iter().any(|other| leads_there(space.point(*other)))
                && self.make_room(near.id(), layer, near.distance(), space)
            {
                self.link(id, near.id(), layer);
            }
        }
        // Outliers and copies of one vector would otherwise be left with few links, or none.
        for near in found {
            let chosen = self.links(id).layer(layer);
            if chosen.len() >= self.min_links(layer) {
                break;
            }
            if !chosen.contains(&near.id())
                && self.make_room(near.id(), layer, f32::NEG_INFINITY, space)
            {
                self.link(id, near.id(), layer);
            }
        }
        if let ([], Some(nearest)) = (self.links(id).layer(layer), found.first()) {
            self.link(id, nearest.id(), layer);
        }
    }

    fn min_links(&self, layer: usize) -> usize {
        (self.room(layer) / 4).max(2)
    }

    /// Lets a full node give up its longest link that exceeds `length`, and for which there is a
    /// detour over one node. So the graph stays connected. Returns true if the node has room.
    fn make_room<S: Space>(&mut self, id: u32, layer: usize, length: f32, space: &S) -> bool {
        let others = self.links(id).layer(layer);
        if others.len() < self.room(layer) {
            return true;
        }
        fetch_nodes(space, others);
        let mut longer = Vec::from_iter(
            others
                .iter()
                .map(|other| Near::of(space, space.point(id), *other))
                .filter(|it| it.distance() > length),
        );
        longer.sort_unstable();
        let is_spare = |other: &u32| {
            let theirs = self.links(*other).layer(layer);
            theirs.len() > self.min_links(layer)
                && theirs.iter().any(|third| others.contains(third))
        };
        let spare = longer.iter().rev().map(|it| it.id()).find(is_spare);
        spare
            .inspect(|other| self.unlink(id, *other, layer))
            .is_some()
    }

    fn link(&mut self, one: u32, other: u32, layer: usize) {
        for (from, to) in [(one, other), (other, one)] {
            let links = self.links.at(from).layer_mut(layer);
            debug_assert!(from != to && !links.contains(&to));
            if links.len() == links.capacity() {
                links.reserve_exact(GROWTH);
            }
            links.push(to);
        }
        self.ends += 2;
    }

    fn unlink(&mut self, one: u32, other: u32, layer: usize) {
        for (from, to) in [(one, other), (other, one)] {
            self.links.at(from).layer_mut(layer).retain(|it| *it != to);
        }
        self.ends -= 2;
    }

    /// Deletes a node, if the graph has it. Its own vector is not needed.
    pub fn remove<S: Space>(&mut self, id: u32, space: &S) {
        if !self.nodes.remove(id) {
            return;
        }
        let (links, mut highest) = (self.links(id).clone(), None);
        for layer in 0..=links.level() {
            let others = links.layer(layer);
            others
                .iter()
                .for_each(|other| self.unlink(id, *other, layer));
            // Groups overlap by one node, which keeps them connected.
            for start in (0..others.len()).step_by(MAX_PAIRED - 1) {
                self.reconnect(
                    &others[start..others.len().min(start + MAX_PAIRED)],
                    layer,
                    space,
                );
            }
            highest = others.first().copied().or(highest);
        }
        self.links.take(id);
        if self.entry == Some(id) {
            self.entry = highest.or_else(|| self.nodes.next(0));
        }
    }

    /// Adds the shortest links that connect the former neighbours of a node, and that keep each of
    /// them from having too few.
    fn reconnect<S: Space>(&mut self, nodes: &[u32], layer: usize, space: &S) {
        fetch_nodes(space, nodes);
        let (mut groups, mut pairs) = (Vec::from_iter(0..nodes.len()), Vec::new());
        let join = |groups: &mut [usize], one: usize, other: usize| {
            let (from, to) = (groups[one], groups[other]);
            groups
                .iter_mut()
                .filter(|it| **it == from)
                .for_each(|it| *it = to);
        };
        for (one, id) in nodes.iter().enumerate() {
            for (other, other_id) in nodes[..one].iter().enumerate() {
                match self.links(*id).layer(layer).contains(other_id) {
                    true => join(&mut groups, one, other),
                    false => pairs.push((Near::of(space, space.point(*id), *other_id), one, other)),
                }
            }
        }
        pairs.sort_unstable();
        for (_, one, other) in pairs {
            let counts = [one, other].map(|at| self.links(nodes[at]).layer(layer).len());
            let is_needed =
                groups[one] != groups[other] || counts.iter().any(|it| *it < self.min_links(layer));
            if is_needed && counts.iter().all(|it| *it < self.room(layer)) {
                self.link(nodes[one], nodes[other], layer);
                join(&mut groups, one, other);
            }
        }
    }
}
