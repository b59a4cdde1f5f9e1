//! Vector sets: named vectors with attributes, in a graph that finds the most similar ones.

mod search;
mod vector;

use crate::value::Encoding;
use std::ops::Bound;

use super::collection::Collection;
use crate::defrag::Mover;
use crate::ids::Roster;
use crate::nearest::{Graph, Journal, Links, Space};
use crate::table::hash::{HashSeed, hash};
use crate::table::past::PastReads;
use crate::table::size_class::{block_bytes, size_class};
pub use search::Search;
pub use vector::{Form, Quantization, Vector};

/// The usual value of `M`.
pub const DEFAULT_DEGREE: usize = 16;
/// Most numbers in a vector.
pub const MAX_DIMENSIONS: usize = 1 << 16;

/// What belongs to a name.
#[derive(Clone, Debug, Default)]
pub struct Element {
    /// Its vector.
    pub vector: Vector,
    /// Usually JSON text; empty if it has none.
    pub attributes: Box<[u8]>,
}

impl Element {
    fn allocated(&self) -> usize {
        block_bytes(self.vector.bytes.len()) + block_bytes(self.attributes.len())
    }
}

#[derive(Clone, Debug, Default)]
struct Elements {
    form: Form,
    roster: Roster<Element>,
}

impl Space for Elements {
    type Point = Vector;

    #[inline]
    fn point(&self, id: u32) -> &Vector {
        &self
            .roster
            .get(id)
            .expect("each node has an element")
            .1
            .vector
    }

    #[inline]
    fn distance(&self, one: &Vector, other: &Vector) -> f32 {
        self.form.distance(one, other)
    }

    #[inline]
    fn bytes(point: &Vector) -> &[u8] {
        &point.bytes
    }
}

/// An element with its place in the graph.
#[derive(Clone, Copy)]
pub struct Node<'a> {
    /// The number by which links name it.
    pub id: u32,
    /// Its name.
    pub name: &'a [u8],
    /// Its vector and its attributes.
    pub element: &'a Element,
    /// Its neighbours.
    pub links: &'a Links,
}

/// What a point-in-time read gives.
pub enum Piece<'a> {
    /// The number of elements.
    Begin(usize),
    /// One of them.
    Node(Node<'a>),
}

/// An element and the links around it, before a change.
#[derive(Debug)]
pub struct FormerElement {
    element: Option<Element>,
    journal: Journal,
}

impl FormerElement {
    /// Approximate memory in bytes.
    pub fn allocated(&self) -> usize {
        self.element.as_ref().map_or(0, Element::allocated) + self.journal.allocated()
    }
}

/// The value of a key of the type `vectorset`.
#[derive(Clone, Debug)]
pub struct VectorSet {
    elements: Elements,
    graph: Graph,
    /// Number of elements with attributes.
    described: usize,
    bytes: usize,
    /// The length at the start of the point-in-time read, until the reader has it.
    past_len: Option<usize>,
}

impl Default for VectorSet {
    fn default() -> Self {
        VectorSet::new(Form::default(), DEFAULT_DEGREE)
    }
}

impl VectorSet {
    /// An empty set with the parameter `M`.
    pub fn new(form: Form, degree: usize) -> Self {
        VectorSet {
            elements: Elements {
                form,
                roster: Roster::default(),
            },
            graph: Graph::new(degree),
            described: 0,
            bytes: 0,
            past_len: None,
        }
    }

    /// A set whose links name elements by their indices. None if it is inconsistent.
    pub fn of_nodes(
        form: Form,
        degree: usize,
        elements: Vec<(Vec<u8>, Element)>,
        links: Vec<Links>,
    ) -> Option<Self> {
        let mut set = VectorSet {
            graph: Graph::of_links(degree, Some(links).filter(|it| it.len() == elements.len())?)?,
            ..VectorSet::new(form, degree)
        };
        for (name, element) in elements {
            if set.find(&name).is_some() || element.vector.bytes.len() != set.form().size() {
                return None;
            }
            set.enter(&name, element);
        }
        Some(set)
    }

    /// The form of its vectors.
    pub fn form(&self) -> &Form {
        &self.elements.form
    }

    /// Its graph.
    pub fn graph(&self) -> &Graph {
        &self.graph
    }

    /// Number of elements with attributes.
    pub fn described(&self) -> usize {
        self.described
    }

    /// The element with this id.
    pub fn node(&self, id: u32) -> Option<Node<'_>> {
        self.elements.roster.get(id).map(|(name, element)| Node {
            id,
            name,
            element,
            links: self.graph.links(id),
        })
    }

    /// The element with this name.
    pub fn find(&self, name: &[u8]) -> Option<Node<'_>> {
        self.node(self.elements.roster.find(name)?)
    }

    /// The name at a place below the length. The order is arbitrary.
    pub fn nth(&self, place: usize) -> &[u8] {
        self.node(self.elements.roster.nth(place))
            .map_or(&[], |it| it.name)
    }

    /// The elements in the order of their names.
    pub fn from(&self, start: Bound<&[u8]>) -> impl Iterator<Item = Node<'_>> + use<'_> {
        self.elements
            .roster
            .from(start)
            .filter_map(|id| self.node(id))
    }

    fn enter(&mut self, name: &[u8], element: Element) -> u32 {
        self.bytes += element.allocated();
        self.described += usize::from(!element.attributes.is_empty());
        self.elements.roster.add(name, element)
    }

    /// Adds an element, or replaces its vector. `width` is known as EF. Returns true if it is new.
    pub fn add(&mut self, name: &[u8], vector: Vector, width: usize) -> bool {
        let former = self.remove(name).map(|it| it.attributes);
        let is_new = former.is_none();
        let id = self.enter(
            name,
            Element {
                vector,
                attributes: former.unwrap_or_default(),
            },
        );
        // The level follows from the name, so a replica builds the same layers.
        let mut insertion = self
            .graph
            .begin_insertion(id, hash(name, HashSeed(0)), width);
        while !self
            .graph
            .insert(&mut insertion, &self.elements, usize::MAX)
        {}
        is_new
    }

    /// Removes an element.
    pub fn remove(&mut self, name: &[u8]) -> Option<Element> {
        let (id, element) = self.leave(name)?;
        self.graph.remove(id, &self.elements);
        Some(element)
    }

    fn leave(&mut self, name: &[u8]) -> Option<(u32, Element)> {
        let (id, element) = self.elements.roster.remove(name)?;
        self.bytes -= element.allocated();
        self.described -= usize::from(!element.attributes.is_empty());
        Some((id, element))
    }

    /// Runs a change that concerns only the element `name`, and returns the means to undo it.
    pub fn record(&mut self, name: &[u8], change: impl FnOnce(&mut Self)) -> FormerElement {
        let element = self.find(name).map(|node| node.element.clone());
        self.graph.begin_journal();
        change(self);
        FormerElement {
            element,
            journal: self.graph.end_journal(),
        }
    }

    /// Reverses a change. Invariant: all later ones have been reversed.
    pub fn restore(&mut self, name: &[u8], former: FormerElement) {
        self.leave(name);
        if let Some(element) = former.element {
            // It gets its former id, as the roster reuses the last freed one first.
            self.enter(name, element);
        }
        self.graph.rewind(former.journal);
    }

    /// Replaces the attributes of an element, if it exists.
    pub fn describe(&mut self, name: &[u8], attributes: &[u8]) {
        let roster = &mut self.elements.roster;
        if let Some(element) = roster.find(name).and_then(|id| roster.get_mut(id)) {
            let former = std::mem::replace(&mut element.attributes, attributes.into());
            self.bytes = self.bytes + block_bytes(attributes.len()) - block_bytes(former.len());
            self.described = self.described + usize::from(former.is_empty())
                - usize::from(attributes.is_empty());
        }
    }

    /// Continues the point-in-time read. Returns true if there is more; otherwise the read has ended.
    pub fn read_past(&mut self, reader: &mut dyn FnMut(&VectorSet, Piece<'_>)) -> bool {
        if let Some(len) = self.past_len.take() {
            reader(self, Piece::Begin(len));
        }
        for _ in 0..16 {
            let Some((id, name, element)) = self.elements.roster.read_past() else {
                self.end_past_read();
                return false;
            };
            let links = std::iter::from_fn(|| self.graph.links.read_past())
                .find(|it| it.0 == id)
                .expect("each element has a node")
                .1;
            reader(
                self,
                Piece::Node(Node {
                    id,
                    name: &name,
                    element: &element,
                    links: &links,
                }),
            );
        }
        true
    }
}

impl Collection for VectorSet {
    fn len(&self) -> usize {
        self.elements.roster.len()
    }

    fn encoding(&self) -> Encoding {
        Encoding::Raw
    }

    fn allocated(&self) -> usize {
        size_class(size_of::<Self>())
            + self.bytes
            + self.form().projection.len()
            + self.elements.roster.allocated()
            + self.graph.allocated()
    }

    fn release_some(&mut self, elements: usize) -> bool {
        self.graph.release_some(elements) && self.elements.roster.release_some(elements)
    }

    fn defrag(&mut self, cursor: u64, mover: &mut Mover<'_>) -> u64 {
        self.elements.roster.change_some(cursor, |element| {
            mover.slice(&mut element.vector.bytes);
            mover.slice(&mut element.attributes);
        })
    }

    fn past_reads(&self) -> Option<&dyn PastReads> {
        Some(self)
    }

    fn past_reads_mut(&mut self) -> Option<&mut dyn PastReads> {
        Some(self)
    }
}

impl PastReads for VectorSet {
    fn begin_past_read(&mut self) {
        if self.past_read_left().is_none() {
            self.past_len = Some(self.len());
            let bytes = self.allocated();
            self.elements.roster.begin_past_read_of(bytes);
            self.graph.links.begin_past_read();
        }
    }

    fn past_read_left(&self) -> Option<usize> {
        self.elements.roster.past_read_left()
    }

    fn past_bytes(&self) -> usize {
        self.elements.roster.past_bytes()
    }

    fn end_past_read(&mut self) {
        self.past_len = None;
        self.elements.roster.end_past_read();
        self.graph.links.end_past_read();
    }
}
