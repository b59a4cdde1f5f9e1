//! Draws charts in SVG: ratios as a group of bars for each load with a line at 1, or curves.

/// Width of the picture, and of the parts for names and for bars, in pixels.
const WIDTH: usize = 800;
const NAMES: usize = 270;
const BARS: f64 = 480.0;
/// Height of the title with the legend, of a bar, and of the space between groups.
const HEAD: usize = 72;
const BAR: usize = 11;
const GAP: usize = 9;
const COLOURS: [&str; 6] = [
    "#8cc5e3", "#2f86b8", "#16405e", "#d9922e", "#6a9f58", "#c0392b",
];

/// Figures of several servers, in units of one reference.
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
        let mut parts = heading(&self.title, height);
        parts.extend([
            text([one, HEAD - 10], 12, "middle", &self.reference),
            rectangle([one, HEAD - 6, 1, height - HEAD], "#e09a9a"),
        ]);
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

/// One figure against another, for several servers. Both axes begin at 0.
pub struct Curves {
    /// The heading.
    pub title: String,
    /// Labels of the horizontal and the vertical axis.
    pub axes: [&'static str; 2],
    /// The name of each server, with its points.
    pub curves: Vec<(String, Vec<[f64; 2]>)>,
}

impl Curves {
    /// The text of an SVG file.
    pub fn svg(&self) -> String {
        /// Position of the origin, and length of the axes, in pixels.
        const ORIGIN: [usize; 2] = [50, 400];
        const LENGTHS: [usize; 2] = [540, 330];
        const LINES: [&str; 6] = [
            "#16405e", "#2f86b8", "#c0392b", "#8cc5e3", "#e09a9a", "#d9922e",
        ];
        // For each axis, the round distance of its marks and their number.
        let marks = [0, 1].map(|axis| {
            let points = self.curves.iter().flat_map(|(_, points)| points);
            let most = points.map(|point| point[axis]).fold(1.0, f64::max);
            let step = 10_f64.powf((most / 1.5).log10().floor().max(0.0));
            (step, (most / step).ceil())
        });
        let offset = |axis: usize, value: f64| {
            (value / marks[axis].0 / marks[axis].1 * LENGTHS[axis] as f64) as usize
        };
        let place = |[x, y]: [f64; 2]| [ORIGIN[0] + offset(0, x), ORIGIN[1] - offset(1, y)];
        let values = |axis: usize| {
            (0..=marks[axis].1 as u32).map(move |mark| f64::from(mark) * marks[axis].0)
        };
        let mut parts = heading(&self.title, ORIGIN[1] + 46);
        parts.push(text(
            [ORIGIN[0] + LENGTHS[0], ORIGIN[1] + 36],
            12,
            "end",
            self.axes[0],
        ));
        parts.push(text(
            [12, ORIGIN[1] - LENGTHS[1] - 16],
            12,
            "start",
            self.axes[1],
        ));
        parts.extend(values(0).map(|x| {
            text(
                [place([x, 0.0])[0], ORIGIN[1] + 16],
                11,
                "middle",
                &x.to_string(),
            )
        }));
        for value in values(1) {
            let [x, y] = place([0.0, value]);
            parts.push(rectangle([x, y, LENGTHS[0], 1], "#dddddd"));
            parts.push(text([x - 6, y + 4], 11, "end", &value.to_string()));
        }
        for (((name, points), colour), y) in self
            .curves
            .iter()
            .zip(LINES.into_iter().cycle())
            .zip((HEAD..).step_by(20))
        {
            let places = points.iter().copied().map(place);
            let line: Vec<String> = places.clone().map(|[x, y]| format!("{x},{y}")).collect();
            parts.push(format!(
                r#"<polyline points="{}" fill="none" stroke="{colour}" stroke-width="2"/>"#,
                line.join(" ")
            ));
            parts.extend(places.map(|[x, y]| rectangle([x - 2, y - 2, 5, 5], colour)));
            let x = ORIGIN[0] + LENGTHS[0] + 16;
            parts.extend([
                rectangle([x, y, BAR, BAR], colour),
                text([x + 16, y + 10], 12, "start", name),
            ]);
        }
        parts.join("\n") + "\n</svg>\n"
    }
}

/// The first parts of a picture.
fn heading(title: &str, height: usize) -> Vec<String> {
    vec![
        format!(
            r#"<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" font-family="sans-serif">"#
        ),
        rectangle([0, 0, WIDTH, height], "white"),
        text([12, 24], 15, "start", title),
    ]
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
