// The panels of an analysis, which runs only on request.

const TYPE_TINTS = { string: "teal", hash: "violet", list: "blue", set: "amber", zset: "green", stream: "red" };
const typeName = type => ({ "ReJSON-RL": "JSON", "MBbloom--": "Bloom filter", MBbloomCF: "cuckoo filter",
  "CMSk-TYPE": "count-min sketch", "TopK-TYPE": "top-k list", "TDIS-TYPE": "t-digest", "TSDB-TYPE": "time series", zset: "sorted set" })[type] ?? type;
const typeTint = type => TYPE_TINTS[type] ?? (type === "ReJSON-RL" ? "text" : "muted");
const bySize = types => Object.entries(types).sort((one, other) => other[1] - one[1]);
const code = text => element("code", {}, text);
const forbidden = commands => element("p", { class: "empty" }, `This needs the permission for ${commands}.`);

// What the children of a prefix leave over.
function remainder(node) {
  const left = read => node.children.reduce((rest, child) => rest - (read(child) ?? 0), read(node));
  const types = Object.fromEntries(Object.keys(node.types).map(type => [type, left(it => it.types[type])]));
  return { bytes: left(it => it.bytes), keys: Math.max(1, left(it => it.keys)), types, children: [] };
}

// Each bar lies within that of its shorter prefix, as in a flame graph.
function prefixes(root) {
  const rows = [];
  const add = (node, start, depth) => {
    const parts = bySize(node.types).map(([type, size]) =>
      element("i", { share: size / root.bytes, tint: typeTint(type), title: `${typeName(type)}: ${bytes(size)}` }));
    const name = node === root ? element("b", {}, "All keys") : node.prefix ? code(`${node.prefix}*`) : small("other keys");
    rows.push(element("div", { class: `prefix level${depth}` }, name,
      element("span", {}, bytes(node.bytes), small(` ${percent(node.bytes / root.bytes)}, ${count(node.keys)} ${node.keys > 1 ? "keys" : "key"}`)),
      element("span", { class: "bar" }, element("span", { share: start / root.bytes }), ...parts)));
    const rest = [remainder(node)].filter(it => node.children.length && it.bytes > root.bytes / 200);
    for (const child of [...node.children, ...rest]) {
      add(child, start, depth + 1);
      start += child.bytes;
    }
  };
  if (!root.bytes) return element("p", { class: "empty" }, "There are no keys that this user may see.");
  add(root, 0, 0);
  const types = bySize(root.types).map(([type, size]) => dot(typeTint(type), typeName(type), small(` ${bytes(size)}`)));
  return [element("p", { class: "types" }, ...types), ...rows];
}

function showAnalysis({ memory, traffic, micros: time }) {
  const large = it => [[code(it.key), small(it.db ? ` database ${it.db}` : "")], dot(typeTint(it.type), typeName(it.type)), bytes(it.bytes)];
  const hot = hottest => [[code(hottest.key), small(hottest.client ? `mostly ${whoIs(hottest.client)}` : "")], meter([hottest.share, "amber"])];
  const lastCommand = ({ command }) => (command ? `last ${command.toUpperCase().replace("|", " ")}` : "");
  const busy = client => [whoIs(client), small(lastCommand(client))];
  const made = small(`Analysed at ${new Date().toLocaleTimeString()}, in ${micros(time)}. Sums are estimates.`);
  show("prefixes", [memory ? prefixes(memory.prefixes) : forbidden("SCAN and MEMORY USAGE"), made].flat());
  show("largest", memory && table(["Key", "Type", "Memory"], memory.largest.map(large)));
  show("hottest", traffic.keys ? table(["Key", "Uses"], traffic.keys.map(hot), "No key stood out in a sample of one second.") : forbidden("HOTKEYS GET"));
  if (traffic.clients) showRanking("busiest", "Client", traffic.clients, busy);
  else show("busiest", forbidden("CLIENT LIST"));
}

document.querySelector("#analysis button").addEventListener("click", async ({ target: button }) => {
  [button.disabled, button.textContent] = [true, "Analysing…"];
  try {
    const response = await fetch(urlOf("analysis.json"));
    if (!response.ok) throw new Error((await response.text()).trim());
    const analysis = await response.json();
    // The reader has asked for these figures, so no selection holds them back.
    getSelection().removeAllRanges();
    showAnalysis(analysis);
  } catch (error) {
    show("prefixes", warning("red", "The analysis has failed", error.message));
  }
  [button.disabled, button.textContent] = [false, "Analyse"];
});
