// swift-format-ignore-file
// Generated from page.html by Config/embed-page.
extension StatusPage {
  package static let html = ##"""
<!doctype html>
<!-- The page at the sidecar's API. It only reads, by GET below v1/. Config/embed-page puts it into the program. -->
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>Leasehold</title>
<link rel="icon"
  href="data:image/svg+xml,%3Csvg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 16 16'%3E%3Cpath fill='%230b6b72' d='M1 2h4v12H1zM6 6h4v8H6zM11 10h4v4h-4z'/%3E%3C/svg%3E">
<style>
:root {
  --paper: #fcfcfa; --ink: #1b1d1f; --soft: #5b6067; --line: #e2e3df; --stay: #e6e8e6; --pinned: #7b8184;
  --accent: #0b6b72;
  --mono: ui-monospace, "SF Mono", "Cascadia Mono", Menlo, Consolas, "DejaVu Sans Mono", monospace;
}
@media (prefers-color-scheme: dark) {
  :root {
    --paper: #15181a; --ink: #e4e6e6; --soft: #9ba2a8; --line: #2c3134; --stay: #2a2f32; --pinned: #7a8387;
    --accent: #58bdc3;
  }
}
* { box-sizing: border-box; }
html { -webkit-text-size-adjust: 100%; text-size-adjust: 100%; scrollbar-gutter: stable; }
body {
  margin: 0 auto; max-width: 72rem; padding: 0 1.25rem 4rem; background: var(--paper); color: var(--ink);
  font: 14px/1.45 system-ui, sans-serif; font-variant-numeric: tabular-nums;
}
h1, h2, h3, p, figure, table, ul, dl, dd { margin: 0; padding: 0; }
a { color: var(--accent); text-underline-offset: 2px; }
:focus-visible { outline: 2px solid var(--accent); outline-offset: 2px; border-radius: 2px; }
[hidden] { display: none !important; }
.away { visibility: hidden; }
.unseen { position: absolute; width: 1px; height: 1px; overflow: hidden; clip-path: inset(50%); white-space: nowrap; }
.skip:not(:focus) { position: absolute; left: -99rem; }
.soft { color: var(--soft); }
code, .key { font: 12.5px/1.45 var(--mono); font-variant-ligatures: none; }
.key { unicode-bidi: isolate; direction: ltr; white-space: pre; color: inherit; text-decoration: none; }
#why-key { white-space: pre-wrap; overflow-wrap: anywhere; }
a.key:hover { text-decoration: underline; }
.odd { border: 1px solid; border-radius: 2px; padding: 0 2px; margin: 0 1px; font-size: .8em; }

header { display: flex; flex-wrap: wrap; align-items: center; gap: .5rem 1rem; padding: 1rem 0 .75rem; }
h1 { font-size: 15px; font-weight: 650; letter-spacing: -.005em; }
#search { flex: 1 1 18rem; display: flex; gap: .5rem; justify-content: flex-end; }
input, select, button { font: inherit; color: inherit; }
input[type=search], input[type=password], select, button {
  border: 1px solid var(--soft); border-radius: 4px; background: transparent; padding: .25rem .6rem; min-height: 2rem;
}
select option { background: var(--paper); }
input[type=search] { flex: 0 1 26rem; min-width: 0; }
input::placeholder { color: var(--soft); opacity: 1; }
button { cursor: pointer; }
button:hover { border-color: var(--accent); color: var(--accent); }

#health { display: flex; gap: .25rem .6rem; padding: .5rem 0; border-top: 1px solid var(--line); min-height: 2.5rem; }
#health-text { flex: 0 1 auto; min-width: 0; }
#health-more { flex: none; }
.sign {
  flex: none; display: inline-block; min-width: 1.2rem; height: 1.2rem; line-height: 1.2rem; text-align: center;
  font-weight: 700;
}
.sign.well { color: var(--accent); }
.sign.fault { background: var(--ink); color: var(--paper); border-radius: 3px; }
#fresh { flex: none; margin-left: auto; padding-left: .5rem; color: var(--soft); }

nav { display: flex; gap: 1.5rem; border-bottom: 1px solid var(--line); }
nav a {
  padding: .45rem 0; color: var(--soft); text-decoration: none; border-bottom: 2px solid transparent;
  margin-bottom: -1px; white-space: nowrap;
}
nav a:hover { color: var(--ink); }
nav a[aria-current] { color: var(--ink); border-color: var(--accent); font-weight: 600; }

main { outline: none; }
section > h2 {
  font-size: 21px; line-height: 1.3; font-weight: 600; letter-spacing: -.012em; margin: 1.5rem 0 .25rem;
  text-wrap: balance;
}
h3 { font-size: 14px; font-weight: 650; margin: 2rem 0 .4rem; }
.lead { color: var(--soft); max-width: 60rem; text-wrap: pretty; }
.beside { display: grid; grid-template-columns: minmax(0, 1fr) 23rem; gap: 0 2.5rem; align-items: start; }
#notice { border-left: 3px solid var(--ink); padding: .1rem 0 .1rem .9rem; margin: 1.25rem 0; max-width: 52rem; }
#notice p + * { margin-top: .5rem; }
#notice form { display: flex; gap: .5rem; }
.stale { opacity: .55; }

.command { display: flex; align-items: flex-start; gap: .6rem; max-width: 52rem; }
.command code {
  flex: 1; min-width: 0; padding: .4rem .6rem; background: var(--stay); border-radius: 4px; overflow-wrap: anywhere;
  white-space: pre-wrap;
}

.legend {
  display: flex; flex-wrap: wrap; gap: .1rem 1.1rem; color: var(--soft); font-size: 12px; margin: .9rem 0 .3rem;
}
.legend i {
  display: inline-block; width: .7rem; height: .7rem; margin-right: .35rem; vertical-align: -1px; border-radius: 1px;
}
.goes { background: var(--accent); fill: var(--accent); }
.stays { background: var(--stay); fill: var(--stay); }
.pins { background: var(--pinned); fill: var(--pinned); }
svg { display: block; overflow: visible; }
svg text { font-size: 11px; fill: var(--soft); }
svg text.strong, svg text.accent { paint-order: stroke; stroke: var(--paper); stroke-width: 3px; }
svg .grid { stroke: var(--line); }
svg .limit { stroke: var(--ink); stroke-dasharray: 5 3; }
svg .before { stroke: var(--ink); fill: none; stroke-dasharray: 2 2; }
svg .curve { fill: none; stroke-width: 2; stroke: var(--ink); }
svg .curve.accent { stroke: var(--accent); }
svg text.strong { fill: var(--ink); }
svg text.accent { fill: var(--accent); }
#horizon-chart { height: 320px; }
#ages-chart { height: 280px; }
#leases-chart { height: 150px; }

#what-if {
  display: grid; grid-template-columns: max-content minmax(8rem, 20rem) 6.5rem max-content; justify-content: start;
  gap: 0 .8rem; align-items: center; min-height: 2rem; margin: 1.1rem 0 .25rem;
}
#what-if output { font-weight: 600; white-space: nowrap; }
#ttl { accent-color: var(--accent); width: 100%; margin: 0; height: 1.6rem; }
#ttl-effect { min-height: 2.9em; max-width: 46rem; }

table { width: 100%; border-collapse: collapse; table-layout: fixed; }
th { text-align: left; font-weight: 500; font-size: 12px; color: var(--soft); vertical-align: bottom; }
th, td {
  padding: .28rem .9rem .28rem 0; border-bottom: 1px solid var(--line); overflow: hidden; text-overflow: ellipsis;
  white-space: nowrap;
}
td:last-child, th:last-child { padding-right: 0; }
.w2 { width: 2.2rem; } .w3 { width: 3.6rem; } .w4 { width: 4.9rem; } .w5 { width: 5.9rem; } .w6 { width: 7rem; }
.n { text-align: right; }
td.wrap { white-space: normal; overflow-wrap: anywhere; }
td.at-top { vertical-align: top; }
td.chosen { font-weight: 600; }
td button {
  min-height: 0; padding: .05rem .5rem; font-size: 12px; border-color: var(--line); color: var(--soft);
  max-width: 100%;
}
td button.name {
  border: 0; padding: 0; color: inherit; overflow: hidden; text-overflow: ellipsis; text-align: left; display: block;
  width: 100%;
}
td button.name:hover { color: var(--accent); }
td button[aria-pressed=true], td button[aria-pressed=true] .key { color: var(--accent); font-weight: 600; }
.taken-back { text-decoration: line-through; }
#options-part table, #store-inside { max-width: 46rem; }
#regrets-part { margin-top: .75rem; }
details { margin-top: .75rem; }
summary { cursor: pointer; color: var(--soft); width: max-content; }
.big { font-size: 21px; font-weight: 600; letter-spacing: -.012em; }
.story { margin: 1rem 0; padding-left: 1rem; border-left: 2px solid var(--accent); list-style: none; }
.story li + li { margin-top: .35rem; }
#told {
  position: fixed; left: 50%; bottom: 1rem; transform: translateX(-50%); max-width: min(60rem, calc(100vw - 2rem));
  padding: .5rem .9rem; border-radius: 4px; background: var(--ink); color: var(--paper);
  overflow: hidden; text-overflow: ellipsis; white-space: nowrap;
}
#told:empty { visibility: hidden; }

@media (max-width: 56rem) { .beside { grid-template-columns: minmax(0, 1fr); } }
@media (max-width: 40rem) {
  body { padding: 0 .9rem 4rem; }
  #search { flex-basis: 100%; }
  input[type=search] { flex: 1; font-size: 16px; }
  nav { gap: 1.1rem; }
  section > h2 { font-size: 18px; }
  th, td { padding-right: .6rem; }
  #what-if { grid-template-columns: 1fr auto; }
  #ttl-reset { grid-area: 1 / 2; }
  #ttl-effect { min-height: 4.4em; }
  .command { flex-wrap: wrap; }
  .command code { flex-basis: 100%; }
  #health-text { display: -webkit-box; -webkit-box-orient: vertical; -webkit-line-clamp: 2; overflow: hidden; }

  /* Rows of two lines: the key or the name, and below it the figures with a word before each. */
  .stack, .stack tbody { display: block; }
  .stack thead { position: absolute; clip-path: inset(50%); }
  .stack tr {
    display: flex; flex-wrap: wrap; align-items: baseline; gap: 0 .9rem; padding: .4rem 0;
    border-bottom: 1px solid var(--line);
  }
  .stack td { padding: 0; border: 0; color: var(--soft); font-size: 13px; }
  .stack td.head { order: -1; flex: 0 0 100%; color: var(--ink); font-size: 14px; }
  .stack td:empty, .extra { display: none; }
  .stack td:last-child:not(.head) { margin-left: auto; }
  .stack [data-word]::before { content: attr(data-word) ' '; }
  #findings td.wrap { flex: 1 1 70%; color: var(--ink); }
}
</style>
</head>
<body>
<a class="skip" id="skip" href="#main">To the content</a>
<header>
  <h1>Leasehold</h1>
  <label class="unseen" for="cache">Cache</label>
  <select id="cache" hidden></select>
  <form id="search" role="search">
    <label class="unseen" for="key">Key</label>
    <input id="key" type="search" placeholder="Why is this key here, or gone?" autocomplete="off" autocapitalize="off"
      spellcheck="false" enterkeyhint="search">
    <button>Why?</button>
  </form>
</header>
<div id="health">
  <span id="health-sign" class="sign" aria-hidden="true"></span>
  <span id="health-text" role="status">Asking the sidecar …</span>
  <a id="health-more" hidden>What to do</a>
  <span id="fresh"></span>
</div>
<nav aria-label="Views">
  <a data-view="horizon">Horizon</a>
  <a data-view="right">Was it right?</a>
  <a data-view="owed">Owed</a>
  <a data-view="store">Store</a>
</nav>
<div id="notice" role="alert" hidden></div>
<main id="main" tabindex="-1">

<section id="horizon" hidden>
  <h2 id="horizon-fact"></h2>
  <p class="lead" id="horizon-more"></p>
  <div class="beside">
    <div>
      <div id="what-if">
        <label for="ttl">If the TTL were</label>
        <input id="ttl" type="range" min="0" step="1" aria-describedby="ttl-effect">
        <output id="ttl-text" for="ttl"></output>
        <button id="ttl-reset" class="away" type="button">As it is</button>
      </div>
      <p id="ttl-effect" class="soft"></p>
      <figure>
        <div class="legend" id="horizon-legend"></div>
        <div id="horizon-chart"></div>
      </figure>
      <details>
        <summary>The same in numbers</summary>
        <table>
          <thead>
            <tr>
              <th>from</th><th>to</th><th class="n">entries</th><th class="n">bytes</th><th class="n">stay</th>
            </tr>
          </thead>
          <tbody id="bins"></tbody>
        </table>
      </details>
    </div>
    <div id="prefixes-part">
      <h3>By prefix</h3>
      <table>
        <colgroup><col><col class="w4"><col class="w5"><col class="w4"></colgroup>
        <thead><tr><th>prefix</th><th class="n">entries</th><th class="n">bytes</th><th>when</th></tr></thead>
        <tbody id="prefixes"></tbody>
      </table>
    </div>
  </div>
  <div id="next-part">
    <h3 id="next-title">Next to go</h3>
    <table class="stack" aria-labelledby="next-title">
      <colgroup><col class="w4"><col class="w5"><col class="w5"><col><col><col class="w3"></colgroup>
      <thead>
        <tr>
          <th class="n">goes in</th><th class="n">unused for</th><th class="n">size</th><th>key</th>
          <th>keep it with</th><th><span class="unseen">Copy</span></th>
        </tr>
      </thead>
      <tbody id="next"></tbody>
    </table>
  </div>
</section>

<section id="right" hidden>
  <h2 id="advice"></h2>
  <p class="lead" id="advice-basis"></p>
  <div class="beside" id="ages-part">
    <figure>
      <div class="legend">
        How long entries had been unused when a hit came, and when they went: share of all, up to each time
      </div>
      <div id="ages-chart"></div>
    </figure>
    <div>
      <h3>Regret</h3>
      <p class="big" id="regret"></p>
      <p class="soft" id="regret-more"></p>
      <table id="regrets-part">
        <thead><tr><th>unused for</th><th class="n">hits</th><th class="n">bytes</th></tr></thead>
        <tbody id="regrets"></tbody>
      </table>
    </div>
  </div>
  <div id="options-part">
    <h3 id="options-title">What another TTL would do</h3>
    <table aria-labelledby="options-title">
      <colgroup><col class="w6"><col><col><col><col><col></colgroup>
      <thead>
        <tr>
          <th>TTL</th><th class="n">hits</th><th class="n extra">hits in all</th><th class="n">cache holds</th>
          <th class="n extra">entries</th><th class="n extra">bytes</th>
        </tr>
      </thead>
      <tbody id="options"></tbody>
    </table>
  </div>
</section>

<section id="owed" hidden>
  <h2 id="owed-fact"></h2>
  <div id="subscribers-part">
    <h3 id="subscribers-title">Subscribers</h3>
    <table class="stack" aria-labelledby="subscribers-title">
      <colgroup><col><col class="w5"><col class="w4"><col class="w4"><col><col class="w4"><col class="w5"></colgroup>
      <thead>
        <tr>
          <th>name</th><th>state</th><th class="n">owes</th><th class="n">oldest</th><th>which is</th>
          <th class="n">parked</th><th class="n">sent again</th>
        </tr>
      </thead>
      <tbody id="subscribers"></tbody>
    </table>
  </div>
  <div id="parked-part">
    <h3 id="parked-title">Parked</h3>
    <table class="stack" aria-labelledby="parked-title">
      <thead><tr><th>subscriber</th><th>key</th><th class="n">tries</th><th>reason</th></tr></thead>
      <tbody id="parked"></tbody>
    </table>
  </div>
  <div id="findings-part">
    <h3 id="findings-title">Hooks, janitors and disks, as leasehold doctor sees them</h3>
    <table class="stack" aria-labelledby="findings-title">
      <colgroup><col class="w2"><col class="w6"><col class="w5"><col></colgroup>
      <thead class="unseen"><tr><th>mark</th><th>cache</th><th>topic</th><th>finding</th></tr></thead>
      <tbody id="findings"></tbody>
    </table>
  </div>
  <div id="evictions-part">
    <h3 id="evictions-title">Last evictions</h3>
    <table class="stack" aria-labelledby="evictions-title">
      <colgroup><col class="w4"><col class="w5"><col class="w6"><col class="w5"><col class="w5"><col></colgroup>
      <thead>
        <tr>
          <th class="n">ago</th><th>reason</th><th>cache</th><th class="n">unused for</th><th class="n">size</th>
          <th>key</th>
        </tr>
      </thead>
      <tbody id="evictions"></tbody>
    </table>
  </div>
</section>

<section id="store" hidden>
  <h2 id="store-fact"></h2>
  <p class="lead" id="store-more"></p>
  <div id="store-inside">
    <h3 id="members-title">Members</h3>
    <table class="stack" aria-labelledby="members-title">
      <thead>
        <tr>
          <th>name</th><th>role</th><th class="n">behind</th><th class="n">last heard</th>
          <th class="extra">ID</th>
        </tr>
      </thead>
      <tbody id="members"></tbody>
    </table>
    <h3>Leases by deadline</h3>
    <div id="leases-chart"></div>
  </div>
</section>

<section id="why" hidden>
  <h2 id="why-fact"></h2>
  <p><span id="why-key" class="key"></span></p>
  <ul class="story" id="why-story"></ul>
  <p class="soft" id="why-more"></p>
  <div id="why-pin"></div>
</section>
</main>
<p id="told" role="status"></p>

<script>
'use strict';

const PERIOD_MS = 5000;           // Between two looks at what changes all the time.
const SLOW_PERIOD_MS = 20000;     // Between two looks at what changes rarely.
const PATIENCE_MS = 10000;
const TOLD_MS = 6000;
const DAY = 86400;
const NOTHING = { entries: 0, bytes: 0 };
const $ = (id) => document.getElementById(id);

// ---- Elements. Text gets into the page only as text: nothing here parses HTML.

function element(name, attributes, ...children) {
  const made = document.createElement(name);
  for (const [key, value] of Object.entries(attributes ?? {})) {
    if (key.startsWith('on')) made.addEventListener(key.slice(2), value);
    else if (value !== null && value !== false) made.setAttribute(key, value === true ? '' : value);
  }
  made.append(...children.flat());
  return made;
}

function shape(name, attributes, ...children) {
  const made = document.createElementNS('http://www.w3.org/2000/svg', name);
  for (const [key, value] of Object.entries(attributes)) made.setAttribute(key, value);
  made.append(...children.flat());
  return made;
}

/** Sets a text only if it has changed, so that screen readers do not repeat it. */
function say(id, text) {
  if ($(id).textContent !== text) $(id).textContent = text;
}

/** A cell. `word` stands before the content where a narrow screen has no room for the table's head. */
function cell(content, kind = '', word = null) {
  return element('td', { role: 'cell', class: kind || null, 'data-word': word }, content);
}

const number = (content, word = null, kind = '') => cell(content, `n ${kind}`.trim(), word);

/** Fills a table with a row for each item. Rows with the same name stay in place, with the focus or selection in them. */
function fill(id, items, cells, name = (item, index) => index) {
  const body = $(id);
  const part = $(`${id}-part`);
  if (part) part.hidden = items.length === 0;
  const old = new Map(Array.from(body.rows, (row) => [row.dataset.name, row]));
  const rows = items.map((item, index) => {
    const fresh = element('tr', { role: 'row', 'data-name': name(item, index) }, cells(item, index));
    const row = old.get(fresh.dataset.name);
    if (!row) return fresh;
    old.delete(fresh.dataset.name);
    [...fresh.cells].forEach((made, place) => {
      if (!row.cells[place].isEqualNode(made)) row.cells[place].replaceWith(made);
    });
    return row;
  });
  for (const row of old.values()) row.remove();
  rows.forEach((row, index) => {
    if (body.rows[index] !== row) body.insertBefore(row, body.rows[index] ?? null);
  });
}

/** Names the parts of tables, which lose their meaning where a narrow screen shows them in another layout. */
function nameTables() {
  const roles = { table: 'table', 'thead, tbody': 'rowgroup', 'thead tr': 'row', th: 'columnheader' };
  for (const [parts, role] of Object.entries(roles)) {
    for (const part of document.querySelectorAll(parts)) part.setAttribute('role', role);
  }
}

// ---- Figures, as the commands print them

const count = (value) => Math.round(value).toLocaleString('en-US');

function shortCount(value) {
  if (value < 10000) return count(value);
  return value < 1e6 ? `${+(value / 1e3).toFixed(1)} k` : `${+(value / 1e6).toFixed(1)} M`;
}

function bytes(value) {
  if (value < 1024) return `${Math.round(value)} B`;
  const power = Math.min(5, Math.floor(Math.log2(value) / 10));
  return `${(value / 1024 ** power).toFixed(1)} ${['', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'][power]}`;
}

/** The two largest units: `6d 23h`, `1h 5m`, `12s`, `0.4s`. */
function duration(seconds) {
  if (seconds < 10) return `${Math.max(0, seconds).toFixed(1)}s`;
  let rest = Math.floor(seconds);
  const parts = [];
  for (const [name, unit] of [['d', DAY], ['h', 3600], ['m', 60], ['s', 1]]) {
    if (rest >= unit || parts.length) parts.push(Math.floor(rest / unit) + name);
    rest %= unit;
  }
  return parts.slice(0, 2).filter((part) => !part.startsWith('0')).join(' ');
}

/** A round time in words: `7 days`, `36 hours`, `10 seconds`. */
function words(seconds) {
  for (const [name, unit] of [['day', DAY], ['hour', 3600], ['minute', 60]]) {
    if (seconds >= unit && seconds % unit === 0) return many(seconds / unit, name);
  }
  return seconds < 120 && Number.isInteger(seconds) ? many(seconds, 'second') : duration(seconds);
}

function many(value, name) {
  return `${count(value)} ${Math.round(value) === 1 ? name : `${name.replace(/ry$/, 'rie')}s`}`;
}

/** Bytes and entries, or only entries where no sizes are reported. */
function amount(part) {
  return part.bytes > 0 ? `${bytes(part.bytes)} in ${many(part.entries, 'entry')}` : many(part.entries, 'entry');
}

const percent = (share) => `${+(Math.abs(share) * 100).toFixed(Math.abs(share) < 0.1 ? 1 : 0)} %`;
const signed = (text, value) => (value === 0 ? '–' : (value > 0 ? '+' : '−') + text);
const total = (list, name) => list.reduce((sum, item) => sum + item[name], 0);
const timeOf = (text) => Date.parse(text) / 1000;

const CLOCK = { hour: '2-digit', minute: '2-digit' };
const DATE = { day: 'numeric', month: 'short' };

function moment(seconds, ...options) {
  return new Intl.DateTimeFormat('en-GB', Object.assign({ hourCycle: 'h23' }, ...options)).format(seconds * 1000);
}

// ---- Keys, which may hold any bytes

/** Characters that cannot be seen, or that reorder a line. */
const UNSEEN = /[\p{C}\p{Zl}\p{Zp}]/u;

function bytesOf(entry) {
  if (entry.key !== undefined) return new TextEncoder().encode(entry.key);
  const text = atob(entry.key64.replaceAll('-', '+').replaceAll('_', '/'));
  return Uint8Array.from(text, (character) => character.charCodeAt(0));
}

function key64(entry) {
  if (entry.key64 !== undefined) return entry.key64;
  const text = btoa(String.fromCharCode(...bytesOf(entry)));
  return text.replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '');
}

/** The key as text, with marks: `U+202E` for a character that cannot be seen, `FF` for a byte that is not text. */
function keyNodes(entry) {
  const hex = (value, digits) => value.toString(16).toUpperCase().padStart(digits, '0');
  const parts = entry.key === undefined
    ? Array.from(bytesOf(entry), (one) => (one >= 0x20 && one < 0x7f ? [String.fromCharCode(one)] : [hex(one, 2), 1]))
    : Array.from(entry.key, (one) => (UNSEEN.test(one) ? [`U+${hex(one.codePointAt(0), 4)}`, 1] : [one]));
  const nodes = [];
  for (const [text, isMark] of parts) {
    if (isMark) nodes.push(element('span', { class: 'odd' }, text));
    else if (typeof nodes.at(-1) === 'string') nodes.push(nodes.pop() + text);
    else nodes.push(text);
  }
  return nodes;
}

const keyText = (entry) => keyNodes(entry).map((node) => node.textContent ?? node).join('');

function keyLink(entry, cache = route.cache) {
  return element('a', { class: 'key', href: whyLink(entry, cache) }, keyNodes(entry));
}

// ---- Commands

/**
 * A word for a POSIX shell. Characters on which a terminal acts when they are pasted, such as line ends, are written as
 * `$'\012'`, which bash, zsh and ksh read.
 */
function quoted(word) {
  if (/^[\w@%+:,./-]+$/.test(word)) return word;
  if (!UNSEEN.test(word)) return `'${word.replaceAll("'", "'\\''")}'`;
  const octal = (byte) => `\\${byte.toString(8).padStart(3, '0')}`;
  const written = (one) => (UNSEEN.test(one) || "'\\!".includes(one)
    ? Array.from(new TextEncoder().encode(one), octal).join('') : one);
  return `$'${Array.from(word, written).join('')}'`;
}

/** Where commands reach the sidecar; null if that cannot be known, because a proxy serves the page at a path. */
function apiAddress() {
  if (api.address || location.pathname !== '/') return api.address;
  const isSecure = location.protocol === 'https:';
  return `${isSecure ? 'https://' : ''}${location.hostname}:${location.port || (isSecure ? 443 : 80)}`;
}

function flags() {
  const address = apiAddress();
  return ` --cache ${quoted(route.cache)}${address ? ` --api ${quoted(address)}` : ''}`;
}

function pinCommand(entry) {
  // The argument of a program is text without a zero byte; any other key is sent in base64.
  if (entry.key === undefined || entry.key.includes('\0')) {
    const path = `/v1/caches/${encodeURIComponent(route.cache)}/pins/?key64=${key64(entry)}`;
    const address = apiAddress() ?? location.host;
    if (address.startsWith('unix:')) {
      return `curl --unix-socket ${quoted(address.slice(5))} -X PUT ${quoted(`http://s${path}`)}`;
    }
    return `curl -X PUT ${quoted((address.startsWith('https://') ? '' : 'http://') + address + path)}`;
  }
  const exact = entry.key.endsWith('*') ? ' --exact' : '';
  if (entry.key.startsWith('-')) return `leasehold pin${flags()}${exact} -- ${quoted(entry.key)}`;
  // The key comes first, so that it can be read where there is no room for the rest.
  return `leasehold pin ${quoted(entry.key)}${exact}${flags()}`;
}

async function copy(text) {
  try {
    await navigator.clipboard.writeText(text);
  } catch {
    // Browsers offer the clipboard only to pages over TLS or from this machine.
    const area = element('textarea', { class: 'unseen' });
    area.value = text;
    document.body.append(area);
    area.select();
    const isCopied = document.execCommand('copy');
    area.remove();
    if (!isCopied) return tell(text);
  }
  tell(`Copied: ${text}`);
}

function copyButton(text, about) {
  return element('button', { type: 'button', title: text, 'aria-label': about, onclick: () => copy(text) }, 'Copy');
}

function commandBox(text) {
  return element('div', { class: 'command' }, element('code', {}, text), copyButton(text, 'Copy the command'));
}

let toldTimer;

function tell(text) {
  clearTimeout(toldTimer);
  say('told', text);
  toldTimer = setTimeout(() => say('told', ''), TOLD_MS);
}

// ---- The API

/** An answer that reports an error, or none at all, which has the status 0. */
class Problem extends Error {
  constructor(status, detail) {
    super(detail);
    this.status = status;
  }
}

const api = {
  /** Where commands reach the sidecar, if the server says so, as `leasehold open` does. */
  address: null,
  token: null,
  remembered: new Map(),

  async get(path) {
    const headers = this.token ? { authorization: `Bearer ${this.token}` } : {};
    let answer;
    try {
      answer = await fetch(path, { headers, cache: 'no-store', signal: AbortSignal.timeout(PATIENCE_MS) });
    } catch {
      throw new Problem(0, 'no answer');
    }
    const address = answer.headers.get('leasehold-api');
    if (address) this.address = decodeURIComponent(address);
    let body;
    try {
      body = await answer.json();
    } catch {
      throw new Problem(answer.ok ? 502 : answer.status, 'the answer does not come from a sidecar');
    }
    if (!answer.ok) throw new Problem(answer.status, body.detail ?? answer.statusText);
    return body;
  },

  /** The last answer, or a new one when that is old. */
  async getRarely(path) {
    const last = this.remembered.get(path);
    if (last && performance.now() - last.at < SLOW_PERIOD_MS) return last.body;
    const body = await this.get(path);
    this.remembered.set(path, { body, at: performance.now() });
    return body;
  },

  /** Null if this sidecar does not know the path, because it is older than the page. */
  async getIfKnown(path) {
    try {
      return await this.getRarely(path);
    } catch (problem) {
      if (problem.status === 404) return null;
      throw problem;
    }
  },
};

/** The token comes with the address, as `#token=…`, which browsers do not send, or from the form. The tab keeps it. */
function takeToken() {
  const given = /^#token=([\x21-\x7e]+)$/.exec(location.hash);
  if (given) {
    sessionStorage.setItem('token', given[1]);
    history.replaceState(null, '', location.pathname);
  }
  api.token = sessionStorage.getItem('token');
}

// ---- The open view: #/CACHE/VIEW, #/CACHE/why/KEY or #/CACHE/why64/KEY

const route = { cache: null, view: 'horizon', entry: null };
const link = (cache, view) => `#/${encodeURIComponent(cache)}/${view}`;

function whyLink(entry, cache) {
  return link(cache, entry.key === undefined ? `why64/${entry.key64}` : `why/${encodeURIComponent(entry.key)}`);
}

function readRoute() {
  let parts;
  try {
    parts = location.hash.split('/').map(decodeURIComponent);
  } catch {
    parts = [];
  }
  const [, cache, view, key] = parts;
  route.cache = cache || null;
  route.entry = view === 'why' ? { key } : view === 'why64' ? { key64: key } : null;
  route.view = route.entry ? 'why' : Object.hasOwn(views, view) ? view : 'horizon';
}

// ---- Charts. A chart is drawn in the pixels of its box, so that text keeps its size.

const MARGIN = { left: 58, right: 16 };
const LABEL_WIDTH = 54;

const label = (x, y, text, attributes) => shape('text', { x, y, ...attributes }, text);

function canvas(id, title) {
  const box = $(id);
  const width = Math.max(280, box.clientWidth);
  const drawing = shape('svg', { width, height: box.clientHeight, role: 'img', 'aria-label': title });
  box.replaceChildren(drawing);
  return {
    height: box.clientHeight,
    start: MARGIN.left,
    end: width - MARGIN.right,
    /** The place between start and end. */
    x: (share) => MARGIN.left + (width - MARGIN.left - MARGIN.right) * share,
    put: (...made) => drawing.append(...made),
    across(y, kind) {
      this.put(shape('line', { class: kind, x1: this.start, x2: this.end, y1: y, y2: y }));
    },
  };
}

/** About six steps from 0 to `most`. Those of bytes are round in their unit. */
function ticks(most, isBytes) {
  const unit = isBytes ? 1024 ** Math.floor(Math.log2(most) / 10) : 1;
  const rough = most / unit / 6;
  const power = 10 ** Math.floor(Math.log10(rough));
  const step = power * [1, 2, 5, 10].find((factor) => factor * power >= rough);
  return Array.from({ length: Math.floor(most / unit / step) + 1 }, (_, index) => index * step * unit);
}

/** Horizontal lines with their values on the left. */
function scale(chart, values, y, text) {
  for (const value of values) {
    chart.across(y(value), 'grid');
    chart.put(label(chart.start - 8, y(value) + 4, text(value), { 'text-anchor': 'end' }));
  }
}

/** The ends of bins below a chart: days by their date, shorter times from now. `later` names a column behind them. */
function timeAxis(chart, y, bins, width, start, edge, later = '') {
  const every = Math.ceil(LABEL_WIDTH / (edge(1) - edge(0)));
  const isByDay = width % DAY === 0;
  const day = every * width > 6 * DAY ? DATE : { weekday: 'short', day: 'numeric' };
  if (later) chart.put(label(chart.end, y + 16, later, { 'text-anchor': 'end' }));
  for (let index = 0; index <= bins && !(later && chart.end - edge(index) < LABEL_WIDTH); index += every) {
    const time = isByDay ? moment(start + index * width, day) : `+${duration(index * width)}`;
    chart.put(shape('line', { class: 'grid', x1: edge(index), x2: edge(index), y1: y, y2: y + 4 }),
      label(edge(index), y + 16, index === 0 ? 'now' : time, { 'text-anchor': 'middle' }));
  }
}

function column(kind, edge, index, top, bottom, title) {
  const width = Math.max(1, edge(index + 1) - edge(index) - 2);
  return shape('rect', { class: kind, x: edge(index) + 1, width, y: top, height: Math.max(0, bottom - top) },
    title ? shape('title', {}, title) : []);
}

/** Bars on a base line, with one round number beside them. */
function bars(chart, base, height, values, titles, edge) {
  const most = Math.max(...values, 1);
  const y = (value) => base - height * (value / most);
  const power = 10 ** Math.floor(Math.log10(most));
  scale(chart, [0, [5, 2, 1].find((factor) => factor * power <= most) * power], y, shortCount);
  values.forEach((value, index) => chart.put(column('goes', edge, index, y(value), base, titles[index])));
}

// ---- Horizon

const horizon = { future: null, options: [], stops: [], prefix: null, ttl: null };
const MOST_COLUMNS = 31;

/** TTLs for the slider, where the sidecar cannot judge any. */
const STOPS = [
  1, 2, 5, 10, 20, 30, 60, 120, 300, 600, 1800, 3600, 7200, 14400, 28800, 43200,
  ...[1, 2, 3, 4, 5, 7, 10, 14, 21, 30, 45, 60, 90, 180, 365].map((days) => days * DAY)];

/** Adds a share of a bin to another one. */
function add(target, bin, share = 1) {
  target.entries += bin.entries * share;
  target.bytes += bin.bytes * share;
}

/** The bins if all leases ended later, or earlier if `delay` is negative, and what would have gone already. */
function shifted(bins, width, delay) {
  const gone = { ...NOTHING };
  const moved = Array.from(bins, () => ({ ...NOTHING }));
  bins.forEach((bin, index) => {
    // A bin falls into two others, because a delay is seldom a whole number of bins.
    const place = Math.floor(index + delay / width);
    const second = index + delay / width - place;
    for (const [target, share] of [[place, 1 - second], [place + 1, second]]) {
      if (share < 1e-6) continue;
      while (moved.length <= target) moved.push({ ...NOTHING });
      add(target < 0 ? gone : moved[target], bin, share);
    }
  });
  return { gone, moved };
}

/** Joins bins until they fit. */
function joined(bins, width) {
  const factor = Math.ceil(bins.length / MOST_COLUMNS) || 1;
  const wide = Array.from({ length: Math.ceil(bins.length / factor) }, () => ({ ...NOTHING }));
  bins.forEach((bin, index) => add(wide[Math.floor(index / factor)], bin));
  return { bins: wide, width: width * factor };
}

/** The mean length of a lease in TTLs. The policy's `jitter`, such as `0..25%`, makes leases longer by up to that. */
function leaseFactor() {
  const shares = String(known.caches.get(route.cache)?.policy.jitter ?? 0).match(/\d+/g)?.map(Number) ?? [0];
  return 1 + (shares.length > 1 ? shares[0] + shares[1] : shares[0]) / 200;
}

const unitOf = (future) => (future.live.bytes > 0 ? 'bytes' : 'entries');

/** What the chart shows: the cache or one prefix, as the chosen TTL would have it. Without sizes it counts entries. */
function scene() {
  const { future, prefix, ttl } = horizon;
  const part = prefixes(future).find((one) => one.name === prefix) ?? null;
  const source = (part ?? future).bins;
  const unit = unitOf(future);
  const pinned = part ? 0 : future.pinned[unit];
  const later = part ? 0 : future.later[unit];
  const held = pinned + later + total(source, unit);
  const delay = ((ttl ?? future.ttl) - future.ttl) * leaseFactor();
  const { gone, moved } = shifted(source, future.width, delay);
  const { bins, width } = joined(moved, future.width);
  let left = held - gone[unit];
  const steps = bins.map((bin) => {
    const before = left;
    left = Math.max(0, left - bin[unit]);
    return { ...bin, goes: bin[unit], before, after: left };
  });
  const show = unit === 'bytes' ? bytes : shortCount;
  const start = timeOf(future.time);
  return { part, source, unit, show, pinned, later, held, gone, steps, width, start, isMoved: delay !== 0 };
}

/** The sizes at which the cache is cut, because of its marks or of the disk. */
function limits(future, held) {
  const found = future.size ? [{ text: 'size mark at', bytes: future.size.high, side: 'end' }] : [];
  const room = future.disks.filter((disk) => disk.floor !== undefined).map((disk) => disk.free - disk.floor);
  if (room.length) found.push({ text: 'disk’s floor at', bytes: Math.max(0, held + Math.min(...room)), side: 'start' });
  return found;
}

function drawHorizon() {
  if (!horizon.future || $('horizon').hidden) return;
  const now = scene();
  const { steps, width, start, show } = now;
  const soon = `${show(steps[0]?.goes ?? 0)} go in the first ${words(width)}`;
  const chart = canvas('horizon-chart', `Of ${show(now.held)}, ${soon}. The table below has all numbers.`);
  const edge = (index) => chart.x(index / (steps.length + (now.later > 0 ? 1 : 0) || 1));
  const time = (index) => (width % DAY ? `+${duration(index * width)}`
    : moment(start + index * width, DATE, CLOCK, { weekday: 'short' }));
  const titles = steps.map((step, index) => `${time(index)} to ${time(index + 1)}: ${amount(step)}`);
  drawStairs(chart, now, edge, titles);
  bars(chart, 296, 38, steps.map((step) => step.entries), titles, edge);
  timeAxis(chart, 296, steps.length, width, start, edge, now.later > 0 ? 'later' : '');
  showLegend(now);
  fill('bins', steps, (step, index) => [
    cell(index === 0 ? 'now' : time(index)), cell(time(index + 1)), number(count(step.entries)),
    number(bytes(step.bytes)), number(show(step.after))]);
  showEffect(now);
}

/** A column for each bin: what goes then, on top of what stays. */
function drawStairs(chart, now, edge, titles) {
  const { held, pinned, steps, show } = now;
  const isBytes = now.unit === 'bytes';
  const [top, base] = [20, 232];
  const lines = now.part || !isBytes ? [] : limits(horizon.future, held);
  const near = lines.map((line) => line.bytes).filter((value) => value < 1.6 * held);
  const most = Math.max(held, ...near, 1) * 1.02;
  const y = (value) => base - (base - top) * (value / most);
  scale(chart, ticks(most, isBytes), y, (value) => show(value).replace('.0 ', ' '));
  const stay = (index, after) => chart.put(
    column('stays', edge, index, y(after), y(pinned)), column('pins', edge, index, y(pinned), base));
  const middle = (index) => (edge(index) + edge(index + 1)) / 2;
  steps.forEach((step, index) => {
    stay(index, step.after);
    chart.put(column('goes', edge, index, y(step.before), y(step.after), titles[index]));
  });
  if (now.later > 0) stay(steps.length, steps.at(-1)?.after ?? held);
  if (now.isMoved) chart.put(outline(now, edge, y));
  for (const line of lines) if (line.bytes <= most) chart.across(y(line.bytes), 'limit');
  // Texts come last, so that no line runs through them.
  for (const line of lines) {
    const isFar = line.bytes > most;
    chart.put(label(line.side === 'end' ? chart.end : chart.start, isFar ? 12 : y(line.bytes) - 5,
      `${isFar ? '↑ ' : ''}${line.text} ${bytes(line.bytes)}`, { 'text-anchor': line.side, class: 'strong' }));
  }
  if (edge(1) - edge(0) < LABEL_WIDTH) return;
  steps.filter((step) => step.goes > 0).forEach((step) => chart.put(
    label(middle(steps.indexOf(step)), y(step.before) - 5, show(step.goes), { 'text-anchor': 'middle', class: 'strong' })));
}

/** The stairs with the present TTL, to compare. */
function outline({ source, unit, held, width, steps }, edge, y) {
  let left = held;
  const path = source.map((bin, index) => {
    const x = edge(Math.min(steps.length, ((index + 1) * horizon.future.width) / width));
    left -= bin[unit];
    return `H${x}V${y(left)}`;
  });
  return shape('path', { class: 'before', d: `M${edge(0)} ${y(held)}${path.join('')}` });
}

function showLegend({ isMoved, pinned, part, unit }) {
  const kinds = { goes: 'goes then', stays: 'stays', ...(pinned ? { pins: 'pinned' } : {}) };
  const units = unit === 'bytes' ? 'bytes above, entries below' : 'entries; no sizes are known';
  $('horizon-legend').replaceChildren(
    ...Object.entries(kinds).map(([kind, text]) => element('span', {}, element('i', { class: kind }), text)),
    ...(isMoved ? [element('span', {}, 'dotted: as it is')] : []),
    element('span', {}, `${units}${part ? `; only ${part.name}` : ''}`));
}

function showEffect({ gone, part }) {
  const { future, options } = horizon;
  const ttl = horizon.ttl ?? future.ttl;
  say('ttl-text', words(ttl));
  $('ttl').setAttribute('aria-valuetext', words(ttl));
  $('ttl-reset').classList.toggle('away', ttl === future.ttl);
  if (ttl === future.ttl) return say('ttl-effect', `It is ${words(ttl)}. Move the slider to see another future.`);
  const among = part ? ` of ${part.name}` : '';
  const sentences = [ttl < future.ttl
    ? `About ${amount(gone)}${among} would have gone already.`
    : `What is there now${among} would stay about ${words(ttl - future.ttl)} longer.`];
  const option = options.find((one) => one.ttl === ttl);
  if (option) {
    const change = option.hits_change;
    const hits = percent(change) === '0 %' ? 'As many hits' : `${percent(change)} ${change > 0 ? 'more' : 'fewer'} hits`;
    sentences.push(option.bytes > 0 ? `${hits}, and the cache would hold ${bytes(option.bytes)}.` : `${hits}.`);
  }
  say('ttl-effect', sentences.join(' '));
}

function setStops() {
  const { future, options } = horizon;
  const judged = options.map((option) => option.ttl);
  const usual = STOPS.filter((stop) => stop >= future.ttl / 10 && stop <= future.ttl * 4
    && (stop < Math.min(...judged) || stop > Math.max(...judged)));
  const stops = [...new Set([future.ttl, ...judged, ...usual])].sort((one, other) => one - other);
  if (String(stops) === String(horizon.stops)) return;
  if (!stops.includes(horizon.ttl)) horizon.ttl = null;
  horizon.stops = stops;
  $('ttl').max = stops.length - 1;
  $('ttl').value = stops.indexOf(horizon.ttl ?? future.ttl);
}

/** The largest prefixes, and all others together. */
function prefixes(future) {
  const parts = future.prefixes.map((part) => ({ ...part, name: keyText({ key: part.prefix, key64: part.prefix64 }) }));
  return future.other.entries > 0 ? [...parts, { ...future.other, name: 'all others' }] : parts;
}

function prefixRow(part) {
  const [width, height] = [72, 16];
  const unit = unitOf(horizon.future);
  const most = Math.max(...part.bins.map((bin) => bin[unit]), 1);
  const edge = (index) => (index * width) / part.bins.length - 1;
  const small = shape('svg', { width, height, 'aria-hidden': 'true' }, part.bins.map((bin, index) =>
    column('goes', edge, index, height * (1 - bin[unit] / most), height)));
  const choose = (event) => {
    horizon.prefix = horizon.prefix === part.name ? null : part.name;
    // The button stays, and with it the focus, if it looks like its successor.
    event.currentTarget.setAttribute('aria-pressed', String(horizon.prefix === part.name));
    showPrefixes();
    drawHorizon();
  };
  const isChosen = String(horizon.prefix === part.name);
  const name = element('span', { class: 'key' }, part.name);
  return [
    cell(element('button', { type: 'button', class: 'name', 'aria-pressed': isChosen, onclick: choose }, name)),
    number(shortCount(part.entries)), number(bytes(part.bytes)), cell(small)];
}

const showPrefixes = () => fill('prefixes', prefixes(horizon.future), prefixRow, (part) => part.name);

function nextRow(entry) {
  const command = pinCommand(entry);
  return [
    number(duration(entry.remaining), 'in'), number(duration(entry.idle), 'unused'), number(bytes(entry.size)),
    cell(keyLink(entry), 'head'), cell(element('code', {}, command), 'soft extra'),
    cell(copyButton(command, `Copy the command that pins ${entry.key ?? 'this key'}`))];
}

async function showHorizon() {
  const path = `v1/caches/${encodeURIComponent(route.cache)}`;
  const [future, advice] = await Promise.all([api.get(`${path}/future`), api.getIfKnown(`${path}/advice`)]);
  return () => {
    if (horizon.future?.cache !== future.cache) Object.assign(horizon, { prefix: null, ttl: null, stops: [] });
    Object.assign(horizon, { future, options: advice?.options ?? [] });
    if (future.live.entries + future.evicting.entries === 0 && future.state === 'counted') return showNothingYet();
    const first = future.bins[0] ?? NOTHING;
    const soon = words(future.width).replace(/^1 /, '');
    const pinned = future.pinned.entries ? `, ${count(future.pinned.entries)} of them pinned` : '';
    say('horizon-fact', future.state === 'counting' ? `Counting: ${many(future.live.entries, 'entry')} so far`
      : future.evicting.entries ? `${amount(future.evicting)} are being evicted`
        + (first.entries ? `, and ${amount(first)} more go in the next ${soon}` : '')
      : first.entries ? `${amount(first)} go in the next ${soon}, unless used` : `No entries go in the next ${soon}`);
    say('horizon-more', `${route.cache} holds ${amount(future.live)}${pinned}. `
      + `Each use keeps an entry for another ${words(future.ttl)}.`);
    setStops();
    showPrefixes();
    drawHorizon();
    fill('next', future.next, nextRow, key64);
  };
}

/** The first look of a new user: the one command that brings entries. */
function showNothingYet() {
  const janitor = known.caches.get(route.cache)?.janitors[0];
  const layout = janitor && janitor.layout !== '{key}' ? ` --layout ${quoted(janitor.layout)}` : '';
  const command = `leasehold import${flags()} --root ${janitor ? quoted(janitor.root) : 'FOLDER'}${layout}`;
  $('horizon').hidden = true;
  notify(command, () => [
    element('p', {}, element('strong', {}, `Nothing is in ${route.cache} yet.`),
      ' Fetch something through the cache, and it appears here. This command registers files that are there already:'),
    commandBox(command)]);
}

// ---- Was it right?

async function showRight() {
  const advice = await api.get(`v1/caches/${encodeURIComponent(route.cache)}/advice`);
  return () => {
    const [hits, evictions] = [total(advice.ages, 'hits'), total(advice.ages, 'evictions')];
    say('advice', advice.text);
    const seen = `${many(hits, 'hit')} and ${many(evictions, 'eviction')}`;
    say('advice-basis', hits + evictions === 0 ? '' : `From ${seen} since ${moment(timeOf(advice.since), DATE, CLOCK)}.`);
    $('ages-part').hidden = hits + evictions === 0;
    drawAges(advice, { hits, evictions });
    showRegret(advice.ages, evictions);
    const hasSizes = advice.options.some((option) => option.bytes > 0 || option.bytes_change !== 0);
    fill('options', advice.options, (option) => {
      const kind = option.ttl === advice.ttl ? 'chosen' : '';
      return [
        cell(words(option.ttl) + (kind ? ' now' : ''), kind),
        number(signed(percent(option.hits_change), option.hits_change), null, kind),
        number(count(option.hits), null, `extra ${kind}`),
        number(hasSizes ? bytes(option.bytes) : '–', null, kind),
        number(signed(count(Math.abs(option.entries_change)), option.entries_change), null, `extra ${kind}`),
        number(signed(bytes(Math.abs(option.bytes_change)), option.bytes_change), null, `extra ${kind}`)];
    });
  };
}

function showRegret(ages, evictions) {
  const regrets = total(ages, 'regrets');
  const rows = ages.map((bin, index) => ({ ...bin, from: ages[index - 1]?.to ?? 0 })).filter((bin) => bin.regrets > 0);
  if (evictions === 0) {
    say('regret', 'Nothing has gone yet');
    say('regret-more', '');
  } else if (regrets === 0) {
    say('regret', 'None');
    say('regret-more', 'Nothing that went was asked for again.');
  } else {
    say('regret', `${many(regrets, 'hit')}, ${bytes(total(ages, 'regret_bytes'))}`);
    say('regret-more', `asked for again after they had gone: ${percent(regrets / evictions)} of the evictions.`);
  }
  fill('regrets', rows, (bin) => [
    cell(words(bin.from)), number(count(bin.regrets)), number(bytes(bin.regret_bytes))]);
}

const AGE_TICKS = [1, 10, 60, 600, 3600, 21600, ...[1, 3, 7, 14, 30, 90].map((days) => days * DAY)];

/** Two curves over the time since the last use, on a logarithmic axis. They rise to 100 %. */
function drawAges(advice, totals) {
  const bins = advice.ages.filter((bin) => bin.to !== undefined);
  if ($('ages-part').hidden || bins.length < 2) return;
  const chart = canvas('ages-chart', 'Time since the last use, at hits and at evictions. The tables have the numbers.');
  const [top, base] = [22, chart.height - 34];
  const [first, last] = [bins[0].to, bins.at(-1).to];
  const x = (seconds) => chart.x(Math.log(seconds / first) / Math.log(last / first));
  const y = (share) => base - (base - top) * share;
  scale(chart, [0, 0.25, 0.5, 0.75, 1], y, (share) => `${share * 100} %`);
  let free = 0;
  for (const tick of AGE_TICKS) {
    if (tick < first || tick > last || x(tick) < free) continue;
    free = x(tick) + 44;
    chart.put(shape('line', { class: 'grid', x1: x(tick), x2: x(tick), y1: base, y2: base + 4 }),
      label(x(tick), base + 16, duration(tick).replace('.0', ''), { 'text-anchor': 'middle' }));
  }
  const mark = advice.ttl > first && advice.ttl < last ? x(advice.ttl) : -1;
  if (mark > 0) {
    chart.put(shape('line', { class: 'limit', x1: mark, x2: mark, y1: top, y2: base }),
      label(mark, top - 7, `TTL ${words(advice.ttl)}`, { 'text-anchor': 'middle', class: 'strong' }));
  }
  for (const [name, kind, height] of [['hits', 'strong', 0.75], ['evictions', 'accent', 0.25]]) {
    if (totals[name] === 0) continue;
    let sum = 0;
    const points = bins.map((bin) => [x(bin.to), y((sum += bin[name]) / totals[name])]);
    chart.put(shape('path', { class: `curve ${kind}`, d: `M${points.map((point) => point.join(' ')).join('L')}` }));
    // The name stands left of the curve, and left of the TTL's line if that is in the way.
    const place = crossing(points, y(height));
    const end = mark > place - 70 && mark < place ? mark : place;
    chart.put(label(end - 8, y(height) - 5, name, { 'text-anchor': 'end', class: kind }));
  }
}

/** Where a line that rises reaches a height. */
function crossing(points, height) {
  const index = points.findIndex((point) => point[1] <= height);
  if (index <= 0) return points.at(index)[0];
  const [[x1, y1], [x2, y2]] = [points[index - 1], points[index]];
  return x1 + ((x2 - x1) * (y1 - height)) / (y1 - y2);
}

// ---- Owed

async function showOwed() {
  const [deliveries, doctor] = await Promise.all([api.get('v1/deliveries'), api.getIfKnown('v1/findings')]);
  return () => {
    const { subscribers } = deliveries;
    const now = timeOf(deliveries.time);
    say('owed-fact', owedFact(subscribers));
    fill('subscribers', subscribers, subscriberRow, (one) => one.name);
    const parked = subscribers.flatMap((one) => one.parked_events.map((event) => ({ ...event, subscriber: one.name })));
    fill('parked', parked, (event) => [
      cell(event.subscriber), cell(keyLink(event, event.cache), 'head'), number(count(event.tries), 'tries'),
      cell(event.why ?? 'not told', 'wrap')], (event) => `${event.seq} ${event.subscriber}`);
    fill('findings', doctor?.findings ?? [], findingRow);
    fill('evictions', deliveries.evictions, (event) => [
      number(duration(now - timeOf(event.time))), cell(event.cancelled ? 'taken back' : event.why),
      cell(event.cache, 'extra'), number(event.idle === undefined ? '–' : duration(event.idle), 'unused'),
      number(bytes(event.size ?? 0)), cell(keyLink(event, event.cache), event.cancelled ? 'head taken-back' : 'head')],
    (event) => event.seq);
  };
}

function owedFact(subscribers) {
  if (subscribers.length === 0) return 'Nobody has subscribed, so nothing deletes what is evicted';
  const age = (one) => one.oldest?.age ?? 0;
  const [worst] = subscribers.filter((one) => one.lag > 0).sort((one, other) => age(other) - age(one));
  if (!worst) return 'Every eviction is acknowledged';
  const since = worst.oldest ? `, the oldest for ${duration(age(worst))}` : '';
  return `${worst.name} owes ${many(worst.lag, 'eviction')}${since}`;
}

function subscriberRow(one) {
  return [
    cell(one.name, 'head'), cell(!one.connected ? 'away' : one.paused ? 'paused' : 'connected'),
    number(count(one.lag), 'owes'), number(one.oldest ? duration(one.oldest.age) : '–', 'oldest'),
    cell(one.oldest ? keyLink(one.oldest, one.oldest.cache) : '', 'extra'), number(count(one.parked), 'parked'),
    number(count(one.redelivered), null, 'extra')];
}

const SIGNS = { well: '✓', note: '!', fault: '✗' };
const MEANINGS = { well: 'well', note: 'worth knowing', fault: 'a fault' };

function findingRow(finding) {
  const sign = element('span', { class: `sign ${finding.mark}` },
    element('span', { 'aria-hidden': 'true' }, SIGNS[finding.mark]),
    element('span', { class: 'unseen' }, MEANINGS[finding.mark]));
  const remedy = finding.remedy ? element('div', { class: 'soft' }, `→ ${finding.remedy}`) : '';
  return [
    cell(sign, 'at-top'), cell(finding.cache ?? 'all', 'at-top'), cell(finding.topic, 'at-top soft'),
    cell([finding.text, remedy], 'wrap')];
}

// ---- Store

const SILENT_SECONDS = 10;        // A member that was not heard for so long is missing.

const leaderOf = (store) => store.members.find((member) => member.leader);

/** When the leader last heard from a member. The others do not know it. */
function heard(member, leader) {
  if (member.self || !leader?.self) return '';
  return member.heard === undefined ? 'never' : `${duration(member.heard)} ago`;
}

async function showStore() {
  const store = await api.get('v1/store');
  return () => {
    say('store-fact', storeFact(store));
    $('store-inside').hidden = !store.members;
    if (!store.members) {
      const places = store.endpoints ? `${store.endpoints.join(', ')}. ` : '';
      return say('store-more', `${places}Its members answer to etcdctl endpoint status --cluster.`);
    }
    const share = store.quota > 0 ? ` of ${bytes(store.quota)} (${percent(store.bytes / store.quota)})` : '';
    const place = `Term ${count(store.term)}, revision ${count(store.revision)}`;
    const leader = leaderOf(store);
    const source = leader && !leader.self ? ` Only ${leader.name}, the leader, knows how far the others are behind.` : '';
    say('store-more', `${bytes(store.bytes)}${share} are in use. ${place}, ${many(store.leases, 'lease')}.${source}`);
    fill('members', store.members, (member) => [
      cell(member.name + (member.self ? ' (this one)' : ''), 'head'),
      cell(member.leader ? 'leader' : member.learner ? 'learner' : 'follower'),
      number(member.lag === undefined ? '' : count(member.lag), 'behind'), number(heard(member, leader), 'heard'),
      cell(element('code', {}, member.id), 'extra')],
    (member) => member.id);
    drawLeases(store);
  };
}

function storeFact(store) {
  if (!store.answers) return 'The store does not answer: nothing is evicted until it does';
  if (!store.members) return `The store is an etcd cluster elsewhere; it answers in ${Math.ceil(store.took * 1000)} ms`;
  const nameOf = (id) => store.members.find((member) => member.id === id)?.name ?? id;
  const alarms = store.alarms.map((alarm) => `${alarm.kind} at ${nameOf(alarm.member)}`);
  if (alarms.length > 0) return `Alarm: ${alarms.join(', ')}`;
  const leader = leaderOf(store);
  if (!leader) return 'No member leads';
  const missing = store.members.filter((member) => leader.self && !member.self && !(member.heard < SILENT_SECONDS));
  if (missing.length > 0) return `${leader.name} does not hear ${missing.map((member) => member.name).join(', ')}`;
  return store.members.length === 1 ? `${leader.name} is the only member; no alarm`
    : `${leader.name} leads ${many(store.members.length, 'member')}; no alarm`;
}

function drawLeases(store) {
  const due = store.leases_due;
  const chart = canvas('leases-chart', 'Number of leases by the time at which they end');
  if (due.length === 0) return;
  const edge = (index) => chart.x(index / due.length);
  const titles = due.map((bin) => `${many(bin.leases, 'lease')} in ${duration(bin.from)} to ${duration(bin.to)}`);
  bars(chart, 122, 104, due.map((bin) => bin.leases), titles, edge);
  timeAxis(chart, 122, due.length, due[0].to - due[0].from, timeOf(store.time), edge);
}

// ---- Why

const STATES = { live: 'It is here', evicting: 'It is going', gone: 'It has gone', unknown: 'It has not been seen' };

async function showWhy() {
  const { cache, entry } = route;
  const story = await api.get(`v1/caches/${encodeURIComponent(cache)}/why/?key64=${key64(entry)}`);
  return () => {
    const isLive = story.state === 'live';
    const since = story.memory?.since;
    say('why-fact', STATES[story.state] ?? story.state);
    $('why-key').replaceChildren(...keyNodes(entry));
    fillList('why-story', story.text);
    say('why-more', isLive || !since ? '' : `What ended before ${moment(timeOf(since), DATE, CLOCK)} is not remembered.`);
    $('why-pin').hidden = !isLive;
    const command = pinCommand(entry);
    if ($('why-pin').dataset.command === command) return;
    $('why-pin').dataset.command = command;
    $('why-pin').replaceChildren(element('p', { class: 'soft' }, 'To keep it for good:'), commandBox(command));
  };
}

function fillList(id, texts) {
  if (Array.from($(id).children, (item) => item.textContent).join('\n') === texts.join('\n')) return;
  $(id).replaceChildren(...texts.map((text) => element('li', {}, text)));
}

// ---- Health and notices

let hasNotice = false;

/** Shows a notice instead of, or above, the view. It stays as it is while its name stays. */
function notify(name, content) {
  hasNotice = true;
  const notice = $('notice');
  notice.hidden = false;
  if (notice.dataset.name === name) return;
  notice.dataset.name = name;
  notice.replaceChildren(...content());
}

function endNotice() {
  $('notice').hidden = true;
  delete $('notice').dataset.name;
}

function showHealth(mark, text, hasMore = false) {
  say('health-sign', SIGNS[mark]);
  $('health-sign').className = `sign ${mark}`;
  say('health-text', text);
  $('health-more').hidden = !hasMore;
  if (hasMore) $('health-more').href = link(route.cache, 'owed');
}

async function lookAtHealth() {
  const doctor = await api.getIfKnown('v1/findings');
  if (!doctor) return showHealth('note', 'This sidecar is older than the page. leasehold doctor tells how it is.');
  const marked = (mark) => doctor.findings.filter((finding) => finding.mark === mark);
  const worst = [marked('fault'), marked('note')].find((findings) => findings.length > 0);
  if (!worst) return showHealth('well', 'All is well: uses are reported, and what is evicted gets deleted.');
  const { mark, cache, text } = worst[0];
  const others = worst.length > 1 ? ` (and ${worst.length - 1} more)` : '';
  showHealth(mark, `${cache ? `${cache}: ` : ''}${text}${others}`, true);
}

function askForToken() {
  const name = api.token ? 'The sidecar does not accept this token.' : 'The sidecar asks for a token.';
  notify(`${name} ${api.token}`, () => {
    const input = element('input', { id: 'token', type: 'password', autocomplete: 'current-password', required: true });
    const take = (event) => {
      event.preventDefault();
      api.token = input.value.trim();
      sessionStorage.setItem('token', api.token);
      refresh();
    };
    setTimeout(() => input.focus());
    return [
      element('p', {}, element('label', { for: 'token' }, `${name} Type one of its token file:`)),
      element('form', { onsubmit: take }, input, element('button', {}, 'Go on'))];
  });
}

function showProblem(problem) {
  const { status, message } = problem;
  const explain = (text) => notify(text, () => [element('p', {}, text)]);
  document.body.dataset.trouble = status;
  if (status === 401) {
    showHealth('note', 'A token is needed.');
    return askForToken();
  }
  if (status === 403) {
    showHealth('fault', 'The sidecar does not permit this.');
    return explain(message);
  }
  if (status === 404 && known.caches.size > 0) {
    $(route.view).hidden = true;
    return explain(!known.caches.has(route.cache) ? `There is no cache ${route.cache} here.`
      : 'This sidecar does not know the answer, because it is older than this page. Start one of the page’s version.');
  }
  $('main').classList.add('stale');
  showHealth('fault', status ? `The sidecar does not answer: ${message}` : 'The sidecar does not answer.');
  const { at } = $('fresh').dataset;
  explain(`${at ? `This is what it said at ${at}.` : 'Is it running?'} The page asks again every few seconds.`);
}

// ---- The turn of things

const views = { horizon: showHorizon, right: showRight, owed: showOwed, store: showStore, why: showWhy };
const known = { caches: new Map() };

async function learnCaches() {
  const { caches } = await api.getRarely('v1/caches');
  known.caches = new Map(caches.map((cache) => [cache.cache, cache]));
  // The largest cache comes first to those who have not chosen.
  route.cache ??= [...caches].sort((one, other) => other.entries.live - one.entries.live)[0].cache;
  const select = $('cache');
  const names = [...known.caches.keys()];
  if (String(Array.from(select.options, (option) => option.value)) !== String(names)) {
    select.replaceChildren(...names.map((name) => element('option', {}, name)));
  }
  select.value = route.cache;
  select.hidden = false;
  for (const tab of document.querySelectorAll('nav a')) {
    tab.href = link(route.cache, tab.dataset.view);
    if (tab.dataset.view === route.view) tab.setAttribute('aria-current', 'page');
    else tab.removeAttribute('aria-current');
  }
}

let turn = 0;
let timer;

/** Asks for what the open view shows, and again after a while. Nothing is asked while the page is hidden. */
async function refresh() {
  clearTimeout(timer);
  if (document.hidden) return;
  const mine = ++turn;
  try {
    await learnCaches();
    const health = lookAtHealth();
    // The view does not wait for it. A failure is handled below.
    health.catch(() => {});
    const show = await views[route.view]();
    if (mine !== turn) return;
    hasNotice = false;
    $('main').classList.remove('stale');
    delete document.body.dataset.trouble;
    for (const view of Object.keys(views)) $(view).hidden = view !== route.view;
    show();
    if (!hasNotice) endNotice();
    document.title = `${route.cache} – Leasehold`;
    document.body.dataset.shown = route.view;
    $('fresh').dataset.at = moment(Date.now() / 1000, CLOCK, { second: '2-digit' });
    say('fresh', $('fresh').dataset.at);
    await health;
  } catch (problem) {
    if (mine !== turn) return;
    if (!(problem instanceof Problem)) throw problem;
    showProblem(problem);
  } finally {
    if (mine === turn) timer = setTimeout(refresh, PERIOD_MS);
  }
}

addEventListener('hashchange', () => {
  readRoute();
  refresh();
});
document.addEventListener('visibilitychange', refresh);
new ResizeObserver(drawHorizon).observe($('main'));
$('skip').addEventListener('click', (event) => {
  event.preventDefault();
  $('main').focus();
});
$('cache').addEventListener('change', () => {
  location.hash = link($('cache').value, route.view === 'why' ? 'horizon' : route.view);
});
$('search').addEventListener('submit', (event) => {
  event.preventDefault();
  if ($('key').value && route.cache) location.hash = whyLink({ key: $('key').value }, route.cache);
});
$('ttl').addEventListener('input', () => {
  horizon.ttl = horizon.stops[$('ttl').value];
  drawHorizon();
});
$('ttl-reset').addEventListener('click', () => {
  horizon.ttl = null;
  $('ttl').value = horizon.stops.indexOf(horizon.future.ttl);
  $('ttl').focus();
  drawHorizon();
});
nameTables();
takeToken();
readRoute();
refresh();
</script>
</body>
</html>

"""##
}
