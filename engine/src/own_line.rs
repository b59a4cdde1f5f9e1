//! Keeps a shared value out of the cache lines of its neighbours.

/// A value in cache lines of its own. Otherwise each write to it would cost all cores a miss on the fields that lie beside it.
#[derive(Debug, Default)]
#[repr(align(64))]
pub struct OwnLine<T>(T);

impl<T> std::ops::Deref for OwnLine<T> {
    type Target = T;

    #[inline]
    fn deref(&self) -> &T {
        &self.0
    }
}
