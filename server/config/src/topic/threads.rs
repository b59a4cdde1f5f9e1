//! Cores and other threads.

use rustix::thread::CpuSet;

use crate::value::{Kind, Reason, Text, Value, ValueLine, choice, single};
use data::resp::words::quote;

choice! {
    /// Kernel interface for sockets.
    pub enum IoBackend {
        /// io_uring where the kernel allows it, otherwise epoll.
        Auto = "auto",
        /// io_uring; the server does not start without it.
        IoUring = "io_uring",
        /// epoll.
        Epoll = "epoll",
    }
}

topic! {
    /// Cores and other threads.
    pub struct Threads in threads {
        /// Number of cores: threads that can serve clients and hold keys. 0 uses one for each available processor, or fewer in a
        /// container with little memory.
        cores: u16 = 0, "cores", Kind::Integer(0, 1024), [IMMUTABLE | DARTER];
        /// Number of cores that serve clients; 0 uses as few as the load allows.
        serving_cores: u16 = 0, "serving-cores", Kind::Integer(0, 1024), [DARTER];
        /// Number of cores that hold the keys; 0 follows the load, or `serving-cores` if that is set.
        holding_cores: u16 = 0, "holding-cores", Kind::Integer(0, 1024), [DARTER];
        /// Kernel interface for sockets: io_uring, epoll, or auto for io_uring with epoll on cores for which the kernel
        /// refuses it.
        io_backend: IoBackend = IoBackend::Auto, "io-backend", Kind::Choice(IoBackend::WORDS), [IMMUTABLE | DARTER];
        /// Number of threads for reading and writing sockets.
        io_threads: u8 = 1, "io-threads", Kind::Integer(1, 128), [IMMUTABLE],
            ignored "every core serves its own sockets; see cores";
        /// Uses these threads for reading, too.
        io_threads_do_reads: bool = false, "io-threads-do-reads", Kind::Switch, [IMMUTABLE],
            ignored "every core serves its own sockets; see cores";
        /// Processors of the cores, as in 0,2,8-14:3. Each core is pinned to one of them; by default the system places the
        /// cores. Only these processors count as available.
        server_cpulist: ProcessorList = ProcessorList::default(), "server_cpulist",
            Kind::Special("processor,from-to:step,.."), [IMMUTABLE];
        /// Processors of the background threads, such as those for the append-only file, the tier and TLS handshakes.
        bio_cpulist: Option<Text> = None, "bio_cpulist", Kind::Text, [IMMUTABLE];
        /// Processors of the thread that writes a new base of the append-only file. The cores encode the keys.
        aof_rewrite_cpulist: Option<Text> = None, "aof_rewrite_cpulist", Kind::Text, [IMMUTABLE];
        /// Processors of the thread that writes a snapshot. The cores encode the keys.
        bgsave_cpulist: Option<Text> = None, "bgsave_cpulist", Kind::Text, [IMMUTABLE];
    }
}

/// List of processor numbers, empty by default.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ProcessorList {
    /// Original text.
    text: Text,
    processors: Vec<usize>,
}

impl ProcessorList {
    /// Processor numbers in the order given.
    pub fn processors(&self) -> &[usize] {
        &self.processors
    }
}

impl Value for ProcessorList {
    fn assign(&mut self, words: &[&[u8]], _kind: &Kind) -> Result<(), Reason> {
        let text = Text::from(single(words)?);
        let processors = match text.is_empty() {
            true => Some(Vec::new()),
            false => parse(&text.to_string()),
        };
        let processors =
            processors.ok_or("processors are written by number, as in 0,2,4-7 or 0-7:2")?;
        *self = Self { text, processors };
        Ok(())
    }

    fn show(&self) -> Vec<u8> {
        self.text.show()
    }

    fn lines(&self, _default: &Self, _kind: &Kind) -> Vec<ValueLine> {
        let lines = (!self.text.is_empty()).then(|| ValueLine::needed(quote(self.text.as_bytes())));
        lines.into_iter().collect()
    }
}

/// The processors that the parameter `name` lists for background threads. As in Redis, a malformed list does not prevent the start.
pub fn background_processors(name: &str, list: Option<&Text>) -> Vec<usize> {
    let Some(list) = list.filter(|list| !list.is_empty()) else {
        return Vec::new();
    };
    parse(&list.to_string()).unwrap_or_else(|| {
        tracing::warn!("{name} has no effect: processors are written by number, as in 0,2,4-7");
        Vec::new()
    })
}

/// Parses a list: `0,2,8-14:3` means 0, 2, 8, 11 and 14. None if it is malformed or contains a number that no system has.
fn parse(list: &str) -> Option<Vec<usize>> {
    let ranges: Option<Vec<_>> = list
        .split(',')
        .map(|range| parse_range(range.trim()))
        .collect();
    Some(ranges?.into_iter().flatten().collect())
}

fn parse_range(range: &str) -> Option<impl Iterator<Item = usize> + use<>> {
    let (range, step) = range.split_once(':').unwrap_or((range, "1"));
    let (first, last) = range.split_once('-').unwrap_or((range, range));
    let (first, last, step): (usize, usize, usize) =
        (first.parse().ok()?, last.parse().ok()?, step.parse().ok()?);
    let is_possible = first <= last && last < CpuSet::MAX_CPU && step > 0;
    is_possible.then(|| (first..=last).step_by(step))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn processor_lists_have_the_format_of_redis() {
        assert_eq!(parse("3"), Some(vec![3]));
        assert_eq!(parse("0,2, 8-14:3"), Some(vec![0, 2, 8, 11, 14]));
        assert_eq!(parse("1-3"), Some(vec![1, 2, 3]));
        for wrong in ["", "a", "3-1", "1,", "1-", "0-4:0", "-1", "0-100000"] {
            assert_eq!(parse(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn a_wrong_list_changes_nothing() {
        let (mut list, kind) = (ProcessorList::default(), Kind::Special(""));
        assert!(list.assign(&[b"1-3"], &kind).is_ok());
        assert!(list.assign(&[b"three"], &kind).is_err());
        assert_eq!(
            (list.processors(), list.show()),
            (&[1, 2, 3][..], b"1-3".to_vec())
        );
        assert!(list.assign(&[b""], &kind).is_ok());
        assert_eq!(list, ProcessorList::default());
    }
}
