//! Point-in-time read of a document: prints a copy of it in steps. A snapshot stores the length of the text first, so there are
//! two passes, of which the first only counts.

use std::sync::Arc;

use super::tree::Tree;
use super::view::Children;
use super::{Json, Kind, Node, Printer, Style};

/// Approximate number of bytes that a step prints.
const STEP_BYTES: usize = if cfg!(test) { 64 } else { 16 << 10 };

/// What the reader receives.
#[derive(Clone, Copy, Debug)]
pub enum Piece<'a> {
    /// Length of the whole text in bytes. It comes first.
    Length(usize),
    /// The next bytes of the text.
    Text(&'a [u8]),
}

#[derive(Debug)]
pub(super) struct Past {
    pub(super) root: Node,
    /// The open trees, each with the position of its next item. Empty between the passes.
    open: Vec<(Arc<Tree>, usize)>,
    printer: Printer<'static>,
    /// Bytes so far, during the first pass.
    counted: Option<usize>,
}

impl Past {
    pub(super) fn new(root: Node) -> Past {
        let printer = Printer::new(Style::default(), usize::MAX);
        Past {
            root,
            open: Vec::new(),
            printer,
            counted: Some(0),
        }
    }

    /// Takes a step. Returns true if more follow.
    pub(super) fn read(&mut self, reader: &mut dyn FnMut(Piece<'_>)) -> bool {
        self.printer.text.clear();
        if self.open.is_empty() {
            self.open.extend(enter(self.root.view(), &mut self.printer));
        }
        while !self.open.is_empty() && self.printer.text.len() < STEP_BYTES {
            self.print_some();
        }
        let Some(counted) = &mut self.counted else {
            reader(Piece::Text(&self.printer.text));
            return !self.open.is_empty();
        };
        *counted += self.printer.text.len();
        if self.open.is_empty() {
            reader(Piece::Length(*counted));
            self.counted = None;
        }
        true
    }

    /// Continues the innermost tree up to its end, the next tree in it, or the end of the step.
    fn print_some(&mut self) {
        let Some((tree, position)) = self.open.last_mut() else {
            return;
        };
        for (name, value) in Children::of_tree(tree, *position) {
            *position += 1;
            if tree.kind == Kind::String {
                self.printer.escape(&value.string().unwrap_or_default());
            } else {
                self.printer.item(tree.kind, name);
                if let Some(inner) = enter(value, &mut self.printer) {
                    return self.open.push(inner);
                }
            }
            if self.printer.text.len() >= STEP_BYTES {
                return;
            }
        }
        self.printer.end(tree.kind);
        self.open.pop();
    }
}

/// Prints a packed value, or opens a tree.
fn enter(value: Json<'_>, printer: &mut Printer<'_>) -> Option<(Arc<Tree>, usize)> {
    let Json::Tree(tree) = value else {
        printer.value(value);
        return None;
    };
    printer.begin(tree.kind);
    Some((Arc::clone(tree), 0))
}
