//! A table as text: the first column is left-aligned, the others right-aligned.

use std::fmt;

use crate::Failure;

/// A table that is printed as text.
pub struct Table {
    title: String,
    rows: Vec<Vec<String>>,
    /// Lines printed below the rows.
    notes: Vec<String>,
    /// Number of notes on things that could not be measured.
    skipped: usize,
    /// Table printed after this one.
    next: Option<Box<Table>>,
}

impl Table {
    /// An empty table with a title and column names.
    pub fn new(title: &str, columns: &[&str]) -> Self {
        Table {
            title: title.to_owned(),
            rows: vec![columns.iter().map(|name| (*name).to_owned()).collect()],
            notes: Vec::new(),
            skipped: 0,
            next: None,
        }
    }

    /// Prints `next` after this table.
    pub fn followed_by(mut self, next: Table) -> Self {
        self.next = Some(Box::new(match self.next {
            Some(between) => between.followed_by(next),
            None => next,
        }));
        self
    }

    /// Adds a line below the rows.
    pub fn note(&mut self, line: String) {
        self.notes.push(line);
    }

    /// Adds a note on something that could not be measured, and counts it.
    pub fn skip(&mut self, what: &str, why: &Failure) {
        self.note(format!("skipped {what}: {why}"));
        self.skipped += 1;
    }

    /// Number of things that this table and the following ones lack.
    pub fn skipped(&self) -> usize {
        self.skipped + self.next.as_ref().map_or(0, |next| next.skipped())
    }

    /// This table and the following ones as Markdown.
    pub fn markdown(&self) -> String {
        let mut lines: Vec<String> = self
            .rows
            .iter()
            .map(|row| format!("| {} |", row.join(" | ")))
            .collect();
        lines.insert(1, "|---".repeat(self.rows[0].len()) + "|");
        let notes: String = self
            .notes
            .iter()
            .map(|note| format!("\n{note}\n"))
            .collect();
        let next = self.next.as_ref().map(|next| next.markdown());
        format!(
            "\n{}\n\n{}\n{notes}{}",
            self.title,
            lines.join("\n"),
            next.unwrap_or_default()
        )
    }

    /// Adds a row, with one cell for each column.
    pub fn row(&mut self, cells: Vec<String>) {
        debug_assert_eq!(cells.len(), self.rows[0].len());
        self.rows.push(cells);
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cell_width =
            |row: &Vec<String>, at: usize| row.get(at).map_or(0, |cell| cell.chars().count());
        let width = |at: usize| {
            self.rows
                .iter()
                .map(|row| cell_width(row, at))
                .max()
                .unwrap_or(0)
        };
        let widths: Vec<usize> = (0..self.rows[0].len()).map(width).collect();
        writeln!(f, "\n{}", self.title)?;
        for row in &self.rows {
            let mut line = String::new();
            for (at, (cell, width)) in row.iter().zip(&widths).enumerate() {
                line += &if at == 0 {
                    format!("{cell:<width$}")
                } else {
                    format!("  {cell:>width$}")
                };
            }
            writeln!(f, "{}", line.trim_end())?;
        }
        for note in &self.notes {
            writeln!(f, "{note}")?;
        }
        self.next.as_ref().map_or(Ok(()), |next| next.fmt(f))
    }
}

/// Formats a number with at least three significant digits; a dash if it is not finite.
pub fn figure(value: f64) -> String {
    match value.abs() {
        size if !size.is_finite() => "-".to_owned(),
        size if size >= 100.0 => format!("{value:.0}"),
        size if size >= 10.0 => format!("{value:.1}"),
        size if size >= 1.0 => format!("{value:.2}"),
        _ => format!("{value:.3}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_as_wide_as_their_widest_cell() {
        let mut table = Table::new("of two", &["name", "n"]);
        table.row(vec!["longer one".into(), figure(123.4)]);
        table.row(vec!["b".into(), figure(f64::NAN)]);
        assert_eq!(
            table.to_string(),
            "\nof two\nname          n\nlonger one  123\nb             -\n"
        );
    }

    #[test]
    fn tables_are_printed_one_after_the_other() {
        let second = Table::new("second", &["b"]);
        let both = Table::new("first", &["a"]).followed_by(second);
        assert_eq!(both.to_string(), "\nfirst\na\n\nsecond\nb\n");
    }

    #[test]
    fn markdown_has_all_tables_and_what_they_skip() {
        let mut second = Table::new("second", &["b", "c"]);
        second.row(vec!["1".into(), "2".into()]);
        second.skip("d", &"no tool".into());
        let both = Table::new("first", &["a"]).followed_by(second);
        assert_eq!(both.skipped(), 1);
        assert_eq!(
            both.markdown(),
            "\nfirst\n\n| a |\n|---|\n\nsecond\n\n| b | c |\n|---|---|\n| 1 | 2 |\n\nskipped d: no tool\n"
        );
    }

    #[test]
    fn figures_keep_three_digits() {
        let texts = [1234.6, 12.34, 1.234, 0.1234].map(figure);
        assert_eq!(texts, ["1235", "12.3", "1.23", "0.123"]);
    }
}
