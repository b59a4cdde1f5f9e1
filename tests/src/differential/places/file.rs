//! Reads `tests/data/command_places.txt`, whose first lines explain its format.

use engine::resp::words::split;
use regex::Regex;

use crate::differential::call::Call;
use crate::differential::promise::Promise;

#[derive(Default)]
pub(super) struct File {
    pub reset: Vec<Call>,
    pub cases: Vec<Case>,
    /// Full names of the rows that have a reason instead of a case.
    pub exempt: Vec<String>,
}

/// The lines of a paragraph that apply to its later cases.
#[derive(Clone, Default)]
pub(super) struct Setting {
    pub given: Vec<Call>,
    pub other: Vec<Call>,
    pub observers: Vec<Call>,
    pub options: Option<Vec<&'static str>>,
    pub is_unframed: bool,
}

pub(super) struct Case {
    pub setting: Setting,
    pub call: Call,
    pub is_refused: bool,
}

pub(super) fn read() -> File {
    let mut file = File::default();
    let mut setting = Setting::default();
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/data/command_places.txt");
    let text: &str = std::fs::read_to_string(path)
        .expect("the file of cases exists")
        .leak();
    for line in text.lines() {
        let (keyword, rest) = line.split_once(' ').unwrap_or((line, ""));
        let calls = rest.split(" ; ").map(call);
        match keyword {
            "#" => {}
            "" => setting = Setting::default(),
            "reset" => file.reset.extend(calls),
            "given" => setting.given.extend(calls),
            "other" => setting.other.extend(calls),
            "observe" => setting.observers = calls.collect(),
            "restart" => setting.options = Some(rest.split_whitespace().collect()),
            "unframed" if !rest.is_empty() => setting.is_unframed = true,
            "case" | "refused" => file.cases.extend(calls.map(|call| Case {
                setting: setting.clone(),
                call,
                is_refused: keyword == "refused",
            })),
            "exempt" => {
                let (names, _) = rest.split_once(": ").expect("a reason follows the names");
                file.exempt.extend(names.split(' ').map(String::from));
            }
            _ => panic!("malformed line: {line}"),
        }
    }
    file
}

fn call(text: &str) -> Call {
    let (command, promise) = match text.split_once(" => ") {
        None => (text, Promise::Exact),
        Some((command, "any")) => (command, Promise::Success),
        Some((command, "unordered")) => (command, Promise::Unordered),
        Some((command, pattern)) => (
            command,
            Promise::Matches(Regex::new(pattern).expect("the pattern is valid")),
        ),
    };
    let words = split(command.as_bytes()).unwrap_or_else(|_| panic!("unbalanced quotes: {text}"));
    Call {
        words,
        keys: 0,
        promise,
    }
}
