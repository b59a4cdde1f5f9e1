// The panels, and the loop that fills them.

const SLOTS = 16384;
const NODE_TINTS = ["teal", "violet", "blue", "amber", "green"];
const main = document.querySelector("main");

// The address is relative for proxies, and omits a login in the page's URL, which `fetch` would reject.
const urlOf = path => new URL(path, location.origin + location.pathname);
const named = ({ name, address }) => (name ? [name, small(` ${address}`)] : [address]);
const whoIs = ({ name, address, user, library }) => [name, address, user && `user ${user}`, library].filter(Boolean).join(" · ");
const state = name => dot({ online: "teal", down: "red" }[name] ?? "amber", name);
const warning = (tint, problem, remedy) => element("p", { class: "warning", tint }, element("b", {}, problem), remedy);

// The newest content of each panel that stands still.
const withheld = new Map();

// Replaces the content of an element. Without content its panel is hidden.
function show(id, content) {
  const node = document.getElementById(id);
  const panel = node.closest("section");
  // A reader who selects a key wants to copy it, and rows would move away under the selection.
  const isPaused = !!panel && !getSelection().isCollapsed && getSelection().containsNode(node, true);
  panel?.classList.toggle("paused", isPaused);
  if (isPaused) return withheld.set(id, content);
  withheld.delete(id);
  (panel ?? node).hidden = !content;
  reconcile(node, [...filled(node.cloneNode(), {}, [content || []].flat()).childNodes]);
}

document.addEventListener("selectionchange", () => [...withheld].forEach(([id, content]) => show(id, content)));

function table(heads, rows, ifEmpty = "None") {
  if (!rows.length) return element("p", { class: "empty" }, ifEmpty);
  const row = (tag, cells) => element("tr", {}, ...cells.map(cell => element(tag, {}, ...[cell].flat())));
  return element("table", {}, row("th", heads), ...rows.map(cells => row("td", cells)));
}

function meter(...parts) {
  const bar = element("span", { class: "bar" }, ...parts.map(([share, tint]) => element("i", { share, tint })));
  return element("span", { class: "meter" }, bar, percent(parts[0][0]));
}

const MEASURES = { micros: ["Time", micros], commands: ["Commands", count], bytes: ["Traffic", bytes], disconnections: ["Closed", count] };
const rankings = {};

// Shows the ten clients that lead in the measure whose heading was clicked last.
function showRanking(id, head, clients, describe) {
  const ranking = Object.assign((rankings[id] ??= { by: "micros" }), { clients });
  const heading = ([measure, [title]]) => {
    const button = element("button", { "aria-pressed": measure === ranking.by, title: `Rank by ${title.toLowerCase()}` }, title);
    button.addEventListener("click", () => {
      ranking.by = measure;
      getSelection().removeAllRanges();
      showRanking(id, head, ranking.clients, describe);
    });
    return button;
  };
  const row = client => [describe(client), ...Object.entries(MEASURES).map(([measure, [, format]]) => format(client[measure]))];
  const leaders = clients && [...clients].sort((one, other) => other[ranking.by] - one[ranking.by]).slice(0, 10);
  show(id, leaders && table([head, ...Object.entries(MEASURES).map(heading)], leaders.map(row)));
}

function totals(status) {
  const limit = status.maxmemory ? `${percent(status.limitedMemory / status.maxmemory)} used, ` : "";
  return [
    ["Keys", count(status.keys), `${count(status.expiring)} with an expiry`],
    ["Clients", count(status.clients), `${count(status.blocked)} blocked`],
    ["Hit rate", percent(status.hits / (status.hits + status.misses)), `of ${count(status.hits + status.misses)} lookups`],
    ["Memory limit", status.maxmemory ? bytes(status.maxmemory) : "none", `${limit}${count(status.evicted)} evicted`],
    ["Last snapshot", status.saved == null ? "none yet" : `${span(status.saved)} ago`, `append-only file ${status.appendOnly ? "on" : "off"}`],
  ].map(([title, value, note]) => element("div", {}, element("dt", {}, title), element("dd", {}, value, small(note))));
}

function cores({ cores }) {
  const load = core => meter([core.working, "teal"], [core.waiting, "amber"]);
  const row = (core, number) => [number, load(core), count(core.commands), count(core.clients), count(core.keys)];
  return table(["Core", "Load", "Requests", "Clients", "Keys"], cores.map(row));
}

function tier({ tier, keys }) {
  const share = (part, whole) => (whole ? meter([Math.min(part / whole, 1), "violet"]) : "");
  return table(["", "Share", "Total"], [
    ["Cold keys", share(tier.keys, keys), count(tier.keys)],
    [["Values", small(" of the limit")], share(tier.live, tier.limit), bytes(tier.live)],
    [["Files", small(" of the limit")], share(tier.files, tier.limit), bytes(tier.files)],
    ["Reads", "", count(tier.reads)],
    ["Writes that waited", "", count(tier.waits)],
    ["Errors", "", count(tier.errors)],
  ]);
}

function search(indexes) {
  return table(["", "Total"], [
    ["Indexes", count(indexes.count)],
    ["Memory", bytes(indexes.bytes)],
    ["Documents", count(indexes.documents)],
    ["Keys still to index", count(indexes.unscanned)],
    ["Vectors still to add to a graph", count(indexes.unlinked)],
    ["Indexing failures", count(indexes.failures)],
  ]);
}

function replication({ primary, replicas, lostReplicas }) {
  const silence = link => (link.silent == null ? "never heard" : span(link.silent));
  const row = (link, role) => [[...named(link), small(role)], state(link.state), link.state === "online" ? bytes(link.behind) : "–", silence(link)];
  const lost = lostReplicas.filter(({ address }) => !replicas.some(link => link.address === address));
  const rows = [...(primary ? [row(primary, " primary")] : []), ...[...replicas, ...lost].map(link => row(link, " replica"))];
  return table(["Server", "Link", "Behind", "Silent for"], rows, "No replicas are connected.");
}

function cluster({ nodes }) {
  const ids = new Set(nodes.filter(node => !node.primary).map(node => node.id));
  const firstSlot = node => node.slots[0]?.[0] ?? SLOTS;
  const owners = nodes.filter(node => !ids.has(node.primary)).sort((one, other) => firstSlot(one) - firstSlot(other));
  const name = node => [...named(node), small(node.isMe ? " this node" : "")];
  const map = shape("svg", { class: "slots", viewBox: `0 0 ${SLOTS} 1`, preserveAspectRatio: "none", "aria-hidden": true });
  const rows = [];
  let unowned = SLOTS;
  owners.forEach((node, number) => {
    const tint = node.state === "down" ? "red" : NODE_TINTS[number % NODE_TINTS.length];
    const slots = node.slots.reduce((sum, [first, last]) => sum + last - first + 1, 0);
    const d = node.slots.map(([first, last]) => `M${first},0H${last + 1}V1H${first}z`).join("");
    unowned -= slots;
    map.append(shape("path", { tint, d }, shape("title", {}, node.name ?? node.address)));
    rows.push([dot(tint, ...name(node)), state(node.state), [small(node.moving ? `${node.moving} moving, ` : ""), slots]]);
    for (const replica of nodes.filter(other => !node.primary && other.primary === node.id)) {
      rows.push([element("span", { class: "follower" }, ...name(replica)), state(replica.state), small("replica")]);
    }
  });
  if (unowned) rows.push([dot("line", "Without an owner"), "", unowned]);
  return [map, table(["Node", "State", "Slots"], rows)];
}

function groups({ groups }) {
  const row = group => [[group.name, small(` ${group.address}`)], state(group.state), group.replicas.join(" of "), group.sentinels.join(" of ")];
  return table(["Group", "Primary", "Replicas up", "Sentinels up"], groups.map(row), "SENTINEL MONITOR adds a group.");
}

function commands({ commands }) {
  const name = command => element("code", {}, command.name.toUpperCase().replace("|", " "));
  const row = command => [name(command), meter([command.share, "violet"]), count(command.calls), micros(command.mean)];
  return table(["Command", "Time", "Calls", "Mean"], commands.map(row), "No command has run yet.");
}

function errors({ errors }) {
  const all = errors.reduce((sum, error) => sum + error.count, 0);
  const row = error => [code(error.code), meter([error.count / all, "red"]), count(error.count)];
  return table(["Kind", "Share", "Replies"], errors.map(row), "No command has failed.");
}

function slowCommands({ slow }) {
  const quoted = word => (/^[^ "]+$/.test(word) ? word : `"${word.replaceAll('"', '\\"')}"`);
  const command = entry => [element("code", {}, entry.words.map(quoted).join(" ")), small(whoIs(entry.client))];
  const row = entry => [command(entry), micros(entry.micros), `${span(entry.age)} ago`];
  return table(["Command and client", "Took", "When"], slow.map(row), "No command has exceeded slowlog-log-slower-than.");
}

// The server's address on the page, and the time of its last answer.
let lastAnswer = null;

function showStatus(status) {
  const [place, hasData] = [`${status.machine}:${status.port}`, !status.groups];
  const role = hasData ? `${status.primary ? "Replica" : "Primary"}${status.nodes ? " in a cluster" : ""}` : "Sentinel";
  const tints = { critical: "red", warning: "amber", notice: "muted" };
  const warnings = status.warnings.map(({ severity, problem, remedy }) => warning(tints[severity], problem, remedy));
  const grave = status.warnings.filter(it => it.severity !== "notice");
  if (status.unready) warnings.unshift(warning("red", "Not ready for clients", status.unready));
  document.title = `${grave.length || status.unready ? `(${grave.length + !!status.unready}) ` : ""}${place} · Darter`;
  main.hidden = false;
  main.className = "";
  lastAnswer = { place, at: new Date() };
  show("identity", [`${place} · ${role} · version ${status.version} · up `, span(status.uptime)]);
  show("health", status.unready ? dot("red", "Not ready") : grave.length ? dot(tints[grave[0].severity], "Needs attention") : dot("teal", "Ready"));
  show("warnings", warnings);
  show("totals", hasData && totals(status));
  show("groups", status.groups && groups(status));
  show("cores", cores(status));
  show("search", status.search && search(status.search));
  show("tier", status.tier && tier(status));
  show("replication", hasData && replication(status));
  show("cluster", status.nodes && cluster(status));
  show("commands", commands(status));
  show("errors", errors(status));
  for (const [by, head] of Object.entries({ user: "User", name: "Name", host: "Host" })) {
    showRanking(`by-${by}`, head, status.loads?.[by], client => client.name || small("no name"));
  }
  document.getElementById("analysis").hidden = !hasData;
  show("slow", status.slow && slowCommands(status));
  showHistory(status.history);
}

function showSilence(why) {
  const since = lastAnswer && ` since ${lastAnswer.at.toLocaleString()}, for ${span((Date.now() - lastAnswer.at) / 1000)}`;
  document.title = `No answer · ${lastAnswer?.place ?? location.host} · Darter`;
  main.className = "stale";
  show("health", dot("red", "No answer"));
  show("warnings", warning("red", `The server has not answered${since ?? ""}`, `The figures are out of date. ${why}`));
}

// Waits a second, or ten in a hidden tab, of which only the title is seen.
function nextTurn() {
  const end = AbortSignal.timeout(document.hidden ? 10000 : 1000);
  return new Promise(resolve => {
    end.addEventListener("abort", resolve);
    document.addEventListener("visibilitychange", resolve, { signal: end });
  });
}

async function update() {
  let isRefused = false;
  try {
    const response = await fetch(urlOf("status.json"), { signal: AbortSignal.timeout(10000) });
    isRefused = response.status === 401;
    if (!response.ok) throw new Error((await response.text()).trim());
    showStatus(await response.json());
  } catch (error) {
    showSilence(`${error.message}. ${isRefused ? "Reload the page." : "Trying again."}`);
  }
  // Another attempt would open the login dialog again each second.
  if (!isRefused) nextTurn().then(update);
}

update();
