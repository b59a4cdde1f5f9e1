//! Arrays.

/// To come.
#[derive(Clone, Debug, Default)]
pub struct Array;

impl super::paged::PagedType for Array {
    fn parts(&self) -> usize {
        0
    }
    fn heap_bytes(&self) -> usize {
        0
    }
    fn release_parts(&mut self, _: usize) -> bool {
        true
    }
    fn move_parts(&mut self, _: u64, _: &mut crate::defrag::Mover<'_>) -> u64 {
        0
    }
    fn describe(&self, _: &mut dyn FnMut(&[u8])) -> std::io::Result<()> {
        Ok(())
    }
}
