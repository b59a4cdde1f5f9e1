//! Releases the memory of the program's code and constants after the start: much of it runs only once, but the kernel keeps counting it as
//! resident.
//!
//! Both are mapped from files and never written, so released pages are read again from the page cache when they are needed.

use std::path::Path;

use rustix::mm::Advice;

/// Releases the resident pages of all code and constants. To be called when the start is complete: of 5 MB, a running server needs 3.
pub fn release() {
    // Without /proc nothing is released.
    let maps = std::fs::read_to_string("/proc/self/maps").unwrap_or_default();
    let program = std::env::current_exe().unwrap_or_default();
    for (start, len) in maps.lines().filter_map(|line| mapping(line, &program)) {
        let start = std::ptr::with_exposed_provenance_mut(start);
        // SAFETY: a private, read-only mapping of a file: its pages always have the contents of the file. It still exists, as
        // no library is ever unloaded.
        let _ = unsafe { rustix::mm::madvise(start, len, Advice::LinuxDontNeed) };
    }
}

/// Address and length of an unchanged mapping of a file, from a line of proc_pid_maps(5): `start-end r-xp offset device inode
/// /path`. None for other mappings.
///
/// These are code, and the read-only segment at the start of `program`, which has its constants and the loader's tables. Later
/// read-only segments may have been relocated before they were protected. Other files may be mapped only for a moment, while a
/// library is loaded.
fn mapping(line: &str, program: &Path) -> Option<(usize, usize)> {
    let mut words = line.split_ascii_whitespace();
    let (start, end) = words.next()?.split_once('-')?;
    let path = Path::new(&line[line.find('/')?..]);
    let is_unchanged = match (words.next()?, words.next()?) {
        ("r-xp", _) => true,
        ("r--p", "00000000") => path == program,
        _ => false,
    };
    let address = |word| usize::from_str_radix(word, 16).ok();
    let (start, end) = (address(start)?, address(end)?);
    is_unchanged.then(|| (start, end.saturating_sub(start)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unchanged_mappings_of_files_are_released() {
        let lines = [
            (
                "1000-3000 r-xp 00001000 fe:00 77 /usr/bin/darter",
                Some((0x1000, 0x2000)),
            ),
            ("1000-3000 rw-p 00001000 fe:00 77 /usr/bin/darter", None),
            ("1000-3000 r--p 00001000 fe:00 77 /usr/bin/darter", None),
            (
                "1000-3000 r--p 00000000 fe:00 77 /usr/bin/darter",
                Some((0x1000, 0x2000)),
            ),
            ("1000-3000 r--p 00000000 fe:00 78 /etc/ld.so.cache", None),
            ("7fff0000-7fff1000 r-xp 00000000 00:00 0 [vdso]", None),
            ("1000-3000 r-xp 00000000 00:00 0", None),
            ("", None),
        ];
        for (line, expected) in lines {
            assert_eq!(
                mapping(line, Path::new("/usr/bin/darter")),
                expected,
                "{line}"
            );
        }
    }

    #[test]
    fn released_code_still_runs() {
        release();
        let text: Vec<String> = (0..3).map(|number: i32| number.to_string()).collect();
        assert_eq!(text.join(","), "0,1,2");
    }
}
