"use strict";
// All data comes from the dynamo program and is inserted as text, never as HTML.
const $ = (id) => document.getElementById(id);
const make = (tag, text, cls) => {
  const e = document.createElement(tag);
  if (text !== undefined) e.textContent = text;
  if (cls) e.className = cls;
  return e;
};
const svg = (tag, attrs, text) => {
  const e = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const k in attrs) e.setAttribute(k, attrs[k]);
  if (text !== undefined) e.textContent = text;
  return e;
};
const nodeIndex = (name) => Number(name.split("-")[1]) - 1;
const colorClass = (name) => "c" + (nodeIndex(name) % 7);
const point = (turn, r) => [r * Math.sin(2 * Math.PI * turn), -r * Math.cos(2 * Math.PI * turn)].map((v) => v.toFixed(2));
const arcPath = (from, to, r) => `M${point(from, r)}A${r} ${r} 0 ${to - from > 0.5 ? 1 : 0} 1 ${point(to, r)}`;
const formatCount = (n) => Math.round(n).toLocaleString("en");
const percent = (v, digits) => (100 * v).toFixed(digits) + "%";
const post = (path) => fetch(path, { method: "POST" });
$("url").textContent = location.href;

// Ring panel. Each token has an inner arc for its node and an outer arc for its zone.
let arcs = [], drawnFingerprint = "", drawnDown = "";
async function drawRing(fingerprint) {
  drawnFingerprint = fingerprint;
  arcs = await (await fetch("ring")).json();
  const zones = [...new Set(arcs.map((a) => a.zone))].sort();
  let start = arcs[arcs.length - 1].end - 1;
  $("arcs").replaceChildren();
  for (const a of arcs) {
    a.start = start;
    const inner = svg("path", { d: arcPath(start, a.end, 84), class: colorClass(a.node) });
    inner.append(svg("title", {}, `${a.node}, ${a.zone}: a token at ${percent(a.end, 2)} of the ring`));
    $("arcs").append(inner, svg("path", { d: arcPath(start, a.end, 99), class: "zone z" + (zones.indexOf(a.zone) % 4) }));
    start = a.end;
  }
  $("zones").replaceChildren(...zones.flatMap((z, i) => [make("span", z, "z" + (i % 4)), " "]));
  $("tokens").textContent = arcs.length + " tokens";
  $("zone-count").textContent = zones.length + " zones";
  drawnDown = "";
}
function drawDownArcs(nodes) {
  const down = nodes.filter((n) => n.state !== "up" || n.away).map((n) => n.name);
  if (down.join() === drawnDown) return;
  drawnDown = down.join();
  $("dead").replaceChildren(...arcs.filter((a) => down.includes(a.node)).map((a) => svg("path", { d: arcPath(a.start, a.end, 84) })));
}
// Draws each key as a dot, with a line to each owner's next token clockwise.
function drawKeys(keys) {
  const dots = [];
  for (const k of keys || []) {
    const [x, y] = point(k.at, 66);
    for (const owner of k.owners) {
      const a = arcs.find((a) => a.node === owner && a.end >= k.at) || arcs.find((a) => a.node === owner);
      if (!a) continue;
      const [x2, y2] = point(a.end, 75);
      dots.push(svg("line", { x1: x, y1: y, x2, y2 }));
    }
    dots.push(svg("circle", { cx: x, cy: y, r: 2.4, class: k.write ? "write" : "" }));
  }
  $("dots").replaceChildren(...dots);
}
const rangeClasses = { "=": "same", "?": "away", "~": "diverged" };
let drawnRanges = "";
function drawStrip(s) {
  if (s === drawnRanges) return;
  drawnRanges = s;
  $("strip").replaceChildren(...[...s].map((c, i) => svg("rect", { x: i + 0.05, width: 0.9, y: c === "=" ? 1 : 0, height: c === "=" ? 2 : 4, class: rangeClasses[c] })));
  const countOf = (c) => [...s].filter((x) => x === c).length;
  $("strip").setAttribute("aria-label", `64 ranges: ${countOf("=")} in sync, ${countOf("?")} with an unreachable owner, ${countOf("~")} diverged`);
}

// Nodes panel. Each node's card is created once and then updated in place.
const cards = {};
const engineRows = ["segments", "cache hits", "reads saved"]; // hidden on narrow screens
function newCard(n) {
  const c = make("article");
  const title = make("h3", n.name), state = make("span");
  title.append(state);
  const list = make("dl"), fields = {};
  for (const name of ["zone", "share", "keys", "hints", "failed repairs", ...engineRows]) {
    const cls = engineRows.includes(name) ? "engine" : "";
    fields[name] = make("dd", undefined, cls);
    list.append(make("dt", name, cls), fields[name]);
  }
  const killButton = make("button"), isolateButton = make("button", "isolate"), buttons = make("div", undefined, "buttons");
  killButton.type = isolateButton.type = "button";
  killButton.onclick = () => post(`admin/${killButton.textContent}/${n.name}`);
  isolateButton.onclick = () => post(`admin/partition/${n.name}`);
  isolateButton.setAttribute("aria-label", "isolate " + n.name);
  buttons.append(killButton, isolateButton);
  c.append(title, list, buttons);
  $("nodes").append(c);
  return { c, state, fields, killButton, isolateButton };
}
// Removes the cards of nodes that existed only before the program restarted.
function removeStaleCards(nodes) {
  for (const name in cards) {
    if (nodes.some((n) => n.name === name)) continue;
    cards[name].c.remove();
    delete cards[name];
  }
}
function drawNodes(nodes) {
  for (const n of nodes) {
    const e = cards[n.name] ||= newCard(n), up = n.state === "up";
    e.c.className = "node " + colorClass(n.name) + (up ? "" : " isdown");
    e.state.textContent = up && n.away ? "isolated" : n.state;
    e.state.className = up && n.away ? "isolated" : n.state;
    e.killButton.textContent = up ? "kill" : "revive";
    e.killButton.setAttribute("aria-label", e.killButton.textContent + " " + n.name);
    e.isolateButton.disabled = !up || n.away;
    const cached = n.blockReads ? percent(n.cached, 0) : "–";
    const skipped = n.avoidableReads ? percent(n.skipped, 1) : "–";
    const v = [n.zone, percent(n.share, 1), formatCount(n.keys), formatCount(n.hints), formatCount(n.failed), n.segments, cached, skipped];
    if (!up) v.fill("–", 2)[2] = "on disk"; // a stopped node has no statistics
    Object.values(e.fields).forEach((dd, i) => { dd.textContent = v[i]; });
  }
}

// Hot keys panel. Each bar ends at the upper bound, and its whisker spans the error range.
function drawHot(hot) {
  const top = hot && hot.length ? hot[0].count : 1;
  $("hot").replaceChildren(...(hot || []).map((k) => {
    const li = make("li"), name = make("div", undefined, "name"), bar = svg("svg", { viewBox: "0 0 100 8", preserveAspectRatio: "none", "aria-hidden": "true" });
    name.append(make("span", k.key), make("span", k.error ? `${formatCount(k.count - k.error)} to ${formatCount(k.count)}` : formatCount(k.count)));
    const to = 96 * k.count / top, from = 96 * (k.count - k.error) / top;
    bar.append(svg("rect", { width: to, height: 6, y: 1 }), svg("path", { d: `M${from} 4H${to}M${from} 1V7M${to} 1V7` }));
    li.append(name, bar);
    return li;
  }));
}

// Clients panel. Only running nodes report these numbers.
function drawClients(s) {
  const known = s.nodes.some((n) => n.state === "up");
  const denied = (s.denied || []).map((d) => `${d.key} (${formatCount(d.count)} rejected)`).join(", ");
  $("clients").textContent = known ? "about " + formatCount(s.clients[0]) : "–";
  $("sigma").textContent = known ? `(${formatCount(s.clients[1])} to ${formatCount(s.clients[2])}: one standard error)` : "(all nodes are down)";
  $("denied").textContent = denied ? "Rate limited: " + denied : known ? "No client was rate limited." : "";
}

// Throughput and latency plots for the last minute, at four samples per second.
const maxSamples = 240, ops = [], failing = [], gets = [], puts = [];
const push = (list, v) => { list.push(v); if (list.length > maxSamples) list.shift(); };
function plot(id, lines) {
  const canvas = $(id), g = canvas.getContext("2d"), style = getComputedStyle(document.documentElement);
  const w = canvas.clientWidth, h = canvas.clientHeight, left = 46, bottom = h - 18;
  const highest = Math.max(1, ...lines.flatMap((l) => l.values)), unit = 10 ** Math.floor(Math.log10(highest));
  const top = Math.ceil(highest / unit) * unit, y = (v) => bottom - (bottom - 8) * v / top;
  canvas.width = w * devicePixelRatio; canvas.height = h * devicePixelRatio; // resizing also clears the canvas
  g.scale(devicePixelRatio, devicePixelRatio);
  g.font = "11px system-ui, sans-serif";
  g.textAlign = "right";
  for (const v of [0, top / 2, top]) {
    g.fillStyle = style.getPropertyValue("--line");
    g.fillRect(left, Math.round(y(v)), w - left, 1);
    g.fillStyle = style.getPropertyValue("--dim");
    g.fillText(v.toLocaleString("en"), left - 6, y(v) + 4);
  }
  for (const [text, align, x] of [["60 s ago", "left", left], ["30 s ago", "center", (left + w) / 2], ["now", "right", w]]) {
    g.textAlign = align;
    g.fillText(text, x, h - 3);
  }
  g.lineWidth = 1.5;
  for (const { values, ink, dash } of lines) {
    g.strokeStyle = style.getPropertyValue(ink);
    g.setLineDash(dash || []);
    g.beginPath();
    values.forEach((v, i) => g.lineTo(w - (values.length - i) * (w - left) / maxSamples, y(v)));
    g.stroke();
  }
}
function drawPlots(s) {
  push(ops, s.ops);
  push(failing, s.failing);
  push(gets, s.get);
  push(puts, s.put);
  plot("rate", [{ values: ops, ink: "--ink" }, { values: failing, ink: "--down" }]);
  $("failing-label").textContent = s.failing ? `${formatCount(s.failing)} failed` : "failed";
  plot("latency", [
    { values: gets.map((v) => v[0]), ink: "--blue" }, { values: gets.map((v) => v[1]), ink: "--blue", dash: [4, 3] },
    { values: puts.map((v) => v[0]), ink: "--amber" }, { values: puts.map((v) => v[1]), ink: "--amber", dash: [4, 3] },
  ]);
  $("get-label").textContent = medianLabel("read", s.get[0]);
  $("put-label").textContent = medianLabel("write", s.put[0]);
}
function medianLabel(request, ms) {
  return ms ? `median ${request}: ${ms.toFixed(ms < 10 ? 1 : 0)} ms` : `no ${request}s`;
}

// A version ID starts with the name of the node that coordinated the write.
const coordinator = (version) => version.split("~")[0];

// Key inspector. Shows a key's replicas and the causal order of its recent writes.
$("inspect").onsubmit = async (e) => {
  e.preventDefault();
  const key = $("key").value;
  const response = await fetch("key?key=" + encodeURIComponent(key));
  if (!response.ok) { $("key-view").replaceChildren(make("p", await response.text())); return; }
  const k = await response.json();
  const table = make("table"), head = make("tr");
  for (const h of ["node", "role", "values"]) head.append(make("th", h));
  table.append(head);
  for (const r of k.replicas) {
    const row = make("tr"), cell = make("td");
    for (const v of r.values) cell.append(make("div", `${v.text} (coordinated by ${coordinator(v.version)})`));
    if (!r.values.length) cell.textContent = r.state === "up" ? "-" : "down";
    row.append(make("td", r.node), make("td", r.role === "owner" ? "owner" : "fallback"), cell);
    table.append(row);
  }
  $("key-view").replaceChildren(make("p", describeValues(k.replicas)), table, ...spaceTimeDiagram(k.writes));
};
function describeValues(replicas) {
  const siblings = Math.max(0, ...replicas.map((r) => r.values.length));
  if (siblings > 1) return `This key has ${siblings} conflicting values (siblings).`;
  if (siblings) return "This key has one value.";
  const ownerDown = replicas.some((r) => r.role === "owner" && r.state !== "up");
  return ownerDown ? "This key's value is unknown: it may be stored on a node that is down." : "This key has no value.";
}
function spaceTimeDiagram(writes) {
  if (!writes.length) return [];
  const actors = [...new Set(writes.map((w) => w.actor))].sort(), at = {};
  // Use one SVG unit per pixel to keep labels legible on phones, and stagger labels that would overlap.
  const width = $("key-view").clientWidth, lines = Math.ceil(60 * actors.length / width), top = 13 * lines;
  const height = top + 12 + 14 * writes.length;
  const s = svg("svg", { id: "timeline", viewBox: `0 0 ${width} ${height}`, width, height, role: "img", "aria-label": "Space-time diagram of recent writes" });
  actors.forEach((a, i) => {
    const x = (i + 0.5) * width / actors.length;
    s.append(svg("text", { x, y: 11 + 13 * (i % lines), "text-anchor": "middle" }, coordinator(a)), svg("line", { x1: x, x2: x, y1: top + 2, y2: height, class: "life" }));
  });
  writes.forEach((w, i) => { at[w.version] = [(actors.indexOf(w.actor) + 0.5) * width / actors.length, top + 12 + 14 * i]; });
  for (const w of writes) for (const seen of w.seen) {
    const [x1, y1] = at[seen], [x2, y2] = at[w.version];
    s.append(svg("line", { x1, y1, x2, y2 }));
  }
  for (const w of writes) {
    const dot = svg("circle", { cx: at[w.version][0], cy: at[w.version][1], r: 4.5, class: w.alive ? "alive" : "" });
    dot.append(svg("title", {}, w.alive ? "current value" : "overwritten"));
    s.append(dot);
  }
  const legend = make("p", "Green, outlined dots are current values. Gray dots are values that were overwritten or that no running node has.", "legend");
  return [make("h3", "Recent writes, oldest first; lines link each write to those it replaced"), s, legend];
}

// Consistency panel. Explains what the selected N, R and W guarantee, and applies R and W to the traffic.
let clusterN; // undefined until the first event
const level = (id) => Number($(id).value);
async function updateGuarantee() {
  for (const id of ["r", "w"]) { $(id).max = $("n").value; }
  for (const o of document.querySelectorAll("output")) o.value = $(o.htmlFor[0]).value;
  $("apply").disabled = level("n") !== clusterN;
  $("apply-reason").textContent = $("apply").disabled && clusterN ? `N is fixed while the cluster runs. Set N back to ${clusterN} to apply R and W, or restart the program with -n\u00a0${level("n")}.` : "";
  $("guarantee").textContent = await (await fetch(`guarantee?n=${level("n")}&r=${level("r")}&w=${level("w")}`)).text();
}
// Moves the sliders to the levels in use, when the page loads or the program restarts with another N.
function resetLevels(s) {
  clusterN = s.n;
  $("n").value = s.n;
  for (const id of ["r", "w"]) {
    $(id).max = s.n;
    $(id).value = s[id];
  }
  updateGuarantee();
}
$("levels").oninput = updateGuarantee;
$("levels").onsubmit = (e) => { e.preventDefault(); post(`admin/levels?r=${level("r")}&w=${level("w")}`); };
$("heal").onclick = () => post("admin/heal");

// Load a panel's source excerpts the first time they are expanded.
for (const details of document.querySelectorAll("details")) {
  details.addEventListener("toggle", async () => {
    const functions = await (await fetch("source/" + details.dataset.source)).json();
    const box = make("div", undefined, "source");
    for (const f of functions) box.append(make("div", f.file, "file"), make("pre", f.text));
    details.append(box);
  }, { once: true });
}
// The source view is an overlay, so close it when focus moves elsewhere or on Escape.
const openSourceView = () => document.querySelector("details[open]");
document.addEventListener("focusin", (e) => {
  const details = openSourceView();
  if (details && !details.contains(e.target)) details.open = false;
});
document.addEventListener("keydown", (e) => {
  const details = openSourceView();
  if (e.key !== "Escape" || !details) return;
  details.open = false;
  details.querySelector("summary").focus();
});

// Screen readers announce every update to this region, so write it only when the step changes.
let drawnCaption = "";
function drawStep(s) {
  if (s.caption === drawnCaption) return;
  drawnCaption = s.caption;
  $("step").textContent = s.step.number ? `Step ${s.step.number} of ${s.step.of}` : "";
  $("caption").textContent = s.step.title;
  $("watch").textContent = s.step.watch;
}

const events = new EventSource("events");
events.onerror = () => { $("disconnected").hidden = false; };
events.onmessage = (e) => {
  const s = JSON.parse(e.data);
  $("disconnected").hidden = true;
  drawStep(s);
  $("acked").textContent = formatCount(s.writes.acked);
  $("failed").textContent = formatCount(s.writes.failed);
  $("lost-writes").textContent = formatCount(s.writes.lost);
  $("lost-writes").className = s.writes.lost ? "nonzero" : "";
  $("failed").className = s.failing ? "nonzero" : "";
  $("deletes").hidden = !s.writes.deleted;
  $("deleted").textContent = formatCount(s.writes.deleted);
  $("resurrected").textContent = formatCount(s.writes.back);
  $("resurrected").className = s.writes.back ? "nonzero" : "";
  $("unchecked").hidden = !s.writes.away;
  $("unchecked").textContent = `${formatCount(s.writes.away)} cannot be checked until the nodes that store them are back`;
  $("ops").textContent = formatCount(s.ops);
  $("total").textContent = formatCount(s.total);
  drawClients(s);
  $("heal").hidden = !s.cut;
  $("inuse").textContent = `in use: N=${s.n} R=${s.r} W=${s.w}`;
  if (s.ring && s.ring !== drawnFingerprint) drawRing(s.ring);
  drawDownArcs(s.nodes || []);
  removeStaleCards(s.nodes || []);
  drawNodes(s.nodes || []);
  drawKeys(s.keys);
  drawStrip(s.ranges || "");
  drawHot(s.hot);
  drawPlots(s);
  if (s.n !== clusterN) resetLevels(s);
};
