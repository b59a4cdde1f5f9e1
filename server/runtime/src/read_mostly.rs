//! A value that all cores read often and change seldom. A reader writes only to a cache line of its own core, and does not wait
//! while a change is made.
//!
//! There are two copies. A writer changes the unused one, gives it to each reading core, and then repeats the change on the other.
//! So all cores see a change once it has returned, but not from the same moment on: a [`Cutoff`](crate::cutoff::Cutoff) adds that.

use engine::order::ShardId;
use engine::own_line::OwnLine;
use parking_lot::Mutex;
use std::sync::Arc;

/// The value, and each core's access to it.
#[derive(Debug)]
pub struct ReadMostly<T> {
    copies: Box<OwnLine<Mutex<Copies<T>>>>,
    views: Box<[View<T>]>,
}

/// The copy that a core reads. None before its first read.
type View<T> = OwnLine<Mutex<Option<Arc<T>>>>;

#[derive(Debug, Default)]
struct Copies<T> {
    current: Arc<T>,
    unused: Arc<T>,
    /// The cores that have `current` in their views. The others cost a writer nothing.
    readers: Vec<ShardId>,
}

impl<T: Default> ReadMostly<T> {
    /// The default value, for this number of cores.
    pub fn new(cores: u16) -> Self {
        ReadMostly {
            copies: Box::default(),
            views: (0..cores).map(|_| View::default()).collect(),
        }
    }

    /// Reads the value for `core`. Only its first read may wait for a change.
    #[inline]
    pub fn read<R>(&self, core: ShardId, read: impl FnOnce(&T) -> R) -> R {
        loop {
            if let Some(value) = &*self.views[core.index()].lock() {
                return read(value);
            }
            self.add_reader(core);
        }
    }

    /// Reads the value between two changes, under the lock that all writers share.
    pub fn read_locked<R>(&self, read: impl FnOnce(&T) -> R) -> R {
        read(&self.copies.lock().current)
    }

    /// Changes the value. `change` runs twice, and must have the same effect on both copies.
    pub fn write<R>(&self, change: impl Fn(&mut T) -> R) -> R {
        let copies = &mut *self.copies.lock();
        change(copies.unused_mut());
        std::mem::swap(&mut copies.current, &mut copies.unused);
        for core in &copies.readers {
            *self.views[core.index()].lock() = Some(copies.current.clone());
        }
        change(copies.unused_mut())
    }

    #[cold]
    fn add_reader(&self, core: ShardId) {
        let mut copies = self.copies.lock();
        copies.readers.push(core);
        *self.views[core.index()].lock() = Some(copies.current.clone());
    }

    /// Lets writers skip `core` until it reads again.
    pub fn remove_reader(&self, core: ShardId) {
        let mut copies = self.copies.lock();
        copies.readers.retain(|reader| *reader != core);
        *self.views[core.index()].lock() = None;
    }
}

impl<T> Copies<T> {
    fn unused_mut(&mut self) -> &mut T {
        Arc::get_mut(&mut self.unused).expect("all views have the other copy")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::RefCell;

    #[test]
    fn a_reader_holds_only_the_lock_of_its_own_core() {
        let shared = ReadMostly::<u32>::new(3);
        shared.read(ShardId(1), |_| {
            let locked = Vec::from_iter(shared.views.iter().map(|view| view.is_locked()));
            assert_eq!(locked, [false, true, false]);
            assert!(!shared.copies.is_locked());
        });
    }

    #[test]
    fn reads_go_on_during_a_change_and_never_see_a_part_of_it() {
        let shared = ReadMostly::<u32>::new(2);
        let read = || shared.read(ShardId(1), |value| *value);
        let seen = RefCell::new(vec![read()]);
        shared.write(|value| {
            *value += 1;
            seen.borrow_mut().push(read());
            *value += 1;
        });
        assert_eq!(seen.take(), [0, 0, 2]);
        shared.remove_reader(ShardId(1));
        shared.write(|value| *value += 1);
        assert_eq!(read(), 3);
    }
}
