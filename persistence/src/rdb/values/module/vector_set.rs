//! Vector sets with their graphs, type `vectorset` in encoding 0. Floats are the bits of an `f32`.
//!
//! ```text
//! set    dimensions | count | M << 8, plus quantization | flags | flag 1: inputs, matrix | node ..
//! node   name | flag 2: attributes | vector | number of further fields | id | 1 << 24, plus level
//!        | layer .. | range << 32, plus norm
//! layer  links | room | id .. | with that 1: distance of the longest link << 32, plus its place
//! ```

use std::collections::HashMap;
use std::ops::Bound;

use engine::nearest::{Links, Near};
use engine::value::collection::Collection;
use engine::value::vector_set::{
    DEFAULT_DEGREE, Element, Form, MAX_DIMENSIONS, Node, Piece, Quantization, Vector, VectorSet,
};

use super::*;

pub(super) const TYPE: u64 = 0xbde7_2da2_bb1e_b400;
const HAS_PROJECTION: u64 = 1;
const HAS_ATTRIBUTES: u64 = 2;

fn write_head(set: &VectorSet, len: usize, writer: &mut Writer<'_>) {
    let (form, is_projected) = (set.form(), set.form().inputs() > 0);
    writer.number(TYPE);
    for number in [
        form.dimensions,
        len,
        set.graph().degree() << 8 | form.quantization as usize,
    ] {
        write_number(number as u64, writer);
    }
    write_number(
        HAS_ATTRIBUTES | if is_projected { HAS_PROJECTION } else { 0 },
        writer,
    );
    if is_projected {
        write_number(form.inputs() as u64, writer);
        write_string(&form.projection, writer);
    }
}

fn write_node(
    set: &VectorSet,
    Node {
        id,
        name,
        element,
        links,
    }: Node<'_>,
    writer: &mut Writer<'_>,
) {
    let (vector, pair) = (&element.vector, |high: f32, low: u32| {
        u64::from(high.to_bits()) << 32 | u64::from(low)
    });
    let mut numbers = vec![u64::from(id) + 1, 1 << 24 | links.level() as u64];
    for (layer, others) in (0..=links.level()).map(|it| (it, links.layer(it))) {
        // Redis only uses the longest link as a hint, so a neighbour may have changed since the cut.
        let length = |(id, place): (&u32, u32)| {
            Some(Near::new(
                set.form().distance(vector, &set.node(*id)?.element.vector),
                place,
            ))
        };
        let longest = others.iter().zip(0..).filter_map(length).max();
        numbers
            .extend([others.len(), set.graph().room(layer).max(others.len())].map(|it| it as u64));
        numbers.extend(others.iter().map(|id| u64::from(*id) + 1));
        numbers.push(longest.map_or(0, |it| pair(it.distance(), it.id())));
    }
    numbers.push(pair(vector.range, vector.norm.to_bits()));
    for string in [name, &element.attributes, &vector.bytes] {
        write_string(string, writer);
    }
    write_number(numbers.len() as u64, writer);
    numbers
        .into_iter()
        .for_each(|number| write_number(number, writer));
}

pub(in crate::rdb::values) fn write(set: &VectorSet, writer: &mut Writer<'_>) {
    write_head(set, set.len(), writer);
    set.from(Bound::Unbounded)
        .for_each(|node| write_node(set, node, writer));
    writer.number(END);
}

/// Writes the next piece of the point-in-time read. Returns true if more follow.
pub(in crate::rdb::values) fn write_some(set: &mut VectorSet, writer: &mut Writer<'_>) -> bool {
    let has_more = set.read_past(&mut |set, piece| match piece {
        Piece::Begin(len) => write_head(set, len, writer),
        Piece::Node(node) => write_node(set, node, writer),
    });
    if !has_more {
        writer.number(END);
    }
    has_more
}

pub(super) fn read(reader: &mut Reader<'_>) -> Result<VectorSet, Fault> {
    let fault = reader.fault(FaultKind::Module);
    let [dimensions, len, options, flags] = [
        read_number(reader)?,
        read_number(reader)?,
        read_number(reader)?,
        read_number(reader)?,
    ];
    let quantization = *[Quantization::None, Quantization::Bytes, Quantization::Bits]
        .get(usize::from(options as u8))
        .ok_or(fault)?;
    let (inputs, projection) = if flags & HAS_PROJECTION != 0 {
        (read_number(reader)?, read_string(reader)?.into())
    } else {
        Default::default()
    };
    let form = Form {
        dimensions: dimensions as usize,
        quantization,
        projection,
    };
    if !(1..=MAX_DIMENSIONS).contains(&form.dimensions)
        || inputs.checked_mul(4 * dimensions) != Some(form.projection.len() as u64)
    {
        return Err(fault);
    }
    let (mut elements, mut layers, mut places) = (Vec::new(), Vec::new(), HashMap::new());
    for place in 0..u32::try_from(len).map_err(|_| fault)? {
        let name = read_string(reader)?.into_owned();
        let attributes = if flags & HAS_ATTRIBUTES != 0 {
            read_string(reader)?.into()
        } else {
            Box::default()
        };
        let bytes = read_string(reader)?.into();
        let numbers = (0..read_number(reader)?)
            .map(|_| read_number(reader))
            .collect::<Result<Vec<_>, _>>()?;
        let [id, ref middle @ .., sizes] = numbers[..] else {
            return Err(fault);
        };
        let vector = Vector {
            bytes,
            norm: f32::from_bits(sizes as u32),
            range: f32::from_bits((sizes >> 32) as u32),
        };
        places.insert(id, place);
        elements.push((name, Element { vector, attributes }));
        layers.push(middle.to_vec());
    }
    let links = layers
        .into_iter()
        .map(|it| links(&it, &places))
        .collect::<Option<_>>()
        .ok_or(fault)?;
    let degree = Some(usize::from((options >> 8) as u16))
        .filter(|it| *it > 0)
        .unwrap_or(DEFAULT_DEGREE);
    let set = VectorSet::of_nodes(form, degree, elements, links).ok_or(fault)?;
    Some(set)
        .filter(|it| !it.is_empty())
        .ok_or(reader.fault(FaultKind::Empty))
}

/// Reads the level and the layers of a node.
fn links(mut numbers: &[u64], places: &HashMap<u64, u32>) -> Option<Links> {
    let head = *numbers.split_off_first()?;
    let layer = |_| {
        let count = numbers.split_off(..2)?[0] as usize;
        let others = numbers.split_off(..count)?;
        numbers.split_off(..usize::from(head >> 24 > 0))?;
        others.iter().map(|id| places.get(id).copied()).collect()
    };
    Links::new((0..=head as u8).map(layer).collect::<Option<_>>()?)
}
