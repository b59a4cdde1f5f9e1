//! Process title, which `ps` and `top` show in place of the command line: `darter 127.0.0.1:6379`.
//!
//! ```text
//! memory of the process at its start:  | argument 0 | argument 1 | .. | variable 0 | variable 1 | .. |
//!                                      | title 0 0 0 .. 0 1                                       0  |
//! ```
//! The kernel shows the memory in which the arguments began. If their last byte is not zero, the kernel expects a title, which
//! ends at its first zero.

use config::Settings;
use std::ops::Range;
use std::sync::OnceLock;

/// Memory for the process title: that of the command line and the environment.
#[derive(Debug)]
struct TitleArea {
    /// Address range of the arguments and variables.
    whole: Range<usize>,
    /// Address of the last byte of the arguments.
    mark: usize,
    /// Name by which the program was started.
    program: String,
    is_sentinel: bool,
}

static PLACE: OnceLock<Option<TitleArea>> = OnceLock::new();

/// Enables [`show`].
///
/// # Safety
/// The process has a single thread, and holds no pointers to its original arguments and environment variables.
pub unsafe fn prepare(program: &str, is_sentinel: bool) {
    let place = find(program, is_sentinel);
    if place.is_some() {
        for (name, value) in std::env::vars_os() {
            // SAFETY: the caller guarantees that no other thread reads variables. The C library stores a changed variable
            // elsewhere, so none remains in the memory for titles.
            unsafe { std::env::set_var(name, value) };
        }
    }
    let _ = PLACE.set(place);
}

/// Finds the memory for titles. None if the system does not report it.
fn find(program: &str, is_sentinel: bool) -> Option<TitleArea> {
    let stat = std::fs::read_to_string("/proc/self/stat").ok()?;
    // The process name comes first and may contain any character. The fields after it are counted from 3; those of the
    // arguments are 48 and 49, those of the variables 50 and 51.
    let fields = stat.rsplit_once(") ")?.1.split_ascii_whitespace();
    let numbers: Vec<usize> = fields.skip(45).take(4).flat_map(str::parse).collect();
    let [start, arguments_end, variables, end] = numbers[..] else {
        return None;
    };
    let is_usual =
        start > 0 && start < arguments_end && arguments_end == variables && variables <= end;
    is_usual.then(|| TitleArea {
        whole: start..end,
        mark: arguments_end - 1,
        program: program.to_owned(),
        is_sentinel,
    })
}

/// Shows the title according to `proc-title-template`, truncated to the available memory. Does nothing without [`prepare`].
pub fn show(settings: &Settings, file: &str) {
    let Some(Some(place)) = PLACE.get() else {
        return;
    };
    let mode = match (place.is_sentinel, settings.cluster.enabled) {
        (true, _) => "[sentinel]",
        (false, true) => "[cluster]",
        (false, false) => "",
    };
    write(place, &expand(settings, &place.program, mode, file));
}

/// Shows this text as the title. Does nothing without [`prepare`].
pub fn show_text(title: &str) {
    if let Some(Some(place)) = PLACE.get() {
        write(place, title);
    }
}

fn write(place: &TitleArea, title: &str) {
    let room = place.whole.len() - 1;
    let title = &title.as_bytes()[..title.len().min(room)];
    let mut bytes = vec![0; place.whole.len()];
    bytes[..title.len()].copy_from_slice(title);
    // Without variables, the last byte of the arguments is the last byte of all.
    if let Some(mark) = bytes[..room].get_mut(place.mark - place.whole.start) {
        *mark = (*mark).max(1);
    }
    // SAFETY: this memory belongs to the process for its whole life, is writable and has this length. No Rust or C code refers
    // to it any more, see `prepare`. The last byte stays zero.
    unsafe {
        let start = std::ptr::with_exposed_provenance_mut::<u8>(place.whole.start);
        std::ptr::copy_nonoverlapping(bytes.as_ptr(), start, bytes.len());
    }
}

/// Expands the variables of the template.
fn expand(settings: &Settings, program: &str, mode: &str, file: &str) -> String {
    let network = &settings.network;
    let socket = network.unixsocket.as_ref().map(ToString::to_string);
    let socket = socket.unwrap_or_default();
    let address = match (settings.main_port(), network.bind.0.first()) {
        (0, _) => format!("unixsocket:{socket}"),
        (port, address) => format!("{}:{port}", address.map_or("*".into(), ToString::to_string)),
    };
    let (port, tls_port) = (network.port.to_string(), settings.tls.port.to_string());
    let variables = [
        ("{title}", program),
        ("{listen-addr}", &address),
        ("{server-mode}", mode),
        ("{port}", &port),
        ("{tls-port}", &tls_port),
        ("{unixsocket}", &socket),
        ("{config-file}", file),
    ];
    let template = settings.general.proc_title_template.to_string();
    let mut title = String::new();
    let mut rest = template.as_str();
    while !rest.is_empty() {
        let known = variables.iter().find(|(name, _)| rest.starts_with(name));
        let (taken, text) = match known {
            Some((name, value)) => (name.len(), *value),
            None => {
                let letter = rest.chars().next().map_or(1, char::len_utf8);
                (letter, &rest[..letter])
            }
        };
        title.push_str(text);
        rest = &rest[taken..];
    }
    title.trim_matches(' ').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn titles_follow_the_template() {
        let mut settings = Settings::default();
        assert_eq!(expand(&settings, "darter", "", ""), "darter *:6379");
        settings.network.bind.0 = vec!["127.0.0.1".into()];
        settings.network.port = 7000;
        settings.general.proc_title_template =
            "{config-file} é {port}{tls-port} {unixsocket}".into();
        assert_eq!(
            expand(&settings, "darter", "", "/a.conf"),
            "/a.conf é 70000"
        );
        settings.network.port = 0;
        settings.network.unixsocket = Some("/s".into());
        settings.general.proc_title_template = "{title} {listen-addr}".into();
        assert_eq!(expand(&settings, "{port}", "", ""), "{port} unixsocket:/s");
    }
}
