//! Log of a simulated run, for analysing a failure. Costs nothing unless it is enabled.

/// Log of a simulated run; None if it is disabled.
#[derive(Debug, Default)]
pub(super) struct Trace(Option<Vec<String>>);

impl Trace {
    /// An enabled log.
    pub(super) fn kept() -> Self {
        Trace(Some(Vec::new()))
    }

    pub(super) fn say(&mut self, now: i64, line: impl FnOnce() -> String) {
        if let Some(lines) = &mut self.0 {
            lines.push(format!("{:3}.{:03} {}", now / 1000, now % 1000, line()));
        }
    }

    pub(super) fn lines(self) -> Vec<String> {
        self.0.unwrap_or_default()
    }
}
