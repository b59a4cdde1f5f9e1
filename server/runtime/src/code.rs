//! Releases the memory of the program's code and constants after the start: much of it runs only once, but the kernel keeps counting it as
//! resident.
//!
//! Both are mapped from files and never written, so released pages are read again from the page cache when they are needed.

use rustix::mm::Advice;

/// Releases the resident pages of all code and constants. To be called when the start is complete.
pub fn release() {
    simulated!();
    // Without /proc nothing is released.
    let maps = std::fs::read_to_string("/proc/self/maps").unwrap_or_default();
    for (start, len) in unchanged(&maps) {
        let start = std::ptr::with_exposed_provenance_mut(start);
        // SAFETY: a private, read-only mapping of a file: its pages always have the contents of the file. It still exists, as
        // no library is ever unloaded.
        let _ = unsafe { rustix::mm::madvise(start, len, Advice::LinuxDontNeed) };
    }
}

/// A line of proc_pid_maps(5) for a file: `start-end r-xp offset device inode /path`.
struct Mapping<'a> {
    start: usize,
    end: usize,
    permissions: &'a str,
    offset: usize,
    path: &'a str,
}

impl<'a> Mapping<'a> {
    fn parse(line: &'a str) -> Option<Self> {
        let number = |word| usize::from_str_radix(word, 16).ok();
        let mut words = line.split_ascii_whitespace();
        let (start, end) = words.next()?.split_once('-')?;
        Some(Mapping {
            start: number(start)?,
            end: number(end)?,
            permissions: words.next()?,
            offset: number(words.next()?)?,
            path: &line[line.find('/')?..],
        })
    }
}

/// Addresses and lengths of the mappings that have the contents of their files for good.
///
/// These are code, and the read-only segment before it, which has constants and the loader's tables. Later read-only segments may
/// have been relocated before they were protected. Other files may be mapped only for a moment, while a library is loaded.
fn unchanged(maps: &str) -> Vec<(usize, usize)> {
    let all: Vec<_> = maps.lines().filter_map(Mapping::parse).collect();
    let code = all.iter().filter(|it| it.permissions == "r-xp");
    let with_tables = |code: &Mapping<'_>| {
        let first = all
            .iter()
            .find(|it| it.end == code.start && it.path == code.path);
        let first = first.filter(|it| (it.permissions, it.offset) == ("r--p", 0));
        let start = first.map_or(code.start, |first| first.start);
        (start, code.end.saturating_sub(start))
    };
    code.map(with_tables).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unchanged_mappings_of_files_are_released() {
        let maps = "\
            1000-3000 r--p 00000000 fe:00 77 /usr/bin/darter
            3000-4000 r-xp 00002000 fe:00 77 /usr/bin/darter
            4000-5000 r--p 00003000 fe:00 77 /usr/bin/darter
            5000-6000 rw-p 00004000 fe:00 77 /usr/bin/darter
            6000-7000 r--p 00000000 fe:00 78 /etc/ld.so.cache
            7000-8000 r-xp 00000000 fe:00 79 /lib/one.so
            8000-9000 rw-p 00000000 fe:00 80 /lib/other.so
            9000-a000 r-xp 00001000 fe:00 80 /lib/other.so
            a000-b000 r-xp 00000000 00:00 0 [vdso]
            b000-c000 r-xp 00000000 00:00 0
            ";
        let expected = [(0x1000, 0x3000), (0x7000, 0x1000), (0x9000, 0x1000)];
        assert_eq!(unchanged(maps), expected);
    }

    #[test]
    fn released_code_still_runs() {
        release();
        let text: Vec<String> = (0..3).map(|number: i32| number.to_string()).collect();
        assert_eq!(text.join(","), "0,1,2");
    }
}
