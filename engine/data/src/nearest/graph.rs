//! A hierarchical navigable small world (HNSW, by Malkov and Yashunin) whose links are mutual.
//!
//! Mutual links let a deletion find all references to its node. So a node is freed at once, and its
//! neighbours are linked with each other in its place.
//!
//! Invariants:
//! - If a node links to another in a layer, that one has the layer, and links back.
//! - No node links to itself, or twice to the same node in one layer.

use std::collections::BTreeMap;

use super::fetch::fetch_nodes;
use super::{Near, Space, Walk};
use crate::defrag::Mover;
use crate::ids::{Column, IdSet, Vacancy};
use crate::table::cell::prefetch;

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

impl Vacancy for Links {
    fn is_vacant(&self) -> bool {
        self.upper.is_none()
    }
}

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
    /// Set during a change that may be undone.
    journal: Option<Box<Journal>>,
}

/// The parts of a graph before a change.
#[derive(Clone, Debug)]
pub(crate) struct Journal {
    entry: Option<u32>,
    ends: usize,
    /// The links of the changed nodes; vacant for new ones.
    links: BTreeMap<u32, Links>,
}

impl Journal {
    /// Approximate memory in bytes.
    pub(crate) fn allocated(&self) -> usize {
        let bytes = |links: &Links| 2 * size_of::<Links>() + size_of_val(links.layer(0));
        size_of::<Self>() + self.links.values().map(bytes).sum::<usize>()
    }
}

/// A link that a new node is to get.
#[derive(Clone, Copy, Debug)]
struct Choice {
    neighbour: u32,
    /// The link that the neighbour gives up, as it is full.
    replaces: Option<u32>,
}

/// The search for the neighbours of a new node. It only reads the graph, so several can run at once, and the
/// graph may change between their steps.
#[derive(Debug)]
pub struct Insertion {
    id: u32,
    level: usize,
    width: usize,
    walk: Walk,
    /// The links for the layers that have been searched, from the lowest on.
    chosen: Vec<Vec<Choice>>,
}

impl Insertion {
    /// The new node.
    pub fn id(&self) -> u32 {
        self.id
    }

    /// True if the search has ended.
    pub fn has_neighbours(&self) -> bool {
        self.chosen.len() > self.level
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
            journal: None,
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

    /// The ids of all nodes.
    pub fn nodes(&self) -> &IdSet {
        &self.nodes
    }

    /// See [`Column::defrag`].
    pub fn defrag(&mut self, step: u32, mover: &mut Mover<'_>) -> bool {
        self.links.defrag(step, mover, |links, mover| {
            mover.vec(&mut links.lowest);
            if let Some(upper) = &mut links.upper {
                mover.slice(upper);
                upper.iter_mut().for_each(|layer| mover.vec(layer));
            }
        })
    }

    /// The highest layer.
    pub fn level(&self) -> usize {
        self.entry.map_or(0, |entry| self.links(entry).level())
    }

    /// Approximate memory in bytes.
    pub fn allocated(&self) -> usize {
        let link_places = self.nodes.len() * GROWTH + self.ends;
        self.links.bytes() + self.nodes.bytes() + link_places * size_of::<u32>()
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
            chosen: Vec::new(),
        }
    }

    /// Continues an insertion for about `nodes` distances. Returns true if the node is linked.
    pub fn insert<S: Space>(&mut self, insertion: &mut Insertion, space: &S, nodes: usize) -> bool {
        if insertion.has_neighbours() {
            return self.finish_insertion(insertion);
        }
        self.choose_neighbours(insertion, space, nodes);
        false
    }

    /// Continues the search of an insertion for about `nodes` distances. Returns true at its end.
    pub fn choose_neighbours<S: Space>(
        &self,
        insertion: &mut Insertion,
        space: &S,
        nodes: usize,
    ) -> bool {
        let Insertion {
            id, walk, chosen, ..
        } = insertion;
        let layer = chosen.len();
        if layer <= insertion.level
            && walk.step(self, space, space.point(*id), nodes, |other| other != *id)
        {
            let mut found = walk.take_found();
            found.retain(|near| self.has(near.id(), layer));
            self.thin_copies(&mut found, layer, space);
            chosen.push(self.choose(layer, &found, space));
            *walk = Walk::in_layer(layer + 1, insertion.width);
        }
        insertion.has_neighbours()
    }

    /// Adds the node whose neighbours were chosen, which needs no distance. Returns false if they have all
    /// been deleted meanwhile. The search then begins again.
    pub fn finish_insertion(&mut self, insertion: &mut Insertion) -> bool {
        let id = insertion.id;
        let mut chosen = std::mem::take(&mut insertion.chosen);
        for (layer, choices) in chosen.iter_mut().enumerate() {
            choices.retain(|choice| self.has(choice.neighbour, layer));
        }
        if chosen[0].is_empty() && !self.nodes.is_empty() {
            insertion.walk = Walk::in_layer(0, insertion.width);
            return false;
        }
        self.add_unlinked(id, insertion.level, chosen[0].len());
        for (layer, choices) in chosen.iter().enumerate() {
            for &Choice {
                neighbour,
                replaces,
            } in choices
            {
                if let Some(former) = replaces
                    && !self.has_room(neighbour, layer)
                    && self.is_spare(neighbour, former, layer)
                {
                    self.unlink(neighbour, former, layer);
                }
                self.try_link(id, neighbour, layer);
            }
            // No search would find a node without links, so a full neighbour has to take one more.
            if let ([], Some(nearest)) = (self.links(id).layer(layer), choices.first()) {
                self.link(id, nearest.neighbour, layer);
            }
        }
        true
    }

    /// Adds a node that is not there yet, with room for the `expected` number of links in the lowest layer.
    pub fn add_unlinked(&mut self, id: u32, level: usize, expected: usize) {
        let links = Links {
            lowest: Vec::with_capacity(expected.min(self.room(0))),
            upper: Some(vec![Vec::new(); level.min(MAX_LEVEL)].into()),
        };
        self.add_node(id, links);
    }

    /// Links two nodes, unless that would break an invariant, or one of them is full.
    pub fn try_link(&mut self, one: u32, other: u32, layer: usize) {
        let is_open = |id| self.has(id, layer) && self.has_room(id, layer);
        if one != other
            && is_open(one)
            && is_open(other)
            && !self.links(one).layer(layer).contains(&other)
        {
            self.link(one, other, layer);
        }
    }

    pub(super) fn has(&self, id: u32, layer: usize) -> bool {
        self.nodes.contains(id) && (layer == 0 || self.links(id).level() >= layer)
    }

    fn has_room(&self, id: u32, layer: usize) -> bool {
        self.links(id).layer(layer).len() < self.room(layer)
    }

    /// Saves the parts that change until [`Graph::end_journal`].
    pub(crate) fn begin_journal(&mut self) {
        self.journal = Some(Box::new(Journal {
            entry: self.entry,
            ends: self.ends,
            links: BTreeMap::new(),
        }));
    }

    pub(crate) fn end_journal(&mut self) -> Journal {
        *self.journal.take().expect("the journal has begun")
    }

    /// Reverses a change. Invariant: all later ones have been reversed.
    pub(crate) fn rewind(&mut self, journal: Journal) {
        for (id, links) in journal.links {
            if links.is_vacant() {
                self.nodes.remove(id);
                self.links.remove(id);
            } else {
                self.nodes.insert(id);
                *self.links.at(id) = links;
            }
        }
        self.entry = journal.entry;
        self.ends = journal.ends;
    }

    /// To be called before the links of a node change.
    fn keep(&mut self, id: u32) {
        if let Some(journal) = &mut self.journal {
            let links = self.links.get(id).unwrap_or(&NO_LINKS);
            journal.links.entry(id).or_insert_with(|| links.clone());
        }
    }

    fn add_node(&mut self, id: u32, links: Links) {
        self.keep(id);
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

    /// Chooses the neighbours of a new node among the nodes `found`.
    fn choose<S: Space>(&self, layer: usize, found: &[Near], space: &S) -> Vec<Choice> {
        let mut chosen = Vec::<Choice>::new();
        // A node that is nearer to a chosen neighbour is reached through that one. Leaving it out
        // keeps room for links in other directions.
        for near in found {
            if chosen.len() >= self.room(layer) * 3 / 4 {
                break;
            }
            let point = space.point(near.id());
            // A chosen neighbour with the same vector as the new node is no nearer to any
            // candidate. So an equal distance excludes only a candidate that is a copy of that
            // neighbour.
            let leads_there = |choice: &Choice| {
                let other = space.point(choice.neighbour);
                let distance = space.distance(point, other);
                distance < near.distance()
                    || distance == near.distance() && S::are_equal(point, other)
            };
            if !chosen.iter().any(leads_there)
                && let Some(choice) = self.find_room(near.id(), layer, near.distance(), space)
            {
                chosen.push(choice);
            }
        }
        // Outliers and copies of one vector would otherwise be left with few links, or none.
        for near in found {
            if chosen.len() >= self.min_links(layer) {
                break;
            }
            if chosen.iter().all(|choice| choice.neighbour != near.id())
                && let Some(choice) = self.find_room(near.id(), layer, f32::NEG_INFINITY, space)
            {
                chosen.push(choice);
            }
        }
        if let ([], Some(nearest)) = (&chosen[..], found.first()) {
            chosen.push(Choice {
                neighbour: nearest.id(),
                replaces: None,
            });
        }
        chosen
    }

    fn min_links(&self, layer: usize) -> usize {
        (self.room(layer) / 4).max(2)
    }

    /// Finds room for a link to the node `id`. A full node offers its longest spare link that exceeds `length`.
    fn find_room<S: Space>(&self, id: u32, layer: usize, length: f32, space: &S) -> Option<Choice> {
        let mut replaces = None;
        if !self.has_room(id, layer) {
            let others = self.links(id).layer(layer);
            others
                .iter()
                .for_each(|other| prefetch(self.links(*other).layer(layer).as_ptr().cast()));
            fetch_nodes(space, others);
            let links = others
                .iter()
                .map(|other| Near::of(space, space.point(id), *other));
            let mut longer = Vec::from_iter(links.filter(|link| link.distance() > length));
            longer.sort_unstable();
            let spare = longer
                .iter()
                .rfind(|link| self.is_spare(id, link.id(), layer))?;
            replaces = Some(spare.id());
        }
        Some(Choice {
            neighbour: id,
            replaces,
        })
    }

    /// True if two nodes are linked, and also by a detour over one node. So the graph stays connected without the link.
    fn is_spare(&self, id: u32, other: u32, layer: usize) -> bool {
        let own = self.links(id).layer(layer);
        let theirs = self.links(other).layer(layer);
        theirs.len() > self.min_links(layer) && own.contains(&other) && have_common(own, theirs)
    }

    fn link(&mut self, one: u32, other: u32, layer: usize) {
        for (from, to) in [(one, other), (other, one)] {
            self.keep(from);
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
            self.keep(from);
            let links = self.links.at(from).layer_mut(layer);
            links.retain(|linked| *linked != to);
            if links.capacity() > links.len() + 2 * GROWTH {
                links.shrink_to(links.len() + GROWTH);
            }
        }
        self.ends -= 2;
    }

    /// Deletes a node, if the graph has it. Its own vector is not needed.
    pub fn remove<S: Space>(&mut self, id: u32, space: &S) {
        if !self.nodes.remove(id) {
            return;
        }
        self.keep(id);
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
        self.links.remove(id);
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

/// True if two lists share an id. Most have none in common, which a small bitmap shows without comparing all pairs.
fn have_common(one: &[u32], other: &[u32]) -> bool {
    const WORDS: usize = 32;
    let mut bitmap = [0_u64; WORDS];
    for id in one {
        bitmap[*id as usize / 64 % WORDS] |= 1 << (id % 64);
    }
    other
        .iter()
        .any(|id| bitmap[*id as usize / 64 % WORDS] >> (id % 64) & 1 == 1 && one.contains(id))
}
