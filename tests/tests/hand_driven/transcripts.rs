//! Runs all transcripts in `tests/transcripts` on servers with 1, 2 and 7 cores. `TRANSCRIPT=word` selects the files with this
//! word in their path.
//!
//! `tests/transcripts/waiting.tsv`, if it exists, lists transcripts of missing features: path and feature, separated by a tab.
//! The test also fails if a listed transcript succeeds, so that its line is deleted.
//!
//! Every command has a transcript with its name. Subcommands may also be in the file of their container, with an optional
//! suffix after `-` (`client.txt`, `client-list.txt`). The command must occur there.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use darter_tests::hand_driven::with_cold_values;
use darter_tests::transcript::{Action, Transcript, read_all, run};
use engine::command::table::table;

fn waiting(folder: &Path) -> BTreeMap<String, String> {
    let list = std::fs::read_to_string(folder.join("waiting.tsv")).unwrap_or_default();
    let line = |line: &str| {
        let (path, what) = line
            .split_once('\t')
            .unwrap_or_else(|| panic!("no tab in {line:?}"));
        (path.to_owned(), what.to_owned())
    };
    list.lines().map(line).collect()
}

fn name<'t>(transcript: &'t Transcript, folder: &Path) -> std::borrow::Cow<'t, str> {
    transcript
        .path
        .strip_prefix(folder)
        .unwrap_or(&transcript.path)
        .to_string_lossy()
}

/// The transcripts that `TRANSCRIPT` selects, and the word that it has.
fn picked(folder: &Path) -> (Vec<Transcript>, String) {
    let word = std::env::var("TRANSCRIPT").unwrap_or_default();
    let transcripts =
        read_all(folder, &word).unwrap_or_else(|errors| panic!("{}", errors.join("\n")));
    assert!(
        !transcripts.is_empty(),
        "no transcript has {word:?} in its path"
    );
    (transcripts, word)
}

#[test]
fn every_transcript_succeeds() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("transcripts");
    let (picked, word) = picked(&folder);
    let mut waiting = waiting(&folder);
    let mut wrong = String::new();
    for transcript in &picked {
        assert!(
            !transcript.steps.is_empty(),
            "{} has no steps",
            transcript.path.display()
        );
        // A failure with more shards adds no information.
        let mismatch = [1, 2, 7]
            .iter()
            .find_map(|shards| run(transcript, *shards, |settings| settings).err());
        match (mismatch, waiting.remove(name(transcript, &folder).as_ref())) {
            (Some(mismatch), None) => wrong += &format!("\n{mismatch}"),
            (None, Some(what)) => {
                wrong += &format!(
                    "\n{} no longer waits for {what}\n",
                    transcript.path.display()
                )
            }
            _ => {}
        }
    }
    let unknown: Vec<_> = waiting.keys().filter(|path| path.contains(&word)).collect();
    assert!(
        unknown.is_empty(),
        "waiting.tsv names transcripts that do not exist: {unknown:?}"
    );
    assert!(
        wrong.is_empty(),
        "{} transcripts, of which these failed:\n{wrong}",
        picked.len()
    );
}

#[test]
fn every_transcript_succeeds_with_cold_values() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("transcripts");
    let (transcripts, _) = picked(&folder);
    let mismatch = |transcript| {
        [1, 3]
            .iter()
            .find_map(|shards| run(transcript, *shards, with_cold_values).err())
    };
    let wrong: Vec<String> = transcripts
        .iter()
        .filter_map(mismatch)
        .map(|it| it.to_string())
        .collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Full names of the commands that a transcript uses and that its file name covers.
fn own_commands(transcript: &Transcript) -> BTreeSet<String> {
    let stem = transcript.path.file_stem().unwrap_or_default();
    let stem = stem.to_string_lossy();
    let commands = transcript.steps.iter().flat_map(|step| match &step.action {
        Action::Exchange { commands, .. } => commands.as_slice(),
        _ => &[],
    });
    let mut own = BTreeSet::new();
    for words in commands {
        let Some(top) = words.first().and_then(|word| table().top(word)) else {
            continue;
        };
        let name = table().full_name(top).to_string();
        let rest = stem.strip_prefix(&name);
        if rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('-')) {
            own.insert(name);
            let sub = words.get(1).and_then(|word| table().sub(top, word));
            own.extend(sub.map(|id| table().full_name(id).to_string()));
        }
    }
    own
}

#[test]
fn every_command_has_a_transcript() {
    server::commands::register(&data_commands::rows());
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("transcripts");
    let transcripts =
        read_all(&folder, "").unwrap_or_else(|errors| panic!("{}", errors.join("\n")));
    let said: BTreeSet<String> = transcripts.iter().flat_map(own_commands).collect();
    let missing: Vec<String> = table()
        .ids()
        .map(|id| table().full_name(id).to_string())
        .filter(|name| !said.contains(name))
        .collect();
    assert!(
        missing.is_empty(),
        "commands without a transcript in their own file: {missing:?}"
    );
}
