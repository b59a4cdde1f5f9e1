//! Draws ratios as horizontal bars in SVG: a group of bars for each load, and a line at 1.

/// Width of the picture, and of the parts for names and for bars, in pixels.
const WIDTH: usize = 800;
const NAMES: usize = 270;
const BARS: f64 = 480.0;
/// Height of the title with the legend, of a bar, and of the space between groups.
const HEAD: usize = 72;
const BAR: usize = 11;
const GAP: usize = 9;
const COLOURS: [&str; 4] = ["#8cc5e3", "#2f86b8", "#16405e", "#d9922e"];

/// Ratios of several servers to one reference.
pub struct Chart {
    /// The heading.
    pub title: String,
    /// Label of the line at 1.
    pub reference: String,
    /// Names of the servers.
    pub series: Vec<String>,
    /// The name of each load, with a ratio for each server.
    pub groups: Vec<(String, Vec<f64>)>,
}

impl Chart {
    /// The text of an SVG file.
    pub fn svg(&self) -> String {
        let ratios = self.groups.iter().flat_map(|(_, ratios)| ratios);
        let unit = BARS / ratios.copied().fold(1.0, f64::max);
        let step = self.series.len() * BAR + GAP;
        let (height, one) = (HEAD + self.groups.len() * step, NAMES + unit as usize);
        let mut parts = vec![
            format!(
                r#"<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" font-family="sans-serif">"#
            ),
            rectangle([0, 0, WIDTH, height], "white"),
            text([12, 24], 15, "start", &self.title),
            text([one, HEAD - 10], 12, "middle", &self.reference),
            rectangle([one, HEAD - 6, 1, height - HEAD], "#e09a9a"),
        ];
        let colours = COLOURS.into_iter().cycle();
        for ((name, colour), x) in self
            .series
            .iter()
            .zip(colours.clone())
            .zip((12..).step_by(130))
        {
            parts.push(rectangle([x, 36, BAR, BAR], colour));
            parts.push(text([x + 16, 46], 12, "start", name));
        }
        for ((name, ratios), top) in self.groups.iter().zip((HEAD..).step_by(step)) {
            parts.push(text([NAMES - 8, top + step / 2], 12, "end", name));
            for ((ratio, colour), y) in ratios.iter().zip(colours.clone()).zip((top..).step_by(BAR))
            {
                let (length, label) = ((ratio * unit) as usize, format!("{ratio:.2}"));
                parts.push(rectangle([NAMES, y, length, BAR - 1], colour));
                parts.push(text([NAMES + length + 4, y + 9], 10, "start", &label));
            }
        }
        parts.join("\n") + "\n</svg>\n"
    }
}

fn rectangle([x, y, width, height]: [usize; 4], colour: &str) -> String {
    format!(r#"<rect x="{x}" y="{y}" width="{width}" height="{height}" fill="{colour}"/>"#)
}

fn text([x, y]: [usize; 2], size: usize, anchor: &str, content: &str) -> String {
    let content = content
        .replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;");
    format!(r#"<text x="{x}" y="{y}" font-size="{size}" text-anchor="{anchor}">{content}</text>"#)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bars_and_reference_share_one_scale_and_names_stay_text() {
        let chart = Chart {
            title: String::new(),
            reference: String::new(),
            series: vec!["<a>".into(), "b".into()],
            groups: vec![("load".into(), vec![0.5, 2.0])],
        };
        let svg = chart.svg();
        for part in [
            r#"width="120""#,
            r#"width="480""#,
            r#"<rect x="510""#,
            ">&lt;a&gt;<",
        ] {
            assert!(svg.contains(part), "{part} is missing in {svg}");
        }
    }
}
