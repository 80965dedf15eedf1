// swift-format-ignore-file

/// The dashboard's only page. It is a string literal because SwiftPM compiles an embedded resource byte by byte, which
/// is many times slower.
let dashboardPage: String = #"""
<!doctype html>
<html lang="en">
<!-- One file, as it is served whole out of the program, which allows its script and its style by their hashes. -->
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Holdfast</title>
<style>
  :root {
    color-scheme: light dark;
    --page: #f6f7f9; --card: #fff; --ink: #16191d; --soft: #59616b; --line: #d9dde3; --good: #1b7a3d; --bad: #b3261e; --warn: #8a5a00;
    --o1: #3b6fd4; --o2: #c2571a; --o3: #2c8a57; --o4: #8d4bb8; --o5: #a8820a; --o6: #c0397b; --o7: #18808f; --o8: #6b6f2a; --none: #9aa1aa; --button: #3b6fd4; --link: #2a5bbd;
  }
  @media (prefers-color-scheme: dark) {
    :root {
      --page: #14171a; --card: #1c2024; --ink: #e8ebee; --soft: #9ba5b0; --line: #31373e; --good: #6fd08f; --bad: #ff8a80; --warn: #e6b450;
      --o1: #5b8def; --o2: #e2793c; --o3: #46b077; --o4: #b27ade; --o5: #cda62b; --o6: #e36aa3; --o7: #3fb0c1; --o8: #9ba24a; --none: #68707a; --button: #3b6fd4; --link: #8db2f7;
    }
  }
  * { box-sizing: border-box; }
  body { margin: 0; background: var(--page); color: var(--ink); font: 14px/1.45 system-ui, sans-serif; }
  header { display: flex; flex-wrap: wrap; gap: .5rem 1.5rem; align-items: baseline; padding: 1rem 1.25rem .25rem; }
  h1 { font-size: 1.25rem; margin: 0; }
  h2 { font-size: .95rem; margin: 0 0 .6rem; }
  main { display: grid; grid-template-columns: repeat(auto-fit, minmax(min(100%, 28rem), 1fr)); gap: 1rem; padding: .75rem 1.25rem 1.5rem; align-items: start; }
  section { background: var(--card); border: 1px solid var(--line); border-radius: 8px; padding: 1rem; min-width: 0; }
  .soft { color: var(--soft); } .good { color: var(--good); } .bad { color: var(--bad); } .warn { color: var(--warn); }
  .mono, code { font-family: ui-monospace, monospace; font-size: .92em; }
  code { background: var(--page); border-radius: 3px; padding: 0 .2em; }
  .stale > :not(h2) { opacity: .45; }
  .scroll { overflow-x: auto; }
  table { border-collapse: collapse; width: 100%; }
  th { text-align: left; font-weight: 500; color: var(--soft); }
  th, td { padding: .25rem .75rem .25rem 0; border-bottom: 1px solid var(--line); white-space: nowrap; }
  td.n, th.n { text-align: right; font-variant-numeric: tabular-nums; }
  tbody tr:last-child td { border-bottom: 0; }
  .swatch { display: inline-block; width: .75em; height: .75em; border-radius: 2px; margin-right: .4em; vertical-align: -.05em; }
  #map { display: flex; flex-wrap: wrap; gap: 4px; }
  #map button { width: 2.6rem; height: 2.1rem; padding: 0; border: 0; border-radius: 4px; font: inherit; font-size: .8rem; color: #fff; cursor: pointer; position: relative; }
  #map button.lagging::after { content: ""; position: absolute; right: 3px; top: 3px; width: 7px; height: 7px; border-radius: 50%; background: #fff; }
  #map h3 { flex-basis: 100%; font-size: .85rem; font-weight: 500; color: var(--soft); margin: .3rem 0 0; }
  #map button[aria-pressed=true] { box-shadow: 0 0 0 2px var(--card), 0 0 0 4px var(--ink); }
  :focus-visible { outline: 3px solid var(--o1); outline-offset: 2px; }
  #shard { min-height: 3.2em; margin: .75rem 0 0; }
  .plots { display: grid; grid-template-columns: repeat(auto-fit, minmax(min(100%, 20rem), 1fr)); gap: 1rem; }
  .wide { grid-column: 1 / -1; }
  svg { display: block; width: 100%; height: auto; aspect-ratio: 480 / 154; }
  svg text { fill: var(--soft); font-size: 11px; }
  svg .grid { stroke: var(--line); stroke-width: 1; }
  svg path { fill: none; stroke-width: 1.8; stroke-linejoin: round; vector-effect: non-scaling-stroke; }
  figure { margin: 0; } figcaption { display: flex; flex-wrap: wrap; gap: .2rem 1rem; margin-bottom: .3rem; }
  form { display: flex; flex-wrap: wrap; gap: .5rem .8rem; align-items: end; }
  label { display: grid; gap: .15rem; color: var(--soft); min-width: 0; }
  input, select, textarea { font: inherit; padding: .35rem .5rem; border: 1px solid var(--line); border-radius: 5px; background: var(--page); color: var(--ink); width: 12rem; max-width: 100%; }
  select { width: auto; min-width: 7rem; }
  input, select, form button { height: 2.2rem; }
  textarea { width: 100%; min-height: 6rem; resize: vertical; }
  .long { flex: 1 1 16rem; } .long input { width: 100%; }
  form button, button.plain { font: inherit; padding: .4rem .9rem; border: 1px solid var(--button); border-radius: 5px; background: var(--button); color: #fff; cursor: pointer; }
  button.plain { background: none; border-color: var(--line); color: var(--ink); }
  a { color: var(--link); }
  a[aria-current] { font-weight: 600; text-decoration: none; }
  #access { padding: .5rem 1.25rem; }
  #access[hidden] { display: none; }
  .text { white-space: pre-wrap; overflow-wrap: anywhere; }
  td.text, td:has(> .text) { min-width: 8rem; }
  #found, #note, #outcome { margin: .8rem 0 .4rem; overflow-wrap: anywhere; }
  #state { margin: .4rem 0; max-height: 16rem; overflow: auto; }
  #list, #events { max-height: 24rem; overflow: auto; border-top: 1px solid var(--line); }
  #fields { display: contents; } .whole { flex-basis: 100%; }
  #h-entity { outline: none; }
  #entities a, #happened a { white-space: pre-wrap; overflow-wrap: anywhere; }
  #entities td, #rows td, #happened td { vertical-align: top; }
  #plot-balance { max-width: 34rem; }
  #figures { font-size: 1.05rem; font-variant-numeric: tabular-nums; }
  #ending { margin-top: .6rem; max-height: 14rem; overflow: auto; }
  .limited .operators, #entity:not(.has-balance) .money { display: none; }
  #details:has(#balance:not([hidden])) #state:not(.past) { display: none; }
  #more, #earlier { margin: .5rem 0 .25rem; }
  summary { cursor: pointer; } summary h2 { display: inline; }
  #care .plots { margin-top: 1rem; } #care td, #problems td { vertical-align: top; } #care td .plain { padding: .1rem .6rem; margin-right: .3rem; }
  #feed { margin-top: 1rem; max-height: 24rem; overflow: auto; border-top: 1px solid var(--line); }
  #entity h3 { font-size: .9rem; margin: 1.2rem 0 .5rem; }
</style>
<header>
  <h1>Holdfast</h1>
  <span id="summary" role="status">Asking the cluster …</span>
  <span id="cluster" class="soft mono"></span>
</header>
<form id="access" hidden>
  <label>This node requires a token <input id="token" type="password" required autocomplete="off" spellcheck="false"></label>
  <button>Use token</button>
  <span id="access-problem" class="bad" role="alert"></span>
</form>
<main>
  <section id="trouble" class="wide" aria-labelledby="h-problems" hidden>
    <h2 id="h-problems">Problems</h2>
    <div class="scroll" tabindex="0" role="region" aria-labelledby="h-problems">
      <table><thead><tr><th>Problem<th>Since<th>Details<th>What to do</thead><tbody id="problems"></tbody></table>
    </div>
  </section>
  <section class="operators" aria-labelledby="h-members">
    <h2 id="h-members">Nodes</h2>
    <div class="scroll" tabindex="0" role="region" aria-labelledby="h-members">
      <table><thead><tr><th>Node<th>Name<th>Address<th>Status<th class="n">Leads<th class="n">Replicas<th class="n">Behind</thead><tbody id="members"></tbody></table>
    </div>
  </section>
  <section class="operators" aria-labelledby="h-shards">
    <h2 id="h-shards">Shards by leader</h2>
    <div id="map" role="group" aria-labelledby="h-shards"></div>
    <p id="shard" class="soft" aria-live="polite">Choose a shard to see its term, its replicas and their lag. A dot marks a shard with a lagging replica.</p>
  </section>
  <section class="wide" aria-labelledby="h-find">
    <h2 id="h-find">Find entities</h2>
    <form id="find">
      <label>Kind <select id="kind" required></select></label>
      <label>ID, prefix or @tag <input id="prefix" autocomplete="off" autocapitalize="none" spellcheck="false"></label>
      <label class="long">Where <input id="where" class="mono" maxlength="1024" autocomplete="off" autocapitalize="none" spellcheck="false"></label>
      <label>Order by <input id="order" class="mono" maxlength="1024" autocomplete="off" autocapitalize="none" spellcheck="false"></label>
      <button>List</button>
      <button id="open" type="button" class="plain">Open this ID</button>
      <button id="follow" type="button" class="plain" aria-pressed="false">Follow events</button>
    </form>
    <p id="found" role="status" class="soft">Where takes a condition over id, tag, revision and the fields. Order by takes a field or an expression; add desc to reverse the order.</p>
    <p id="total" role="status" hidden></p>
    <div id="list" class="scroll" tabindex="0" role="region" aria-label="Entities found" hidden>
      <table><thead><tr><th>ID<th class="n">Revision<th>State</thead><tbody id="entities"></tbody></table>
      <button id="more" type="button" class="plain">More</button>
    </div>
    <div id="feed" class="scroll" tabindex="0" role="region" aria-label="Events of the kind, newest first" hidden>
      <table><thead><tr><th>ID<th class="n">Revision<th>Event<th>Data<th>When</thead><tbody id="happened"></tbody></table>
    </div>
  </section>
  <section id="entity" class="wide" aria-labelledby="h-entity">
    <h2 id="h-entity" class="text" tabindex="-1">One entity</h2>
    <p id="note" role="status" class="soft">Choose an entity from the list, or open an ID, to see its state and events and to send it commands.</p>
    <div id="details" hidden>
      <figure id="balance" hidden>
        <figcaption><b id="figures"></b></figcaption>
        <svg id="plot-balance" viewBox="0 0 480 154" role="img" aria-label="The balance after each event that is shown"></svg>
      </figure>
      <div id="ending" class="scroll" tabindex="0" role="region" aria-label="Open holds and timers" hidden>
        <table><thead><tr><th>Open hold or timer<th class="n">Amount<th>Ends</thead><tbody id="pending"></tbody></table>
      </div>
      <p id="undelivered" class="bad text" hidden></p>
      <pre id="state" class="mono text" tabindex="0" role="region" aria-label="State"></pre>
      <div id="changes" class="scroll" tabindex="0" role="region" aria-label="What changed" hidden>
        <table><thead><tr><th>Changed<th id="before"><th id="after"></thead><tbody id="differences"></tbody></table>
      </div>
      <h3 id="h-command">Send a command</h3>
      <form id="command" aria-labelledby="h-command">
        <label>Command or query <select id="name"></select></label>
        <div id="fields"></div>
        <button>Send</button>
      </form>
      <p id="outcome" role="status"></p>
      <button id="again" type="button" class="plain" hidden>Retry with the same idempotency key</button>
      <h3>Events, newest first</h3>
      <div id="events" class="scroll" tabindex="0" role="region" aria-label="Events, newest first">
        <table><thead><tr><th class="n">Revision<th>Event<th class="n money">Amount<th class="n money">Balance<th id="h-data">Data<th>When<th>Request<th>Caller</thead><tbody id="rows"></tbody></table>
        <button id="earlier" type="button" class="plain" hidden>Earlier events</button>
        <p id="gap" class="soft" role="status"></p>
      </div>
    </div>
  </section>
  <section class="wide operators" aria-labelledby="h-load">
    <h2 id="h-load">Load in the last two minutes</h2>
    <div class="plots">
      <figure><figcaption><span>Commits in the whole cluster</span><b id="rate" class="mono"></b></figcaption><svg id="plot-rate" viewBox="0 0 480 154" role="img" aria-label="Commits each second"></svg></figure>
      <figure><figcaption><span>Commit latency at this node</span><b id="latency" class="mono"></b></figcaption><svg id="plot-latency" viewBox="0 0 480 154" role="img" aria-label="Median and 99th percentile of the commit latency"></svg></figure>
    </div>
    <p id="work" class="soft"></p>
  </section>
  <section class="wide operators" aria-labelledby="h-care">
    <details id="care">
      <summary><h2 id="h-care">Versions, consumers, read models, effects and parked work</h2></summary>
      <p id="care-note" role="status" class="soft"></p>
      <div class="plots">
        <div class="scroll" tabindex="0" role="region" aria-label="Kinds">
          <table><thead><tr><th>Kind<th>Deployed versions<th>Serving<th>Problems</thead><tbody id="kinds"></tbody></table>
        </div>
        <div class="scroll" tabindex="0" role="region" aria-label="Consumers">
          <table><thead><tr><th>Consumer<th>Kind<th class="n">Behind<th>Acknowledged<th>Reader</thead><tbody id="consumers"></tbody></table>
        </div>
        <div class="scroll" tabindex="0" role="region" aria-label="Read models">
          <table><thead><tr><th>Read model<th class="n">Version<th class="n">Behind<th>State<th>Where</thead><tbody id="projections"></tbody></table>
        </div>
        <div class="scroll" tabindex="0" role="region" aria-label="Handlers of effects">
          <table><thead><tr><th>Effect<th>On nodes<th class="n">Waiting<th></thead><tbody id="handlers"></tbody></table>
        </div>
        <div class="scroll" tabindex="0" role="region" aria-label="Parked">
          <table><thead><tr><th>Parked<th>From<th>Message or effect<th>Reason<th></thead><tbody id="parked"></tbody></table>
        </div>
      </div>
      <div class="plots">
        <form id="move"><label>Move the shard <input id="moved" required placeholder="counter/7" autocomplete="off" spellcheck="false"></label>
          <label>to <select id="target"></select></label><button class="plain">Move it</button></form>
        <form id="leave"><label>Drain and remove a node <select id="leaving" required></select></label><button class="plain">Remove it</button></form>
      </div>
    </details>
  </section>
</main>
<script>
"use strict";
const $ = id => document.getElementById(id);
const colour = node => node ? `var(--o${(node - 1) % 8 + 1})` : "var(--none)";
const number = value => !Number.isFinite(value) ? "?" : value.toLocaleString("en", { maximumFractionDigits: value < 10 ? 1 : 0 });

/// All times are shown in UTC, as in the journal.
const when = time => new Date(time).toISOString().replace("T", " ").replace("Z", " UTC");

function row(cells) {
  const line = document.createElement("tr");
  for (const cell of cells) {
    const field = line.insertCell();
    if (cell instanceof Node) field.append(cell); else field.textContent = cell.text ?? cell;
    if (cell.kind) field.className = cell.kind;
  }
  return line;
}

/// A node's message, in which commands stand between backticks.
function prose(text) {
  const span = document.createElement("span");
  span.className = "text";
  span.append(...text.split(/`([^`]+)`/).map((part, position) =>
    position % 2 ? Object.assign(document.createElement("code"), { textContent: part }) : part));
  return span;
}

// A token, if the node asks for one: it stays in this tab, and nowhere else.

let token = sessionStorage.getItem("holdfast-token") ?? "";

async function ask(path, options = {}) {
  const headers = token ? { ...options.headers, Authorization: `Bearer ${token}` } : options.headers;
  const answer = await fetch(path, { ...options, headers });
  // A proxy may ask for something else.
  if (answer.status === 401 && answer.headers.get("WWW-Authenticate")?.includes('realm="holdfast"')) {
    $("access").hidden = false;
    $("access-problem").textContent = token ? "The token is not known there." : "";
  } else if (answer.ok || answer.status === 403) {
    $("access").hidden = true;
  }
  return answer;
}

$("access").onsubmit = event => {
  event.preventDefault();
  token = $("token").value.trim();
  sessionStorage.setItem("holdfast-token", token);
  $("token").value = "";
  $("access").hidden = true;
  // Another token may see other kinds, and more of the cluster.
  description = listed = opened = null;
  document.body.classList.remove("limited");
};

// Members and shards

let cluster = null, chosen = null;

function nodeLabel(node, isWell) {
  const label = document.createElement("span"), swatch = document.createElement("span");
  swatch.className = "swatch";
  swatch.style.background = colour(isWell ? node : null);
  label.append(swatch, String(node));
  return label;
}

let shownProblems = "";

function showProblems() {
  // Only after a change, so that a command can be selected and copied.
  const shown = JSON.stringify(cluster.problems);
  if (shown === shownProblems) return;
  shownProblems = shown;
  $("trouble").hidden = !cluster.problems.length;
  $("problems").replaceChildren(...cluster.problems.map(found => row([{ text: found.name, kind: "bad" },
    found.since ? when(found.since) : "?", prose(visible(found.message)), prose(found.advice ?? "")])));
}

/// How many entries a replica lacks. A new owner reports the whole log for a voter that has not answered it yet: that is NaN.
const lagOf = (shard, node) => shard.voters.includes(Number(node)) && shard.behind[node] >= shard.commit ? NaN : shard.behind[node];

/// - Parameter isCurrent: false while this page's node does not answer; then nothing is known of any member.
function showMembers(isCurrent) {
  const behind = {};
  for (const shard of cluster.shards)
    for (const node in shard.behind) behind[node] = (behind[node] ?? 0) + lagOf(shard, node);
  $("members").replaceChildren(...cluster.members.filter(m => m.status !== "removed").map(member => {
    const isWell = member.status === "up" && member.reachable;
    const status = member.status + (member.status === "up" && !member.reachable ? ", unreachable" : "");
    return row([nodeLabel(member.node, isCurrent && isWell), member.name, { text: member.address, kind: "mono" },
      isCurrent ? { text: status, kind: isWell ? "good" : "bad" } : { text: "unknown", kind: "soft" },
      ...[member.owns, member.replicas, behind[member.node] ?? 0].map(count => ({ text: isCurrent && cluster.coordinator ? number(count) : "?", kind: "n" }))]);
  }));
}

function showShards() {
  const shards = cluster.shards.filter(shard => shard.shard !== "directory");
  const map = $("map");
  const known = new Map([...map.querySelectorAll("button")].map(tile => [tile.dataset.shard, tile]));
  if (known.size !== shards.length || shards.some(shard => !known.has(shard.shard))) {
    const focused = document.activeElement?.dataset?.shard;
    map.replaceChildren();
    known.clear();
    let kind = null;
    for (const shard of shards) {
      const [of, place] = shard.shard.split("/");
      if (of !== kind) {
        const heading = document.createElement("h3");
        heading.textContent = kind = of;
        map.append(heading);
      }
      const tile = document.createElement("button");
      tile.type = "button";
      tile.dataset.shard = shard.shard;
      tile.textContent = place;
      tile.onclick = () => { chosen = $("moved").value = shard.shard; showShards(); };
      map.append(tile);
      known.set(shard.shard, tile);
    }
    if (focused) known.get(focused)?.focus();
  }
  for (const shard of shards) {
    const tile = known.get(shard.shard), isBehind = Object.keys(shard.behind).length > 0;
    tile.style.background = colour(shard.owner);
    tile.classList.toggle("lagging", isBehind);
    tile.setAttribute("aria-pressed", String(shard.shard === chosen));
    tile.setAttribute("aria-label", `${shard.shard}, ${shard.owner ? "leader node " + shard.owner : "no leader"}${isBehind ? ", a replica is behind" : ""}`);
  }
  const shard = shards.find(shard => shard.shard === chosen);
  if (!shard) return;
  const lag = Object.keys(shard.behind).map(node => `node ${node} by ${number(lagOf(shard, node))}`).join(", ");
  const learners = shard.learners.length ? `, learning ${shard.learners.join(" ")}` : "";
  const text = `${shard.shard}: leader ${shard.owner ? "node " + shard.owner : "none"}, term ${shard.term ?? "?"}, replicas on ${shard.voters.join(" ")}${learners}, `
    + `${number(shard.commit)} entries committed, behind: ${lag || "none"}.`;
  if ($("shard").textContent !== text) $("shard").textContent = text;
}

// Plots

const span = 120;
const rates = [], medians = [], tails = [];
const keep = (series, value) => { series.push(value); if (series.length > span) series.shift(); };

function svgElement(name, attributes, text) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", name);
  for (const key in attributes) element.setAttribute(key, attributes[key]);
  if (text !== undefined) element.textContent = text;
  return element;
}

/// At most four characters, so that it fits left of the axis: 0.25, 500, 2.5K, 100K.
const axisLabel = value => value.toLocaleString("en", { notation: "compact", maximumSignificantDigits: 2 });

function plot(svg, lines, unit) {
  const [width, height, left, bottom] = [480, 150, 60, 14];
  const top = Math.max(0, ...lines.flatMap(line => line.values.filter(Number.isFinite))) || 1;
  const step = 10 ** Math.floor(Math.log10(top));
  const limit = [1, 2, 5, 10].map(factor => factor * step).find(value => value >= top) ?? top;
  const y = value => 8 + (height - 8 - bottom) * (1 - value / limit);
  const parts = [];
  for (const share of [0, .5, 1]) {
    parts.push(svgElement("line", { class: "grid", x1: left, x2: width, y1: y(limit * share), y2: y(limit * share) }));
    parts.push(svgElement("text", { x: left - 6, y: y(limit * share) + 4, "text-anchor": "end" }, axisLabel(limit * share) + (share === 1 ? unit : "")));
  }
  parts.push(svgElement("text", { x: left, y: height - 1 }, "2 min ago"), svgElement("text", { x: width, y: height - 1, "text-anchor": "end" }, "now"));
  for (const line of lines) {
    let path = "", isDrawing = false;
    line.values.forEach((value, position) => {
      if (!Number.isFinite(value)) { isDrawing = false; return; }
      const x = width - (line.values.length - 1 - position) * (width - left) / (span - 1);
      path += `${isDrawing ? "L" : "M"}${x.toFixed(1)} ${y(value).toFixed(1)}`;
      isDrawing = true;
    });
    const curve = svgElement("path", { d: path });
    // By its property: the page's policy forbids the attribute.
    curve.style.stroke = line.colour;
    parts.push(curve);
  }
  svg.replaceChildren(...parts);
}

/// What the histogram of the last second says: the bucket is found, and within it a straight line is assumed.
function quantile(buckets, share) {
  const total = buckets.at(-1)?.count ?? 0;
  if (!total) return NaN;
  let below = 0, from = 0;
  for (const bucket of buckets) {
    if (bucket.count >= share * total) {
      if (!Number.isFinite(bucket.bound)) return from;
      return from + (bucket.bound - from) * (share * total - below) / (bucket.count - below);
    }
    below = bucket.count;
    from = bucket.bound;
  }
  return NaN;
}

let lastCommits = null, lastBuckets = null;

function showRate() {
  const now = performance.now();
  const shards = new Map(cluster.shards.filter(shard => shard.shard !== "directory").map(shard => [shard.shard, shard]));
  if (lastCommits) {
    // A shard's progress is known only between two reports of one term. Otherwise the plot has a gap.
    const steps = [...shards.values()].map(shard => {
      const before = lastCommits.shards.get(shard.shard);
      return before?.term === shard.term && shard.commit >= before?.commit ? shard.commit - before.commit : NaN;
    });
    keep(rates, cluster.coordinator ? steps.reduce((sum, step) => sum + step, 0) * 1000 / (now - lastCommits.at) : NaN);
  }
  lastCommits = { shards, at: now };
  $("rate").textContent = rates.length ? `${number(rates.at(-1))}/s` : "";
  plot($("plot-rate"), [{ values: rates, colour: "var(--o1)" }], "/s");
}

function showLatency(text) {
  const buckets = [...text.matchAll(/^holdfast_commit_seconds_bucket\{le="([^"]+)"\} (\d+)$/gm)]
    .map(match => ({ bound: match[1] === "+Inf" ? Infinity : Number(match[1]), count: Number(match[2]) }));
  // The counts begin again when the node does.
  if (lastBuckets?.length === buckets.length && buckets.every((bucket, place) => bucket.count >= lastBuckets[place].count)) {
    const recent = buckets.map((bucket, place) => ({ bound: bucket.bound, count: bucket.count - lastBuckets[place].count }));
    keep(medians, quantile(recent, .5) * 1000);
    keep(tails, quantile(recent, .99) * 1000);
    const [median, tail] = [medians.at(-1), tails.at(-1)];
    $("latency").textContent = Number.isFinite(median) ? `p50 ${number(median)} ms, p99 ${number(tail)} ms` : "nothing committed";
  }
  lastBuckets = buckets;
  plot($("plot-latency"), [{ values: tails, colour: "var(--o2)" }, { values: medians, colour: "var(--o1)" }], " ms");
}

/// Messages, timers and effects that the shards of this node have still to see to, and what waits for an operator's word.
function showWork(text) {
  const found = [...text.matchAll(/^holdfast_work_(waiting|parked)\{kind="[^"]*",type="(\w+)"\} (\d+)$/gm)]
    .map(match => ({ state: match[1], type: match[2], count: Number(match[3]) }));
  const sum = wanted => found.filter(wanted).reduce((sum, work) => sum + work.count, 0);
  const waiting = ["message", "timer", "effect"].map(type => [sum(work => work.state === "waiting" && work.type === type), type])
    .filter(([count]) => count > 0).map(([count, type]) => `${number(count)} ${type}${count === 1 ? "" : "s"}`);
  const parked = sum(work => work.state === "parked"), held = cluster.heldTimers;
  $("work").textContent = [
    waiting.length ? `Waiting at this node: ${waiting.join(", ")}.` : "",
    parked ? `Parked: ${number(parked)}; see outbox list --parked.` : "",
    held ? `Held since a restore: ${number(held.count)} timers; timers release lets them go on.` : "",
  ].filter(Boolean).join(" ");
}

/// This page's node does not answer, so what it said before may no longer be true.
function showSilence() {
  showMembers(false);
  lastCommits = lastBuckets = null;
  for (const series of [rates, medians, tails]) keep(series, NaN);
  for (const id of ["rate", "latency", "work"]) $(id).textContent = "";
}

/// A token for some entities may not see the cluster, which is no error.
function showLimited() {
  document.body.classList.add("limited");
  say($("summary"), "soft", "This token is limited to some entities, so the cluster is not shown.");
}

function markStale(isStale) {
  for (const id of ["problems", "map", "plot-rate"]) $(id).closest("section").classList.toggle("stale", isStale);
}

async function refresh() {
  if (!document.hidden || !cluster) {
    if (!description) describe().catch(() => { /* asked again in a second */ });
    if (!document.body.classList.contains("limited")) try {
      const body = cluster = await get("/v1/cluster", { signal: AbortSignal.timeout(15_000) });
      markStale(false);
      const up = body.members.filter(member => member.status === "up" && member.reachable).length, count = body.problems.length;
      const state = count ? `${count} problem${count === 1 ? "" : "s"}` : body.settled ? "settled" : "not settled: " + body.unsettledReason;
      $("summary").textContent = `${up} of ${body.members.filter(m => m.status !== "removed").length} nodes up, ${state}`;
      $("summary").className = count ? "bad" : body.settled ? "good" : "warn";
      $("cluster").textContent = `cluster ${body.cluster}, ${body.coordinator ? "coordinator node " + body.coordinator : "no coordinator responds"}`;
      showProblems();
      showMembers(true);
      showShards();
      showRate();
      const metrics = await (await ask("/metrics", { signal: AbortSignal.timeout(15_000) })).text();
      showLatency(metrics);
      showWork(metrics);
    } catch (error) {
      if (error.status === 403 && token) showLimited();
      else say($("summary"), "bad", error.status ? error.message : `This page's node does not respond (${error.message}). Other nodes may be up: open one of them.`);
      markStale(true);
      if (cluster) showSilence();
    }
  }
  setTimeout(refresh, 1000);
}

// Entities. What is looked at stands in the address behind #, so that it can be kept, sent to somebody, and gone back to.
// Ids, states and messages are anybody's: they become text, never HTML.

const wanted = () => ({ kind: "", prefix: "", where: "", order: "", id: "", revision: "", ...Object.fromEntries(new URLSearchParams(location.hash.slice(1))) });
/// Names and values for a URL, without empty ones.
const choices = of => new URLSearchParams(Object.entries(of).filter(([, value]) => value));
const place = changes => "#" + choices({ ...wanted(), ...changes });

/// A link to what is looked at, but for `changes`: the first of them says whether it leads to what is shown.
function link(text, changes) {
  const link = document.createElement("a");
  link.textContent = visible(text);
  link.dataset.changes = JSON.stringify(changes);
  aim(link);
  return link;
}

function aim(link) {
  const changes = JSON.parse(link.dataset.changes), [name, value] = Object.entries(changes)[0];
  link.href = place(changes);
  if (wanted()[name] === value) link.setAttribute("aria-current", "true"); else link.removeAttribute("aria-current");
}

/// Characters that would change how the text around them reads are written out.
const visible = text => text.replace(/[\0-\x09\x0b-\x1f\x7f-\x9f\u200e\u200f\u2028-\u202e\u2066-\u2069]/g, mark => "\\u" + mark.charCodeAt(0).toString(16).padStart(4, "0"));
const json = (value, indent) => visible(JSON.stringify(value, null, indent) ?? "");

/// A value for a cell. A long one is folded, and opens with a click.
function folded(value) {
  const text = json(value), element = document.createElement(text.length > 300 ? "details" : "span");
  element.className = "mono text";
  if (text.length > 300) element.append(Object.assign(document.createElement("summary"), { textContent: `${text.slice(0, 200)} …` }));
  element.append(text);
  return element;
}

/// A whole number of 64 bits, exactly.
const exact = value => typeof value === "bigint" ? value : BigInt(json(value));
const amount = value => exact(value).toLocaleString("en");

/// JSON with its numbers as they were written, where the browser can: a double does not hold all 64-bit integers.
const parse = text => JSON.parse(text, !JSON.rawJSON || !/\d{16}/.test(text) ? undefined
  : (key, value, context) => typeof value === "number" && !Number.isSafeInteger(value) ? JSON.rawJSON(context.source) : value);

function say(element, tone, text) {
  element.className = tone;
  element.replaceChildren(tone === "bad" ? prose(text) : text);
}

/// What an answer says: its JSON, and the error if it is one. Only a node's error has a `code`: a proxy's says nothing of what happened.
/// - Throws: what came in place of the JSON.
async function read(answer) {
  const text = await answer.text(), other = { message: `HTTP status ${answer.status}, not from a node: ${text.slice(0, 200)}` };
  let body;
  try { body = parse(text); } catch { if (answer.ok) throw new Error(other.message); }
  const error = body?.error, isOwn = typeof error?.code === "string" && typeof error.requestID === "string";
  return { body, error: answer.ok ? null : isOwn ? error : other };
}

/// The JSON of an answer.
/// - Throws: the error, with the `status` if a node gave it.
async function get(path, options) {
  const answer = await ask(path, options), { body, error } = await read(answer);
  if (error) throw Object.assign(new Error(error.message), { status: error.code && answer.status, code: error.code, resumeAfter: error.resumeAfter });
  return body;
}

const problem = error => error.status ? error.message : `No response: ${error.message}`;

function pathOf(kind, id) {
  if (id === "." || id === "..") throw new Error(`In a URL “${id}” is no name: only the command line reaches this entity.`);
  return `/v1/entities/${encodeURIComponent(kind)}/${encodeURIComponent(id)}`;
}

// What there is: kinds, commands, and what they take

let description = null;

/// A part of the OpenAPI document, with each reference replaced by its schema. The schemas have no cycles.
function resolved(part, schemas) {
  if (Array.isArray(part)) return part.map(item => resolved(item, schemas));
  if (!part || Object.getPrototypeOf(part) !== Object.prototype) return part;
  if (typeof part.$ref === "string") return resolved(schemas[part.$ref.split("/").pop()], schemas);
  return Object.fromEntries(Object.entries(part).map(([key, value]) => [key, resolved(value, schemas)]));
}

async function describe() {
  const found = await get("/openapi.json");
  if (description) return;
  description = { paths: resolved(found.paths, found.components.schemas) };
  const kinds = Object.keys(found.paths).map(path => path.match(/^\/v1\/entities\/([^/]+)$/)?.[1]).filter(Boolean);
  $("kind").replaceChildren(...kinds.map(kind => new Option(kind)));
  $("kind").onchange = hint;
  onhashchange = navigate;
  navigate();
}

/// The schemas of the members of a kind's state.
const membersOf = kind => description.paths[`/v1/entities/${kind}/{id}`]?.get.responses["200"].content["application/json"].schema.properties.state.properties ?? {};
const hasBalance = kind => membersOf(kind).balance?.type === "integer";
// An application may have kinds of these names, with other members.
const isCounter = kind => kind === "counter" && `${Object.keys(membersOf(kind))}` === "balance" && hasBalance(kind);
const isLedger = kind => kind === "ledger" && ["balance", "held", "available", "holds", "undelivered"].every(name => name in membersOf(kind));
const figures = ({ balance, held, available }) => `balance ${amount(balance)}` + (held === undefined ? "" : `, held ${amount(held)}, available ${amount(available)}`);

/// An expression that fits the kind's state.
function hint() {
  const name = Object.entries(membersOf($("kind").value)).find(([, schema]) => schema.type === "integer")?.[0];
  $("where").placeholder = name ? `state->>'${name}' < 10` : "revision > 10";
  $("order").placeholder = `${name ?? "revision"} desc`;
}

let listed = null, opened = null;

function navigate() {
  const { kind, prefix, where, order, id, revision } = wanted();
  const list = JSON.stringify([kind, prefix, where, order]), entity = JSON.stringify([kind, id]);
  if (kind && list !== listed) {
    if (![...$("kind").options].some(option => option.value === kind)) $("kind").append(new Option(kind));
    $("kind").value = kind;
    $("prefix").value = prefix;
    $("where").value = where;
    $("order").value = order;
    find();
  }
  hint();
  if (kind && entity !== opened) openEntity(kind, id);
  else if (id && path) showState();
  [listed, opened] = [list, entity];
  for (const link of document.querySelectorAll("a[data-changes]")) aim(link);
}

/// Goes there, also where the page is there already.
function go(changes) {
  const hash = place(changes);
  if (hash === location.hash) navigate(); else location.hash = hash;
}

// Which ones?

let search = 0;

$("find").onsubmit = event => {
  event.preventDefault();
  const kind = $("kind").value;
  listed = null;
  go({ kind, prefix: $("prefix").value, where: $("where").value.trim(), order: $("order").value.trim(), ...kind !== wanted().kind && { id: "", revision: "" } });
};

$("open").onclick = () => {
  const kind = $("kind").value, id = $("prefix").value;
  if (!id) return $("prefix").focus();
  opened = null;
  go({ kind, id, revision: "", ...kind !== wanted().kind && { prefix: "", where: "", order: "" } });
};

const pageSize = 50, sortedMax = 1_024;

/// - Parameters:
///   - after: the last id that is shown, to continue in the order of ids.
///   - limit: a list in another order is one page, so more of it is a longer page.
async function find(after = null, limit = pageSize) {
  const mine = ++search;
  const { kind, prefix, where, order } = wanted();
  if (!after) { $("entities").replaceChildren(); $("list").hidden = $("total").hidden = true; }
  say($("found"), "soft", "Looking …");
  if (isTag(prefix) && !where && !order && !after) return findTag(mine, prefix);
  try {
    const condition = [where && (after ? `(${where})` : where), after && `id > '${after.replaceAll("'", "''")}'`].filter(Boolean).join(" AND ");
    const page = await listOf(kind, { limit, ...scope(prefix), where: condition, "order-by": order || "id" });
    if (mine !== search) return;
    $("entities").append(...page.entities.map(entity => entityRow(kind, entity, entity.id)));
    const count = $("entities").rows.length, isCut = page.entities.length === limit;
    $("list").hidden = !count;
    $("more").hidden = !isCut || limit >= sortedMax;
    $("more").onclick = () => order ? find(null, Math.min(2 * limit, sortedMax)) : find(page.entities.at(-1).id);
    say($("found"), "soft", isCut ? `The first ${number(count)} by ${order || "id"}.` : count ? `${number(count)} found.`
      : prefix || where ? `No ${kind} matches.` : `Nothing has happened to any ${kind} yet. Open an id to send it its first command.`);
    if (!after && count && hasBalance(kind)) showTotal(mine, kind, choices({ sum: "balance", ...scope(prefix), where }));
  } catch (error) {
    if (mine === search) say($("found"), "bad", problem(error));
  }
}

const isTag = text => /^@[^:]+$/.test(text);
/// A tag can stand anywhere in an ID.
const scope = text => isTag(text) ? { tag: text } : { prefix: text };
const listOf = (kind, options) => get(`/v1/entities/${encodeURIComponent(kind)}?${choices({ ...options, select: isLedger(kind) ? "balance,held,available" : "" })}`);

function entityRow(kind, entity, title) {
  const state = isLedger(kind) || isCounter(kind) ? figures(entity.state) : folded(entity.state);
  const line = row([link(title, { id: entity.id, kind, revision: "" }), { text: entity.revision, kind: "n" }, state]);
  line.cells[0].className = "text";
  return line;
}

/// Shows a customer's entities of all kinds.
async function findTag(mine, tag) {
  const kinds = [...$("kind").options].map(option => option.value);
  const pages = await Promise.allSettled(kinds.map(kind => listOf(kind, { tag, limit: sortedMax, "order-by": "id" })));
  if (mine !== search) return;
  const gaps = [];
  for (const [place, { value, reason }] of pages.entries()) {
    const kind = kinds[place];
    if (reason) gaps.push(`${kind}: ${problem(reason)}`);
    else if (value.entities.length === sortedMax) gaps.push(`Only the first ${number(sortedMax)} of the kind ${kind} are shown. Add a condition to see others.`);
    $("entities").append(...(value?.entities ?? []).map(entity => entityRow(kind, entity, `${kind} ${entity.id}`)));
  }
  const count = $("entities").rows.length;
  $("list").hidden = !count;
  $("more").hidden = true;
  say($("found"), gaps.length ? "bad" : "soft", [`${number(count)} with the tag ${visible(tag)}, in all kinds.`, ...gaps].join(" "));
}

/// The sum of all that match, not only of those that are shown.
async function showTotal(mine, kind, query) {
  const [tone, text] = await get(`/v1/aggregates/${encodeURIComponent(kind)}?${query}`).then(
    ({ count, sum }) => ["", `${count === 1 ? "Its balance is" : `The ${amount(count)} balances add up to`} ${amount(sum)}.`], error => ["bad", `No sum: ${problem(error)}`]);
  if (mine !== search) return;
  say($("total"), tone, text);
  $("total").hidden = false;
}

// What happens to a kind

let feed = null;

$("follow").onclick = async () => {
  const isOn = !feed, kind = $("kind").value;
  feed?.abort();
  feed = isOn ? new AbortController() : null;
  $("follow").setAttribute("aria-pressed", String(isOn));
  $("follow").textContent = isOn ? `Following ${kind}: stop` : "Follow events";
  $("feed").hidden = !isOn;
  if (!isOn) return;
  $("happened").replaceChildren();
  const { signal } = feed;
  for (let after = "now"; !signal.aborted; ) {
    try {
      const answer = await ask(`/v1/events/${encodeURIComponent(kind)}?after=${after}`, { headers: { Accept: "text/event-stream" }, signal });
      if (!answer.ok) {
        if ((await read(answer)).error.code && [409, 410].includes(answer.status)) after = "now";
        throw new Error(answer.statusText);
      }
      for await (const { id, data } of fieldsOf(answer.body)) {
        if (data) {
          const fact = parse(data);
          $("happened").prepend(row([link(fact.id, { kind, id: fact.id, revision: "" }), { text: fact.revision, kind: "n" }, visible(fact.type ?? ""),
            folded(fact.data), when(fact.recordedAt)]));
          while ($("happened").rows.length > 200) $("happened").lastElementChild.remove();
        }
        // The last event of a batch has the position behind it.
        if (id) after = id;
      }
    } catch { /* the node is asked again */ }
    await new Promise(resolve => setTimeout(resolve, 1000));
  }
};

// What is looked at by who runs the cluster, while it is open: each answer asks every shard.

async function showCare() {
  if (!$("care").open || document.hidden || !cluster) return;
  const members = cluster.members.filter(member => member.status !== "removed");
  for (const [choice, first] of [[$("target"), ["whichever node suits", ""]], [$("leaving"), ["", ""]]]) {
    const options = [first, ...members.map(member => [`node ${member.node}, ${member.name}`, String(member.node)])];
    if (JSON.stringify(options) !== choice.dataset.shown) choice.replaceChildren(...options.map(([text, value]) => new Option(text, value)));
    choice.dataset.shown = JSON.stringify(options);
  }
  // What stays the same keeps its buttons: one may just be pressed.
  const fill = (body, items, cells, none) => {
    const text = JSON.stringify(items);
    if (body.dataset.shown !== text) body.replaceChildren(...items.length ? items.map(item => row(cells(item))) : [row([{ text: none, kind: "soft" }])]);
    body.dataset.shown = text;
  };
  const versions = kind => {
    const nodes = Map.groupBy(kind.members, member => member.version);
    return [...nodes].map(([version, members]) => `version ${version} on node${members.length > 1 ? "s" : ""} ${members.map(member => member.node).join(" ")}`).join(", ") || "none";
  };
  try {
    const [kinds, consumers, models, handlers, parked] = await Promise.all(["/v1/kinds", "/v1/consumers", "/v1/projections", "/v1/effects", "/v1/outbox?parked=true"].map(path => get(path)));
    fill($("kinds"), kinds.kinds, kind => {
      const serving = [...new Set(kind.shards.map(shard => shard.version))].map(version => version ?? "?").join(", ");
      const trouble = kind.shards.flatMap(shard => [shard.problem && `${shard.shard}: ${shard.problem}`, ...shard.quarantined.map(entity => `${entity.id} in quarantine: ${entity.reason}`)]).filter(Boolean);
      return [kind.kind, versions(kind), `version ${serving}`, trouble.length ? Object.assign(prose(visible(trouble.slice(0, 5).join("\n"))), { className: "bad text" }) : { text: "none", kind: "good" }];
    }, "none yet");
    fill($("consumers"), consumers.consumers, consumer => [consumer.name, consumer.kind, { text: consumer.behind === null ? "?" : number(consumer.behind), kind: "n" },
      consumer.acknowledgedAt ? when(consumer.acknowledgedAt) : "never", { text: visible(consumer.reader ?? "nobody"), kind: "text" }], "none");
    fill($("projections"), models.projections, model => [model.name, { text: model.version ?? "?", kind: "n" }, { text: model.behind === undefined ? "?" : number(model.behind), kind: "n" },
      { text: visible(model.state), kind: model.problem || model.stopped.length ? "bad text" : "text" }, { text: visible(model.path), kind: "text" }], "none");
    fill($("handlers"), handlers.handlers, handler => [handler.name, handler.nodes.join(" ") || "none", { text: number(handler.waiting) + (handler.paused ? ", paused" : ""), kind: handler.paused ? "n warn" : "n" },
      press(handler.paused ? "Resume" : "Pause", `/v1/effects/${handler.paused ? "resume" : "pause"}`, { handler: handler.name })], "none");
    fill($("parked"), parked.items, item => {
      const buttons = document.createElement("span");
      buttons.append(press("Try again", "/v1/outbox/retry", { id: item.id }), press("Drop", "/v1/outbox/drop", { id: item.id }, `Give up ${item.id} for good?`));
      return [item.id, { text: visible(`${item.kind} ${item.entity}`), kind: "text" }, { text: visible(item.name ?? item.command ?? item.type), kind: "text" },
        { text: visible(item.parked), kind: "text" }, buttons];
    }, "nothing");
  } catch (error) { say($("care-note"), "bad", problem(error)); }
}

function press(text, path, body, question) {
  const button = document.createElement("button");
  button.className = "plain";
  button.textContent = text;
  button.onclick = () => { if (!question || confirm(question)) tell(path, body, text); };
  return button;
}

/// An operator's word: each may be said again.
async function tell(path, body, title) {
  say($("care-note"), "soft", `${title} …`);
  try {
    const answer = await ask(path, { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify(body), signal: AbortSignal.timeout(15_000) });
    const { error } = await read(answer);
    if (error && !error.code) throw new Error(error.message);
    say($("care-note"), error ? "bad" : "good", error ? `${title}: ${error.message}` : `${title}: decided.`);
  } catch (error) { say($("care-note"), "bad", `${title}: no response (${error.message}). It may have taken effect.`); }
  showCare();
}

$("move").onsubmit = event => {
  event.preventDefault();
  const node = $("target").value;
  tell("/v1/cluster/move", { shard: $("moved").value.trim(), node: node ? Number(node) : null }, `Move ${$("moved").value.trim()}`);
};

$("leave").onsubmit = event => {
  event.preventDefault();
  const node = Number($("leaving").value);
  if (confirm(`Have node ${node} hand over all it has, and leave the cluster for good?`)) tell("/v1/cluster/remove", { node }, `Remove node ${node}`);
};

$("care").ontoggle = showCare;
setInterval(showCare, 5_000);

// One entity

let stream = null, look = 0, path = "", newest = 0;
/// The newest state that is known, with its revision.
let current = null;

/// The newest state, or the one that the address asks for, with what its event changed.
/// - Returns: whether there is such an entity.
async function showState() {
  const mine = look, { revision } = wanted();
  const isCurrent = () => mine === look && revision === wanted().revision;
  try {
    const now = await get(path);
    if (!isCurrent()) return true;
    newest = Math.max(newest, now.revision);
    $("details").hidden = false;
    $("state").classList.toggle("past", Boolean(revision));
    current = now;
    showBalances();
    showPending(now.state, isCurrent);
    if (!revision) {
      $("changes").hidden = true;
      $("state").textContent = json(now.state, 2);
      say($("note"), "soft", now.revision ? `Revision ${now.revision}, the newest.` : "Nothing has happened to it yet: this is its first state.");
      return true;
    }
  } catch (error) {
    if (isCurrent()) say($("note"), "bad", problem(error));
    return false;
  }
  try {
    const then = await get(`${path}?revision=${encodeURIComponent(revision)}`);
    const before = await get(`${path}?revision=${Math.max(0, then.revision - 1)}`);
    if (!isCurrent()) return true;
    $("state").textContent = json(then.state, 2);
    showChanges(before, then);
    say($("note"), "soft", `As it was at revision ${then.revision}. `);
  } catch (error) {
    if (!isCurrent()) return true;
    $("state").textContent = "";
    $("changes").hidden = true;
    say($("note"), "bad", `${problem(error)} `);
  }
  $("note").append(link("Show the newest", { revision: "" }));
  return true;
}

/// The figures, the balance after each event that is shown, and its chart. A counter's event may lack the balance, so it is worked out backwards from the state.
function showBalances() {
  const { kind } = wanted(), isShown = isLedger(kind) || isCounter(kind);
  $("entity").classList.toggle("has-balance", isShown);
  $("h-data").textContent = isCounter(kind) ? "Cause" : "Data";
  $("balance").hidden = !isShown;
  if (!isShown || !current) return;
  $("figures").textContent = figures(current.state);
  const points = [];
  let [revision, balance] = [current.revision, exact(current.state.balance)];
  for (const line of $("rows").rows) {
    const { fact } = line;
    const isNext = fact.revision === revision;
    const after = isLedger(kind) ? exact(fact.data.balance) : isNext ? balance : null;
    if (isNext) [revision, balance] = [revision - 1, balance - exact(fact.data.by)];
    line.cells[2].textContent = exact(fact.data.by) ? amount(fact.data.by) : "";
    line.cells[3].textContent = after === null ? "" : amount(after);
    if (after !== null) points.unshift({ revision: fact.revision, balance: Number(after) });
  }
  plotBalance(points);
}

function plotBalance(points) {
  const svg = $("plot-balance"), [width, height, left, bottom] = [480, 150, 60, 14];
  svg.style.display = points.length < 2 ? "none" : "";
  if (points.length < 2) return;
  const balances = points.map(point => point.balance), low = Math.min(0, ...balances), high = Math.max(0, ...balances);
  const y = value => 8 + (height - 8 - bottom) * (high - value) / (high - low || 1);
  const steps = balances.map((value, place) => `V${y(value).toFixed(1)}H${(left + (width - left) * (place + 1) / points.length).toFixed(1)}`);
  const curve = svgElement("path", { d: `M${left} ${y(balances[0]).toFixed(1)}${steps.join("")}` });
  curve.style.stroke = "var(--o1)";
  svg.replaceChildren(
    ...[...new Set([low, high])].flatMap(value => [svgElement("line", { class: "grid", x1: left, x2: width, y1: y(value), y2: y(value) }),
      svgElement("text", { x: left - 6, y: y(value) + 4, "text-anchor": "end" }, value.toLocaleString("en", { notation: "compact", maximumSignificantDigits: 3 }))]),
    svgElement("text", { x: left, y: height + 2 }, `revision ${points[0].revision}`),
    svgElement("text", { x: width, y: height + 2, "text-anchor": "end" }, `revision ${points.at(-1).revision}`), curve);
}

/// A ledger's open holds and refused changes, or another entity's timers, such as a counter's expiry.
async function showPending(state, isCurrent) {
  const { kind, id } = wanted(), holdsMax = 200;
  let lines;
  if (isLedger(kind)) {
    const holds = Object.entries(state.holds).sort(([, one], [, other]) => one.until - other.until);
    lines = holds.slice(0, holdsMax).map(([name, hold]) => [{ text: name, kind: "mono text" }, { text: amount(hold.by), kind: "n" }, when(hold.until)]);
    if (state.window?.until) lines.unshift([{ text: "window: the balance returns to 0", kind: "text" }, "", when(state.window.until)]);
    if (holds.length > holdsMax) lines.push([{ text: `and ${number(holds.length - holdsMax)} more: the query holds lists all`, kind: "soft" }, "", ""]);
  } else {
    const { timers } = await get(`/v1/timers/${encodeURIComponent(kind)}/${encodeURIComponent(id)}`).catch(() => ({ timers: [] }));
    lines = timers.map(timer => [{ text: isCounter(kind) ? "expiry: the balance returns to 0" : visible(timer.name), kind: "text" }, "", timer.due ? when(timer.due) : "parked"]);
  }
  if (!isCurrent()) return;
  $("pending").replaceChildren(...lines.map(row));
  $("ending").hidden = !lines.length;
  const refused = isLedger(kind) ? state.undelivered : [];
  $("undelivered").textContent = refused.map(({ revision, change, reason }) => visible(`Revision ${revision}: ${change.id} has refused ${amount(change.by)}: ${reason}`)).join("\n");
  $("undelivered").hidden = !refused.length;
}

function showChanges(before, then) {
  const found = differences(before.state, then.state, "");
  $("changes").hidden = false;
  $("before").textContent = `At revision ${before.revision}`;
  $("after").textContent = `At revision ${then.revision}`;
  const cell = value => value === undefined ? { text: "absent", kind: "soft" } : folded(value);
  $("differences").replaceChildren(...found.slice(0, 200).map(([name, old, value]) => row([{ text: name, kind: "mono text" }, cell(old), cell(value)])));
  if (!found.length) $("differences").append(row(["nothing", "", ""]));
}

/// What differs between two values of JSON, each as its place, the old and the new.
function differences(old, value, name) {
  const isNested = value => value !== null && typeof value === "object" && !JSON.isRawJSON?.(value);
  if (!isNested(old) || !isNested(value) || Array.isArray(old) !== Array.isArray(value)) return json(old) === json(value) ? [] : [[name || "all of it", old, value]];
  const member = (value, key) => Object.hasOwn(value, key) ? value[key] : undefined;
  return [...new Set([...Object.keys(old), ...Object.keys(value)])]
    .flatMap(key => differences(member(old, key), member(value, key), name ? `${name}.${visible(key)}` : visible(key)));
}

/// The fields of each event that a stream brings, until it ends.
async function* fieldsOf(stream) {
  const reader = stream.pipeThrough(new TextDecoderStream()).getReader();
  let text = "";
  for (let part = await reader.read(); !part.done; part = await reader.read()) {
    const blocks = (text + part.value).split("\n\n");
    text = blocks.pop();
    for (const block of blocks) yield Object.fromEntries(block.split("\n").map(line => line.split(/: ?(.*)/s, 2)));
  }
}

/// Server-sent events read by hand, as an EventSource bears no token; resumes after the last event when the connection ends.
async function follow(path, after, signal, take) {
  while (!signal.aborted) {
    try {
      const answer = await ask(`${path}?after=${after}`, { headers: { Accept: "text/event-stream" }, signal });
      if (!answer.ok) {
        const { error } = await read(answer);
        if (error.resumeAfter === undefined) throw new Error(answer.statusText);
        if (error.code === "erased") {
          $("rows").replaceChildren();
          await showState();
        }
        if (signal.aborted) return;
        showGap(error);
        after = error.resumeAfter;
        continue;
      }
      for await (const { data } of fieldsOf(answer.body)) {
        if (!data) continue;
        const fact = parse(data);
        after = fact.revision;
        take(fact);
      }
    } catch { /* the node is asked again */ }
    await new Promise(resolve => setTimeout(resolve, 1000));
  }
}

/// Why a ledger's event happened, in words.
function reasons({ note, hold, estimate, until, late, from, also, through, change, reason }) {
  return visible([
    note, hold && `hold ${hold} of ${amount(estimate)}${until ? ` until ${when(until)}` : ""}`, late && "late", from && `from ${from}`,
    also && `also ${also.map(({ kind, id, by }) => `${amount(by)} to ${kind === "counter" ? "counter " : ""}${id}`).join(", ")}`,
    !hold && until && `until ${when(until)}`, through && `holds that ran out by ${when(through)}`, change && `${change.id} has refused ${amount(change.by)}: ${reason}`,
  ].filter(Boolean).join("; "));
}

function eventRow(fact) {
  const revision = link(String(fact.revision), { revision: String(fact.revision) });
  revision.title = "The state at this revision, and what changed";
  const { kind } = wanted(), money = { text: "", kind: "n money" };
  const line = row([revision, visible(fact.type ?? ""), money, money, isLedger(kind) ? { text: reasons(fact.data), kind: "text" } : isCounter(kind) ? visible(fact.cause ?? "") : folded(fact.data),
    when(fact.recordedAt), { text: visible(fact.requestID ?? ""), kind: "mono text" }, { text: visible(fact.caller ?? ""), kind: "text" }]);
  line.fact = fact;
  line.cells[0].className = "n";
  line.dataset.revision = fact.revision;
  return line;
}

const eventsAtOnce = 100, eventsShown = 1_000;
/// The last revision that is known to be trimmed or erased.
let goneThrough = 0;
const showEarlier = () => { $("earlier").hidden = !($("rows").lastElementChild?.dataset.revision > goneThrough + 1); };

function showGap({ code, resumeAfter }) {
  goneThrough = Number(resumeAfter);
  $("gap").textContent = `The events up to revision ${resumeAfter} are ${code === "erased" ? "erased" : "trimmed"}.`;
  showEarlier();
}

async function openEntity(kind, id) {
  stream?.abort();
  stream = null;
  const mine = ++look;
  newest = 0;
  current = null;
  $("ending").hidden = true;
  $("h-entity").textContent = id ? `${kind} ${visible(id)}` : "One entity";
  $("details").hidden = true;
  $("rows").replaceChildren();
  goneThrough = 0;
  $("gap").textContent = "";
  showEarlier();
  // What became of a command stays until it is known.
  if (!isSending && $("again").hidden) $("outcome").textContent = "";
  say($("note"), "soft", id ? "Asking for it …" : "Choose an entity from the list, or open an ID, to see its state and events and to send it commands.");
  if (!id) return;
  $("h-entity").focus();
  path = "";
  try { path = pathOf(kind, id); } catch (error) { say($("note"), "bad", error.message); return; }
  showCommands(kind);
  while (!await showState() && mine === look) await new Promise(resolve => setTimeout(resolve, 2_000));
  if (mine !== look) return;
  stream = new AbortController();
  let pending = null;
  follow(`${path}/events`, Math.max(0, newest - eventsAtOnce), stream.signal, fact => {
    if (mine !== look) return;
    newest = Math.max(newest, fact.revision);
    $("rows").prepend(eventRow(fact));
    while ($("rows").rows.length > eventsShown) $("rows").lastElementChild.remove();
    showEarlier();
    // Many events may come at once; the state is asked for when they have been shown.
    pending ??= setTimeout(() => { pending = null; showState(); }, 150);
  });
}

$("earlier").onclick = async () => {
  const mine = look, first = Number($("rows").lastElementChild.dataset.revision), after = Math.max(goneThrough, first - 1 - eventsAtOnce);
  try {
    const page = await get(`${path}/events?after=${after}&limit=${first - 1 - after}`);
    if (mine === look && first === Number($("rows").lastElementChild.dataset.revision)) $("rows").append(...page.events.reverse().map(eventRow));
    showEarlier();
    showBalances();
  } catch (error) {
    if (mine !== look) return;
    if (error.resumeAfter === undefined) return say($("note"), "bad", problem(error));
    showGap(error);
    if (!$("earlier").hidden) $("earlier").click();
  }
};

// Commands and queries

const operations = () => Object.entries(description.paths).flatMap(([path, does]) => {
  const [, kind, name] = path.match(/^\/v1\/entities\/([^/]+)\/\{id\}\/([^/]+)$/) ?? [];
  // Only queries can also be sent with GET.
  return does.post ? [{ kind, name, isQuery: !!does.get, schema: does.post.requestBody?.content["application/json"].schema }] : [];
});

function showCommands(kind) {
  if ($("name").dataset.kind === kind) return;
  $("name").dataset.kind = kind;
  const own = operations().filter(operation => operation.kind === kind);
  $("name").replaceChildren(...[["Commands", false], ["Queries", true]].map(([label, isQuery]) => {
    const group = document.createElement("optgroup");
    group.label = label;
    group.append(...own.filter(operation => operation.isQuery === isQuery).map(operation => new Option(operation.name)));
    return group;
  }).filter(group => group.children.length));
  $("command").hidden = !own.length;
  showFields();
}

$("name").onchange = showFields;

/// A field for each member that the command takes; one for all of its JSON where the schema names none.
function showFields() {
  const schema = operations().find(operation => operation.kind === $("name").dataset.kind && operation.name === $("name").value)?.schema ?? {};
  const members = schema.type === "object" && !schema.maxProperties && schema.properties;
  $("fields").replaceChildren(...members
    ? Object.entries(members).map(([name, member]) => field(name, member, schema.required?.includes(name)))
    : [field("", schema, true)]);
}

function field(name, schema, isRequired) {
  const options = schema.anyOf ?? [schema.type].flat().map(type => ({ ...schema, type }));
  const some = options.filter(option => option.type !== "null"), isNullable = some.length < options.length;
  const [type] = some.length === 1 ? some : [{}], mayBeEmpty = isNullable || !isRequired;
  const values = type.enum ?? (type.type === "boolean" ? [false, true] : null);
  const isNumber = type.type === "integer" || type.type === "number", isText = type.type === "string";
  const input = document.createElement(values ? "select" : isNumber || isText ? "input" : "textarea");
  if (values) {
    if (mayBeEmpty) input.append(new Option("", ""));
    input.append(...values.map(value => new Option(value, JSON.stringify(value))));
  } else if (isNumber) {
    // Text, as a number's field rounds nothing but turns with the mouse's wheel.
    input.pattern = type.type === "integer" ? "-?(0|[1-9][0-9]*)" : "-?(0|[1-9][0-9]*)([.][0-9]+)?([eE][+\\-]?[0-9]+)?";
    input.title = type.type === "integer" ? "A whole number" : "A number, as 12.5";
    input.required = !mayBeEmpty;
  } else if (!isText) {
    input.className = "mono";
    input.required = !mayBeEmpty;
    if (!mayBeEmpty) input.value = JSON.stringify(example(type), null, 1);
    input.oninput = () => input.setCustomValidity("");
  }
  input.autocomplete = "off";
  input.spellcheck = false;
  Object.assign(input.dataset, { name, isText, empty: isNullable && isRequired ? "null" : isText && isRequired ? '""' : "" });
  const label = document.createElement("label");
  if (input.type === "textarea") label.className = "whole";
  const unit = isNumber && ["expiresIn", "releaseIn"].includes(name) && (isCounter(wanted().kind) || isLedger(wanted().kind)) ? ", in seconds" : "";
  label.append(`${name || "JSON"}${unit}${mayBeEmpty ? " (may be left empty)" : ""}`, input);
  return label;
}

/// What a schema takes, to be filled in.
function example(schema) {
  if (schema.properties) return Object.fromEntries(Object.entries(schema.properties).slice(0, schema.maxProperties).map(([name, member]) => [name, example(member)]));
  if (schema.enum) return schema.enum[0];
  return { array: schema.items ? [example(schema.items)] : [], string: "", integer: 0, number: 0, boolean: false, object: {} }[schema.type] ?? null;
}

/// The JSON that the fields say, with numbers as they were typed.
/// - Returns: nil where one of them is no JSON, which it then says itself.
function written() {
  const members = [];
  for (const input of $("fields").querySelectorAll("input, select, textarea")) {
    const text = input.value === "" ? input.dataset.empty : input.dataset.isText === "true" ? JSON.stringify(input.value) : input.value;
    if (text === "") continue;
    try { JSON.parse(text); } catch (error) {
      input.setCustomValidity(`This is no JSON: ${error.message}`);
      input.reportValidity();
      return null;
    }
    if (!input.dataset.name) return text;
    members.push(`${JSON.stringify(input.dataset.name)}:${text}`);
  }
  return `{${members.join(",")}}`;
}

let isSending = false;

$("command").onsubmit = event => {
  event.preventDefault();
  const body = written();
  if (body === null || isSending) return;
  const name = $("name").value, isQuery = $("name").selectedOptions[0].parentElement.label === "Queries";
  // One press is one command: all its attempts have one key. (randomUUID is only there with TLS or on this machine.)
  const key = isQuery ? null : `auto~${Math.floor(Date.now() / 1000)}-` + Array.from(crypto.getRandomValues(new Uint8Array(10)), byte => byte.toString(16).padStart(2, "0")).join("");
  send({ title: `${$("h-entity").textContent}, ${name}`, path: `${path}/${name}`, body, key, mayHaveHappened: false });
};

/// Sends until there is an answer, for half a minute. What was sent may have happened, until an answer to its key says more.
async function send(command) {
  const tell = (tone, text) => say($("outcome"), tone, `${command.title}: ${text}`);
  const headers = { "Content-Type": "application/json", ...command.key && { "Idempotency-Key": command.key } };
  const end = Date.now() + 30_000;
  isSending = true;
  $("again").hidden = true;
  tell("soft", "sending …");
  for (let pause = 250; ; pause = Math.min(2 * pause, 4_000)) {
    let status = 0, body, error;
    try {
      const answer = await ask(command.path, { method: "POST", headers, body: command.body, signal: AbortSignal.timeout(15_000) });
      ({ body, error } = await read(answer));
      if (!error && body.reply === undefined) throw new Error("the response is not from a node");
      status = answer.status;
    } catch (failure) { error = { message: failure.message }; }
    const message = error?.message;
    if (!error) tell("good", `${command.key ? "done" : "queried"}, reply ${json(body.reply)}, revision ${body.receipt?.revision ?? body.revision}.`);
    else if (error.code === "refused") tell("warn", `refused by the entity: ${message}. Nothing happened.`);
    else {
      const isPassing = [0, 502, 503, 504].includes(status);
      command.mayHaveHappened ||= command.key !== null && (!error.code || error.code === "outcome-unknown");
      if (isPassing && Date.now() + pause < end) {
        tell("soft", `no response yet, retrying … (${message})`);
        await new Promise(resolve => setTimeout(resolve, pause));
        continue;
      }
      if (command.mayHaveHappened) {
        tell("bad", `outcome unknown. It may have happened, or may still happen. (${message})`);
        $("again").onclick = () => send(command);
        $("again").hidden = false;
      } else if (status === 403) tell("bad", `not allowed: ${message}. Nothing happened.`);
      else tell("bad", `${command.key ? "not committed. Nothing happened" : "no response"}. (${message})`);
    }
    isSending = false;
    return;
  }
}

refresh();
</script>
</html>

"""#
