// The charts of the last minutes. They share one cursor.

const CHARTS = [
  { title: "Requests", format: count, axis: linear(1000), series: [["commands", "a second", "teal"], ["errors", "errors", "red"]] },
  { title: "Latency", format: micros, axis: logarithmic, series: [["p99", "p99", "violet"], ["mean", "mean", "muted"]] },
  { title: "Memory", format: bytes, axis: linear(1024), series: [["used", "used", "blue"], ["resident", "resident", "muted"]] },
];
// Edges of the plot within its picture, in pixels.
const [LEFT, TOP, BOTTOM] = [54, 14, 130];
// Points that are more seconds apart are not joined: the server did not run between them.
const GAP = 3;

let points = null;
// Place of the pointer, from 0 at the left edge to 1 at the right one.
let cursor = null;

function createChart(chart) {
  chart.moment = small();
  chart.legend = element("p", { class: "legend" });
  chart.plot = shape("svg", { class: "plot", role: "img", "aria-label": `${chart.title} in the last minutes` });
  chart.plot.onpointermove = event => {
    const box = chart.plot.getBoundingClientRect();
    cursor = (event.clientX - box.left - LEFT) / (box.width - LEFT);
    drawCharts();
  };
  chart.plot.onpointerleave = () => {
    cursor = null;
    drawCharts();
  };
  // Its content is replaced under the pointer, which would lose the event of leaving.
  chart.content = chart.plot.appendChild(shape("g", { "pointer-events": "none" }));
  return element("section", {}, element("h2", {}, chart.title, chart.moment), chart.legend, chart.plot);
}

// An axis from 0 to the next round number, in the unit in which the largest value is shown. Units grow by `step`.
function linear(step) {
  return values => {
    const most = Math.max(1, ...values);
    const unit = step ** Math.floor(Math.log(most) / Math.log(step));
    const power = unit * 10 ** Math.floor(Math.log10(most / unit));
    const end = power * [1, 2, 3, 4, 6, 8, 10, 20].find(factor => factor * power >= most);
    return { marks: [0, end / 2, end], height: value => value / end };
  };
}

// An axis in powers of ten. On a linear one, a single slow command would flatten five minutes of the curve.
function logarithmic(values) {
  const powers = values.some(Boolean) ? values.filter(Boolean).map(Math.log10) : [0];
  const low = Math.floor(Math.min(...powers));
  const length = Math.max(1, Math.ceil(Math.max(...powers)) - low);
  const marks = Array.from({ length: length + 1 }, (_, index) => 10 ** (low + index));
  return { marks, height: value => Math.max(0, Math.log10(value) - low) / length };
}

// Indexes of the values, in runs without gaps.
function runs(values, seconds) {
  const found = [];
  values.forEach((value, index) => {
    if (value == null || points.age[index] > seconds) return;
    const continues = found.at(-1)?.at(-1) === index - 1 && points.age[index - 1] - points.age[index] < GAP;
    if (continues) found.at(-1).push(index);
    else found.push([index]);
  });
  return found;
}

function drawChart({ format, axis, series, moment, legend, plot, content }, seconds, chosen) {
  const right = plot.getBoundingClientRect().width;
  const { marks, height } = axis(series.flatMap(([name]) => points[name]));
  const x = index => right - (Math.min(points.age[index], seconds) / seconds) * (right - LEFT);
  const y = value => BOTTOM - height(value) * (BOTTOM - TOP);
  const label = (x, y, anchor, text) => shape("text", { x, y, "text-anchor": anchor }, text);
  const parts = [label(LEFT, BOTTOM + 17, "start", `${seconds / 60} min ago`), label(right, BOTTOM + 17, "end", "now")];
  for (const value of marks) {
    parts.push(shape("path", { class: "rule", d: `M${LEFT},${y(value)}H${right}` }), label(LEFT - 7, y(value) + 4, "end", format(value)));
  }
  const isPointing = cursor != null && chosen >= 0;
  if (isPointing) parts.push(shape("path", { class: "cursor", d: `M${x(chosen)},${TOP}V${BOTTOM}` }));
  for (const [name, , tint] of [...series].reverse()) {
    const [values, isMain] = [points[name], name === series[0][0]];
    if (!isMain && !values.some(Boolean)) continue;
    for (const run of runs(values, seconds)) {
      const d = `M${run.map(index => `${x(index)},${y(values[index])}`).join("L")}h0`;
      if (isMain) parts.push(shape("path", { class: "area", tint, d: `${d}V${BOTTOM}H${x(run[0])}` }));
      parts.push(shape("path", { class: "curve", tint, d }));
    }
    if (values[chosen] != null) parts.push(shape("circle", { tint, r: 4, cx: x(chosen), cy: y(values[chosen]) }));
  }
  content.replaceChildren(...parts);
  moment.textContent = isPointing ? new Date(points.received - points.age[chosen] * 1000).toLocaleTimeString() : "";
  const [[main, mainTitle], [other, otherTitle, tint]] = series;
  reconcile(legend, [
    element("span", {}, element("b", {}, format(points[main][chosen])), small(mainTitle)),
    small(dot(tint, `${format(points[other][chosen])} ${otherTitle}`)),
  ]);
}

function drawCharts() {
  if (!points) return;
  // The axis grows by minutes, so that a young server's charts are not empty.
  const seconds = 60 * Math.min(5, Math.ceil((points.age[0] || 1) / 60));
  const distances = points.age.map(age => Math.abs(age - (1 - (cursor ?? 1)) * seconds));
  for (const chart of CHARTS) drawChart(chart, seconds, distances.indexOf(Math.min(...distances)));
}

function showHistory(history) {
  points = { ...history, received: Date.now() };
  drawCharts();
}

document.getElementById("charts").append(...CHARTS.map(createChart));
addEventListener("resize", drawCharts);
