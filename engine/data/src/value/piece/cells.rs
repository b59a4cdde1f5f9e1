//! The cells of sketches and Bloom filters on a disk. Each block is a piece.

use std::any::Any;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use sketches::{BLOCK_BYTES, ColdBlock, Pages, Sketch};

use super::{
    ColdNode, Copies, Divisible, Kind, Middle, Piece, STEP, Shedder, Stored, WINDOW, Wants,
};

static ZEROS: [u8; BLOCK_BYTES] = [0; BLOCK_BYTES];

/// The piece of a blank block, which takes no room on the disk. Commands wait for it like for any piece. Otherwise a pipeline of
/// short writes could fill a new sketch's whole size within one tick.
struct Blank;

impl Stored for Blank {
    fn read(&self) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        Kind::Plain.encode(&ZEROS, &mut bytes);
        Ok(bytes)
    }
}

#[derive(Debug)]
struct Block {
    node: ColdNode,
    is_blank: bool,
}

impl Block {
    fn of(block: &dyn ColdBlock<u8>) -> &Block {
        let block: &dyn Any = block;
        block
            .downcast_ref()
            .expect("only this module makes cold blocks")
    }

    fn at(cells: &Pages<u8>, number: usize) -> Option<&Block> {
        Some(Block::of(&**cells.cold_block(number)?))
    }
}

impl ColdBlock<u8> for Block {
    fn is_loaded(&self) -> bool {
        self.node.is_loaded()
    }

    fn elements(&self) -> &[u8] {
        if self.is_blank {
            &ZEROS
        } else {
            self.node.contents().bytes()
        }
    }

    fn read(&self) -> io::Result<Vec<u8>> {
        let node = Copies::default().readable(&self.node);
        node.load_blocking()?;
        Ok(node.contents().bytes().to_vec())
    }
}

/// The node of a block that is on the disk.
fn stored_node(cells: &Pages<u8>, number: usize) -> Option<&ColdNode> {
    Block::at(cells, number)
        .filter(|block| !block.is_blank)
        .map(|block| &block.node)
}

/// For a reader that passes through its own clone of cells, and has come to `at`. Drops the block that the reader has left, and returns
/// the piece that it has to load. Other clones don't share that piece.
pub fn advance_reader(cells: &mut Pages<u8>, at: usize) -> Option<Arc<Piece>> {
    if !cells.has_pieces() || !at.is_multiple_of(BLOCK_BYTES) {
        return None;
    }
    let number = at / BLOCK_BYTES;
    let is_lacking = stored_node(cells, number).is_some_and(|node| !node.is_loaded());
    let mut renew = |number| {
        let node = stored_node(cells, number)?.unloaded();
        let piece = node.piece.clone();
        cells.set_cold(
            number,
            Arc::new(Block {
                node,
                is_blank: false,
            }),
        );
        Some(piece)
    };
    if number > 0 {
        renew(number - 1);
    }
    if is_lacking { renew(number) } else { None }
}

impl Divisible for Pages<u8> {
    fn has_pieces(&self) -> bool {
        self.cold_blocks() > 0
    }

    fn cold_nodes(&self, position: u64) -> Box<dyn Iterator<Item = Option<&ColdNode>> + '_> {
        Box::new(
            (position as usize / BLOCK_BYTES..self.blocks())
                .map(|number| stored_node(self, number)),
        )
    }

    fn middle(&self, largest: usize) -> Middle {
        Middle::Hot(if largest < BLOCK_BYTES {
            0
        } else {
            self.blocks() * BLOCK_BYTES
        })
    }

    fn shed(&mut self, next: &mut u64, shedder: &mut Shedder<'_>) -> bool {
        let mut written = 0;
        for number in (*next as usize / BLOCK_BYTES..self.blocks()).take(WINDOW) {
            let range = number * BLOCK_BYTES..(number + 1) * BLOCK_BYTES;
            *next = range.end as u64;
            let replacement = if let Some(block) = Block::at(self, number) {
                shedder
                    .unload_alone(&block.node)
                    .map(|node| Block { node, ..*block })
            } else if shedder.largest < BLOCK_BYTES {
                None
            } else if self.is_blank(range.clone()) {
                shedder.freed += BLOCK_BYTES;
                Some(Block {
                    node: ColdNode::alone(Arc::new(Blank), BLOCK_BYTES),
                    is_blank: true,
                })
            } else {
                written += BLOCK_BYTES;
                Some(Block {
                    node: shedder.write_alone(Kind::Plain, &self.read(range)),
                    is_blank: false,
                })
            };
            if let Some(block) = replacement {
                self.set_cold(number, Arc::new(block));
            }
            if written >= STEP {
                break;
            }
        }
        *next as usize / BLOCK_BYTES < self.blocks()
    }
}

impl Copies {
    /// A range of cells within one block. Invariant: no copy is [lacking](Copies::lacking) there.
    pub fn cells(&mut self, cells: &Pages<u8>, range: Range<usize>) -> Vec<u8> {
        match stored_node(cells, range.start / BLOCK_BYTES) {
            Some(node) => self.readable(node).contents().bytes()[range.start % BLOCK_BYTES..]
                [..range.len()]
                .to_vec(),
            None => cells.read(range),
        }
    }
}

impl Wants {
    /// Names the pieces of a range, which may reach beyond the cells.
    pub fn need_cells(&mut self, cells: &Pages<u8>, range: Range<usize>) {
        let numbers =
            range.start / BLOCK_BYTES..range.end.div_ceil(BLOCK_BYTES).min(cells.blocks());
        for block in numbers.filter_map(|number| Block::at(cells, number)) {
            self.need_cold(&block.node);
        }
    }

    /// Names the pieces that `run` touches in a clone of a sketch. Missing cells seem blank to it, so the next round may name more.
    pub fn rehearse<S: Sketch + Clone>(&mut self, sketch: &S, run: impl FnOnce(&mut S)) {
        let mut clone = sketch.clone();
        clone.cells_mut().begin_rehearsal();
        run(&mut clone);
        for block in clone.cells().touched_blocks() {
            self.need_cold(&Block::of(&*block).node);
        }
    }
}
