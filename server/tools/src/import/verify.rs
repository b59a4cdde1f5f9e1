//! `darter import --verify`: prints a line for each difference, and changes nothing.

use super::DIFFERENT;
use super::comparison::{Comparison, Notes, missing, only_on_target};
use super::proof::{Census, Depth};
use super::verdict::Verdict;
use crate::live::counters::Counters;
use crate::live::definitions::{Definitions, Detail};
use crate::live::scan::Scanner;
use crate::live::side::Side;
use crate::live::{Result, census};
use crate::progress::ProgressLine;
use std::process::ExitCode;

struct Report {
    progress: ProgressLine,
    differences: u64,
}

impl Report {
    fn add(&mut self, line: String) {
        self.progress.say(line);
        self.differences += 1;
    }
}

pub(super) fn run(mut source: Side, mut target: Side) -> Result<ExitCode> {
    let mut report = Report {
        progress: ProgressLine::new(),
        differences: 0,
    };
    let mut verdict = Verdict::default();
    source.check_roles()?;
    target.check_roles()?;
    let source_counters = Counters::default().read_again(&mut source)?;
    let target_counters = Counters::default().read_again(&mut target)?;
    let before = Census::take(&mut source, Depth::Databases)?;
    let strays = compare_keys(&mut source, &mut target, &mut report, &mut verdict)?;
    let detail = Detail::common_to(&[&source, &target]);
    let definitions = Definitions::read(&mut source, detail)?;
    let of_target = Definitions::read_target(&mut target, detail, &[&definitions])?;
    for what in definitions.differences(&of_target, detail) {
        report.add(format!("differs: {what}"));
    }
    verdict.note_source(&source, &definitions);
    verdict.note_source(&target, &of_target);
    if !source.selection.filters_names() {
        verdict.keys = census::count_keys(&mut source)?;
        if report.differences == 0 && verdict.lacking.is_empty() {
            let copy = Census::take(&mut target, Depth::Databases)?;
            let after = Census::take(&mut source, Depth::Databases)?;
            verdict
                .unchecked
                .extend(copy.lasting_mismatch(&before, &after, strays));
        }
    }
    for (side, name, earlier) in [
        (&mut source, "source", source_counters),
        (&mut target, "target", target_counters),
    ] {
        side.check_roles()?;
        side.check_layout()?;
        let now = earlier.read_again(side)?;
        let writes = now.writes_since(&earlier).join(", ").to_uppercase();
        if !now.are_known {
            verdict.note_unknown_writes(name);
        } else if !writes.is_empty() {
            verdict.unchecked.insert(format!(
                "the effects of {writes}, which the {name} ran meanwhile"
            ));
        }
    }
    for line in verdict.lacking.iter().chain(&verdict.unchecked) {
        report.add(format!("not compared: {line}"));
    }
    if report.differences > 0 {
        report
            .progress
            .say(format_args!("Differences: {}", report.differences));
        return Ok(ExitCode::from(DIFFERENT));
    }
    report.progress.say(format_args!(
        "Both sides are equal, with {} keys",
        verdict.keys
    ));
    Ok(ExitCode::SUCCESS)
}

/// Returns the number of keys that the source counts, but no client can reach.
fn compare_keys(
    source: &mut Side,
    target: &mut Side,
    report: &mut Report,
    verdict: &mut Verdict,
) -> Result<u64> {
    let mut notes = Notes::default();
    let mut of_source = Scanner::begin(source)?;
    while let Some(mut keys) = of_source.next(source)? {
        verdict.keys += keys.len() as u64;
        if let Some(key) = keys.first()
            && target.has_own_db(0, target.own_db(key.db))?
        {
            let mut comparison = Comparison {
                source,
                target,
                notes: &mut notes,
            };
            // A key may have been evicted between the reads of the two sides.
            for _ in 0..2 {
                keys = comparison.differing(keys)?;
            }
        }
        let mut absent = missing(target, keys.clone())?.into_iter().peekable();
        for key in keys {
            let what = if absent.next_if_eq(&key).is_some() {
                "only on the source"
            } else {
                "differs"
            };
            notes.losses.forget(&key);
            report.add(format!("{what}: {key}"));
        }
        of_source.show("comparing", &mut report.progress);
    }
    verdict.lacking.extend(notes.losses.lines());
    let mut of_target = Scanner::begin(target)?;
    while let Some(keys) = of_target.next(target)? {
        for surplus in only_on_target(source, target, keys)?
            .iter()
            .filter(|surplus| surplus.is_alive)
        {
            report.add(format!("only on the target: {}", surplus.key));
        }
        of_target.show("looking for further keys", &mut report.progress);
    }
    Ok(of_source.strays + notes.lapsed_hashes)
}
