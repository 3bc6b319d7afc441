// swift-format-ignore-file
// Generated from the files in Page/Web by Config/embed-page.
extension StatusPage {
  package static let html = ##"""
<!doctype html>
<!-- The page at the sidecar's API. It only reads, by GET below v1/. Config/embed-page joins it with its style and
  scripts, and puts it into the program. -->
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>Leasehold</title>
<link rel="icon" id="icon"
  href="data:image/svg+xml,%3Csvg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 16 16'%3E%3Cpath fill='%230b6b72' d='M1 2h4v12H1zM6 6h4v8H6zM11 10h4v4h-4z'/%3E%3C/svg%3E">
<style>
:root {
  --paper: #fcfcfa; --ink: #1b1d1f; --soft: #5b6067; --line: #e2e3df; --stay: #e6e8e6; --pinned: #7b8184;
  --accent: #0b6b72; --holds: #a9b4b5; --fault: #b3221a; --alarm: #c0281c; --note: #7a4f00; --note-paper: #fbf0d3;
  --mono: ui-monospace, "SF Mono", "Cascadia Mono", Menlo, Consolas, "DejaVu Sans Mono", monospace;
}
@media (prefers-color-scheme: dark) {
  :root {
    --paper: #15181a; --ink: #e4e6e6; --soft: #9ba2a8; --line: #2c3134; --stay: #2a2f32; --pinned: #7a8387;
    --accent: #58bdc3; --holds: #566164; --fault: #ff9088; --note: #f0c25e; --note-paper: #332a14;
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
.key { unicode-bidi: isolate; direction: ltr; white-space: pre-wrap; overflow-wrap: anywhere; }
a.key { color: inherit; text-decoration: none; }
a.key:hover { text-decoration: underline; }
.odd { border: 1px solid; border-radius: 2px; padding: 0 2px; margin: 0 1px; font-size: .8em; }

header { display: flex; flex-wrap: wrap; align-items: center; gap: .5rem 1rem; padding: 1rem 0 .75rem; }
h1 { font-size: 15px; font-weight: 650; letter-spacing: -.005em; }
#search { flex: 1 1 18rem; display: flex; gap: .5rem; justify-content: flex-end; }
input, select, button { font: inherit; color: inherit; }
input[type=search], input[type=password], select, button {
  border: 1px solid var(--soft); border-radius: 4px; background: transparent; padding: .25rem .6rem; min-height: 2rem;
}
select { max-width: 100%; }
select option { background: var(--paper); }
input[type=search] { flex: 0 1 26rem; min-width: 0; }
input::placeholder { color: var(--soft); opacity: 1; }
button { cursor: pointer; }
button:hover { border-color: var(--accent); color: var(--accent); }

#fresh { order: 1; min-width: 4.2em; text-align: right; color: var(--soft); }

#line { display: flex; gap: .6rem; padding: .5rem 0; border-top: 1px solid var(--line); min-height: 2.5rem; }
#line p { min-width: 0; overflow-wrap: anywhere; }
#line-more { white-space: nowrap; }
#line.note { padding-inline: .6rem; border-color: transparent; border-radius: 4px; background: var(--note-paper); }
#line.fault {
  align-items: center; gap: 1.1rem; margin-bottom: .5rem; padding: 1.5rem 1.4rem; border: 0; border-radius: 6px;
  background: var(--alarm); color: #fff; font-size: 24px; line-height: 1.25; font-weight: 600;
}
#line.fault .sign { height: auto; background: none; font-size: 48px; line-height: 1; }
#line.fault a { color: inherit; font-weight: 400; outline-color: #fff; }
.sign {
  flex: none; display: inline-block; min-width: 1.2rem; height: 1.2rem; line-height: 1.2rem; text-align: center;
  font-weight: 700;
}
.sign.well { color: var(--accent); }
.sign.note, .said.note { color: var(--note); }
.sign.fault { background: var(--alarm); color: #fff; border-radius: 3px; }
.said.fault { color: var(--fault); font-weight: 600; }

nav { display: flex; flex-wrap: wrap; gap: 0 1.5rem; border-bottom: 1px solid var(--line); }
nav a {
  padding: .45rem 0; color: var(--soft); text-decoration: none; border-bottom: 2px solid transparent;
  margin-bottom: -1px; white-space: nowrap;
}
nav a:hover { color: var(--ink); }
nav a[aria-current] { color: var(--ink); border-color: var(--accent); font-weight: 600; }

main { outline: none; }
section > h2 {
  font-size: 21px; line-height: 1.3; font-weight: 600; letter-spacing: -.012em; margin: 1.5rem 0 .25rem;
  text-wrap: balance; overflow-wrap: anywhere;
}
h3 { font-size: 14px; font-weight: 650; margin: 2rem 0 .4rem; }
.lead { color: var(--soft); max-width: 60rem; text-wrap: pretty; }
.beside { display: grid; grid-template-columns: minmax(0, 1fr) 23rem; gap: 0 2.5rem; align-items: start; }
.beside:has(> [hidden]) { grid-template-columns: minmax(0, 1fr); }
#notice { border-left: 3px solid var(--ink); padding: .1rem 0 .1rem .9rem; margin: 1.25rem 0; max-width: 52rem; }
#notice p + * { margin-top: .5rem; }
#notice form { display: flex; gap: .5rem; }
.stale { opacity: .55; }

.command { display: flex; align-items: flex-start; gap: .6rem; max-width: 52rem; }
.command code {
  flex: 1; min-width: 0; padding: .4rem .6rem; background: var(--stay); border-radius: 4px; overflow-wrap: anywhere;
  white-space: pre-wrap;
}
.command span { display: inline-block; }

.legend {
  display: flex; flex-wrap: wrap; gap: .1rem 1.1rem; color: var(--soft); font-size: 12px; margin: .9rem 0 .3rem;
}
.legend i {
  display: inline-block; width: .7rem; height: .7rem; margin-right: .35rem; vertical-align: -1px; border-radius: 1px;
}
.goes { background: var(--accent); fill: var(--accent); }
.holds { fill: var(--holds); }
.hits { background: var(--ink); }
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
#forecast-chart { height: 320px; }
#ages-chart { height: 280px; }
#size-chart { height: 190px; }
#freed-chart, #leases-chart { height: 150px; }
#rate-chart { height: 120px; }

#what-if {
  display: grid; grid-template-columns: max-content minmax(8rem, 20rem) minmax(6.5rem, max-content) max-content; justify-content: start;
  gap: 0 .8rem; align-items: center; min-height: 2rem; margin: 1.1rem 0 .25rem;
}
#what-if output { font-weight: 600; white-space: nowrap; }
#ttl { accent-color: var(--accent); width: 100%; margin: 0; height: 1.6rem; }
#ttl-effect { min-height: 1.45em; margin-bottom: .5rem; }
.beside:not(:has(> [hidden])) #ttl-effect { min-height: 2.9em; }

/* A column is as wide as its figures. Only texts and keys wrap, and nothing is cut. */
table { width: 100%; border-collapse: collapse; }
section > table { margin-top: 1.25rem; }
th { text-align: left; font-weight: 500; font-size: 12px; color: var(--soft); vertical-align: bottom; }
td { vertical-align: baseline; }
th, td { padding: .28rem 1.4rem .28rem 0; border-bottom: 1px solid var(--line); white-space: nowrap; }
td:last-child, th:last-child { padding-right: 0; }
.beside th, .beside td { padding-right: .8rem; }
.rest { width: 100%; }
.n { text-align: right; }
td.wrap { white-space: normal; overflow-wrap: anywhere; }
td.chosen { font-weight: 600; }
td:has(svg) { vertical-align: middle; }
#cache-rows td { padding-block: .7rem; }
.marked > .sign { float: left; }
.marked > div { margin-left: 1.8rem; }
a.cache { font-size: 15px; font-weight: 600; }
button.all { margin-top: .6rem; border-color: var(--line); color: var(--soft); }
td button.name { min-height: 0; border: 0; padding: 0; text-align: left; display: block; width: 100%; }
td button.name:hover { color: var(--accent); }
td button[aria-pressed=true], td button[aria-pressed=true] .key { color: var(--accent); font-weight: 600; }
.taken-back { text-decoration: line-through; }
.narrow, #store-inside { max-width: 46rem; }
#regrets-part { margin-top: .75rem; }
details { margin-top: .75rem; }
summary { cursor: pointer; color: var(--soft); width: max-content; }
.big { font-size: 21px; font-weight: 600; letter-spacing: -.012em; }
.story { margin: 1rem 0; padding-left: 1rem; border-left: 2px solid var(--accent); list-style: none; }
.story li + li { margin-top: .35rem; }
#told {
  position: fixed; left: 50%; bottom: 1rem; transform: translateX(-50%); max-width: min(60rem, calc(100vw - 2rem));
  padding: .5rem .9rem; border-radius: 4px; background: var(--ink); color: var(--paper);
  width: max-content; overflow-wrap: anywhere;
}
#told:empty { visibility: hidden; }

@media (max-width: 56rem) {
  .beside { grid-template-columns: minmax(0, 1fr); }
  #ttl-effect { min-height: 2.9em; }
}
@media (max-width: 40rem) {
  body { padding: 0 .9rem 4rem; }
  #search { flex-basis: 100%; }
  input[type=search] { flex: 1; font-size: 16px; }
  nav { gap: 0 1.3rem; }
  #fresh { order: 0; margin-left: auto; }
  #line.fault { font-size: 18px; padding: .9rem; gap: .7rem; }
  #line.fault .sign { font-size: 30px; }
  section > h2 { font-size: 18px; }
  th, td { padding-right: .6rem; }
  #what-if { grid-template-columns: 1fr auto; }
  #ttl-reset { grid-area: 1 / 2; }
  #forecast .beside #ttl-effect { min-height: 4.4em; }

  /* Rows of two lines: the key or the name, and below it the figures with a word before each. */
  .stack, .stack tbody { display: block; }
  .stack thead { position: absolute; display: block; width: 1px; height: 1px; overflow: hidden; clip-path: inset(50%); }
  .stack tr {
    display: flex; flex-wrap: wrap; align-items: baseline; gap: 0 .9rem; padding: .4rem 0;
    border-bottom: 1px solid var(--line);
  }
  .stack td { padding: 0; border: 0; color: var(--soft); font-size: 13px; }
  .stack td.head { order: -1; flex: 0 0 100%; color: var(--ink); font-size: 14px; }
  .stack td:empty, .extra { display: none; }
  #cache-rows td { padding: 0; }
  #cache-rows td.head { flex: 1 0 calc(100% - 112px - 1rem); margin-bottom: .25rem; }
  #cache-rows td:last-child { order: -1; align-self: start; }
  .stack [data-word]::before { content: attr(data-word) ' '; }
  #findings td.wrap { flex: 1 1 100%; color: var(--ink); }
}
</style>
</head>
<body>
<a class="skip" id="skip" href="#main">To the content</a>
<header>
  <h1>Leasehold</h1>
  <label class="unseen" for="cache">Cache</label>
  <select id="cache" hidden></select>
  <span id="fresh"></span>
  <form id="search" role="search">
    <label class="unseen" for="key">Key</label>
    <input id="key" type="search" placeholder="Why is this key here, or gone?" autocomplete="off" autocapitalize="off"
      spellcheck="false" enterkeyhint="search">
    <button>Why?</button>
  </form>
</header>
<div id="line">
  <span id="line-sign" class="sign" aria-hidden="true"></span>
  <p><span id="line-text" role="status">Asking the sidecar …</span> <a id="line-more" hidden>What to do</a></p>
</div>
<nav aria-label="Views">
  <a data-view="caches">All caches</a>
  <a data-view="forecast">Forecast</a>
  <a data-view="history">History</a>
  <a data-view="advice">TTL advice</a>
  <a data-view="evictions">Evictions</a>
  <a data-view="health">Health</a>
  <a data-view="store">Store</a>
</nav>
<div id="notice" role="alert" hidden></div>
<main id="main" tabindex="-1">

<section id="caches" hidden>
  <h2 id="caches-fact"></h2>
  <p class="lead" id="caches-more"></p>
  <table class="stack" aria-labelledby="caches-fact">
    <thead>
      <tr>
        <th class="rest">cache</th><th class="n">size</th><th class="n">entries</th><th class="n">TTL</th>
        <th class="n">freed, 7 days</th><th class="n">hit rate, 7 days</th><th>size, 4 weeks</th>
      </tr>
    </thead>
    <tbody id="cache-rows"></tbody>
  </table>
</section>

<section id="forecast" hidden>
  <h2 id="forecast-fact"></h2>
  <p class="lead" id="forecast-more"></p>
  <div class="beside">
    <div>
      <div id="what-if">
        <label for="ttl">If the TTL were</label>
        <input id="ttl" type="range" min="0" step="1" aria-describedby="ttl-effect">
        <output id="ttl-text" for="ttl"></output>
        <button id="ttl-reset" class="away" type="button">Reset</button>
      </div>
      <p id="ttl-effect" class="soft"></p>
      <div id="ttl-command" role="group" aria-label="The command that sets this TTL"></div>
      <figure>
        <div class="legend" id="forecast-legend"></div>
        <div id="forecast-chart"></div>
      </figure>
      <details>
        <summary>The same in numbers</summary>
        <table>
          <thead>
            <tr>
              <th class="extra">from</th><th>until</th><th class="n">entries</th><th class="n">bytes</th><th class="n">stay</th>
            </tr>
          </thead>
          <tbody id="bins"></tbody>
        </table>
      </details>
    </div>
    <div id="prefixes-part">
      <h3>By prefix</h3>
      <table>
        <thead><tr><th>prefix</th><th class="n">entries</th><th class="n">bytes</th><th>when</th></tr></thead>
        <tbody id="prefixes"></tbody>
      </table>
    </div>
  </div>
  <div id="next-part">
    <h3 id="next-title">Next to go</h3>
    <table class="stack" aria-labelledby="next-title">
      <thead>
        <tr>
          <th class="n">goes in</th><th class="n">unused for</th><th class="n">size</th><th class="rest">key</th>
        </tr>
      </thead>
      <tbody id="next"></tbody>
    </table>
    <button id="next-all" class="all" type="button" aria-expanded="false"></button>
  </div>
</section>

<section id="history" hidden>
  <h2 id="history-fact"></h2>
  <p class="lead" id="history-more"></p>
  <h3 id="size-title"></h3>
  <div id="size-chart"></div>
  <h3 id="freed-title"></h3>
  <div id="freed-chart"></div>
  <h3 id="rate-title"></h3>
  <div id="rate-chart"></div>
  <p class="lead" id="rate-absent">It needs an access log that reports misses, as reads with the status 404.</p>
  <details>
    <summary>The same in numbers</summary>
    <table class="narrow">
      <thead>
        <tr>
          <th>day</th><th class="n">size</th><th class="n extra">entries</th><th class="n">freed</th>
          <th class="n extra">entries freed</th><th class="n">hit rate</th>
        </tr>
      </thead>
      <tbody id="days"></tbody>
    </table>
  </details>
</section>

<section id="advice" hidden>
  <h2 id="advice-fact"></h2>
  <p class="lead" id="advice-basis"></p>
  <div class="beside" id="ages-part">
    <figure>
      <div class="legend">
        <span><i class="hits"></i>hits</span><span><i class="goes"></i>evictions</span>
        <span>share of all, by the time since the last use</span>
      </div>
      <div id="ages-chart"></div>
    </figure>
    <div>
      <h3>Misses after eviction</h3>
      <p class="big" id="regret"></p>
      <p class="soft" id="regret-more"></p>
      <table id="regrets-part">
        <thead><tr><th>unused for</th><th class="n">misses</th><th class="n">bytes</th></tr></thead>
        <tbody id="regrets"></tbody>
      </table>
    </div>
  </div>
  <div id="options-part">
    <h3 id="options-title">What another TTL would do</h3>
    <table class="narrow" aria-labelledby="options-title">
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

<section id="evictions" hidden>
  <h2 id="evictions-fact"></h2>
  <h3 id="evicted-title"></h3>
  <div id="evicted-part">
    <table class="stack" aria-labelledby="evicted-title">
      <thead>
        <tr>
          <th class="n">when</th><th>reason</th><th class="n">unused for</th><th class="n">size</th><th class="rest">key</th>
        </tr>
      </thead>
      <tbody id="evicted"></tbody>
    </table>
    <button id="evicted-all" class="all" type="button" aria-expanded="false"></button>
  </div>
  <div id="subscribers-part">
    <h3 id="subscribers-title">Subscribers of all caches</h3>
    <table class="stack" aria-labelledby="subscribers-title">
      <thead>
        <tr>
          <th>name</th><th>state</th><th class="n">backlog</th><th class="n">oldest</th><th class="n">parked</th>
          <th class="n">sent again</th><th>oldest key</th>
        </tr>
      </thead>
      <tbody id="subscribers"></tbody>
    </table>
  </div>
  <div id="parked-part">
    <h3 id="parked-title">Parked: evictions that a subscriber has given up</h3>
    <table class="stack" aria-labelledby="parked-title">
      <thead><tr><th>subscriber</th><th>key</th><th class="n">tries</th><th>reason</th></tr></thead>
      <tbody id="parked"></tbody>
    </table>
  </div>
</section>

<section id="health" hidden>
  <h2 id="health-fact"></h2>
  <p class="lead">These are the checks of <code>leasehold doctor</code>, the worst first.</p>
  <table class="stack" aria-labelledby="health-fact">
    <thead><tr><th><span class="unseen">result</span></th><th>cache</th><th>check</th><th class="rest">finding</th></tr></thead>
    <tbody id="findings"></tbody>
  </table>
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
  <div id="why-pin">
    <p class="soft">To keep it for good:</p>
    <div id="why-command"></div>
  </div>
</section>
</main>
<p id="told" role="status"></p>

<script>
'use strict';

// Elements. Text gets into the page only as text: nothing here parses HTML.

const FIRST_ROWS = 10;

const $ = (id) => document.getElementById(id);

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

/** Sets a text only if it has changed, so that screen readers do not repeat it. A heading keeps units at their figures. */
function say(id, text) {
  const shown = $(id).matches('h2, h3') ? text.replace(/(\d) (?=[KMGTP]iB|%)/g, '$1\u00a0') : text;
  if ($(id).textContent !== shown) $(id).textContent = shown;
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

function fillList(id, texts) {
  if (Array.from($(id).children, (item) => item.textContent).join('\n') === texts.join('\n')) return;
  $(id).replaceChildren(...texts.map((text) => element('li', {}, text)));
}

/** The first rows of a long table. Its button, which has the id `ID-all`, shows the others. */
function fillFirst(id, items, cells, name) {
  const button = $(`${id}-all`);
  const isOpen = button.getAttribute('aria-expanded') === 'true';
  button.hidden = items.length <= FIRST_ROWS;
  say(button.id, isOpen ? `Show the first ${FIRST_ROWS}` : `Show all ${items.length}`);
  button.onclick = () => {
    button.setAttribute('aria-expanded', String(!isOpen));
    fillFirst(id, items, cells, name);
  };
  fill(id, isOpen ? items : items.slice(0, FIRST_ROWS), cells, name);
}

// Figures, as the commands print them.

const DAY = 86400;
const UNITS = [['d', DAY], ['h', 3600], ['m', 60], ['s', 1]];
const NOTHING = { entries: 0, bytes: 0 };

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
  for (const [name, unit] of UNITS) {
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

/** A time as a setting takes it: `7d`, `36h`, `1500ms`. */
function setting(seconds) {
  const [name, unit] = UNITS.find(([, one]) => seconds % one === 0) ?? ['ms', 0.001];
  return Math.round(seconds / unit) + name;
}

function many(value, name) {
  return `${count(value)} ${Math.round(value) === 1 ? name : `${name.replace(/ry$/, 'rie').replace(/ss$/, 'sse')}s`}`;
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

// The open view: #/CACHE/VIEW, #/CACHE/why/KEY or #/CACHE/why64/KEY.

const VIEWS = ['caches', 'forecast', 'history', 'advice', 'evictions', 'health', 'store'];
/** Other names of views, which bookmarks may have. */
const ALIASES = new Map([['horizon', 'forecast'], ['right', 'advice'], ['owed', 'evictions']]);

/** The cache and the view are null until the caches are known, if the address does not name them. */
const route = { cache: null, view: null, entry: null };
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
  route.view = route.entry ? 'why' : VIEWS.includes(view) ? view : ALIASES.get(view) ?? (cache ? 'forecast' : null);
}

// Keys, which may hold any bytes.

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

// The sidecar's API.

const SLOW_PERIOD_MS = 20000;     // Between two looks at what changes rarely.
const PATIENCE_MS = 10000;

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

/** What `v1/caches` says of each cache, by its name. */
const known = { caches: new Map() };

const cachePath = (cache, rest) => `v1/caches/${encodeURIComponent(cache)}/${rest}`;

// Commands that the page offers for copying.

const TOLD_MS = 6000;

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
  return `leasehold pin ${quoted(entry.key)}${exact}${flags()}`;
}

const ttlCommand = (ttl) => `leasehold set ttl=${setting(ttl)}${flags()}`;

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

function commandBox(text) {
  const button = element('button', { type: 'button', 'aria-label': 'Copy the command', onclick: () => copy(text) }, 'Copy');
  // A line breaks between the words, and not after the hyphens of a flag.
  const parts = text.split(/( )/).map((part) => (part.startsWith('-') ? element('span', {}, part) : part));
  return element('div', { class: 'command' }, element('code', {}, parts), button);
}

/** Keeps the box, and with it a selection, while the command is the same. */
function showCommand(id, text) {
  if ($(id).querySelector('code')?.textContent !== text) $(id).replaceChildren(commandBox(text));
}

let toldTimer;

function tell(text) {
  clearTimeout(toldTimer);
  say('told', text);
  toldTimer = setTimeout(() => say('told', ''), TOLD_MS);
}

// Charts. A chart is drawn in the pixels of its box, so that text keeps its size.

const MARGIN = { left: 62, right: 16 };
const LABEL_WIDTH = 56;
const LABEL_GAP = 3;

const label = (x, y, text, attributes) => shape('text', { x, y, ...attributes }, text);

const touch = (one, other) => one.x < other.x + other.width + LABEL_GAP && other.x < one.x + one.width + LABEL_GAP
  && one.y < other.y + other.height && other.y < one.y + one.height;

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
    /** Leaves the text out if it would touch another one, or the edge. */
    putIfFree(text) {
      const others = Array.from(drawing.querySelectorAll('text'), (other) => other.getBBox());
      drawing.append(text);
      const own = text.getBBox();
      if (own.x < 0 || own.x + own.width > width || others.some((other) => touch(own, other))) text.remove();
    },
    across(y, kind) {
      this.put(shape('line', { class: kind, x1: this.start, x2: this.end, y1: y, y2: y }));
    },
  };
}

/** At most so many steps from 0 to `most`. Those of bytes are round in their unit. */
function ticks(most, isBytes, steps = 6) {
  const unit = isBytes ? 1024 ** Math.floor(Math.log2(most) / 10) : 1;
  const rough = Math.max(most / steps, 1) / unit;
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

/** Names below the middle of their columns, as many as there is room for. The column `sure` has its name in any case. */
function columnNames(chart, y, names, edge, sure = 0) {
  const every = Math.ceil(LABEL_WIDTH / (edge(1) - edge(0)));
  names.forEach((name, index) => {
    if ((index - sure) % every !== 0) return;
    const x = (edge(index) + edge(index + 1)) / 2;
    chart.put(shape('line', { class: 'grid', x1: x, x2: x, y1: y, y2: y + 4 }));
    chart.putIfFree(label(x, y + 16, name, { class: 'name', 'text-anchor': 'middle' }));
  });
}

/** The ends of bins that begin at `start`: days by their date, shorter times from now. */
function binEnds(bins, width, start) {
  const day = bins * width > 14 * DAY ? DATE : { weekday: 'short', day: 'numeric' };
  return Array.from({ length: bins }, (_, index) => (width % DAY === 0
    ? moment(start + (index + 1) * width, day) : `+${duration((index + 1) * width).replace('.0', '')}`));
}

/** A few pixels of columns, for a row of a table. */
function sparkline(kind, values, width, height) {
  const most = Math.max(...values, 1);
  const edge = (index) => (index * width) / values.length;
  return shape('svg', { width, height, 'aria-hidden': 'true' },
    values.map((value, index) => column(kind, edge, index, height * (1 - value / most), height)));
}

function column(kind, edge, index, top, bottom, title) {
  const gap = Math.min(2, (edge(index + 1) - edge(index)) / 4);
  const width = edge(index + 1) - edge(index) - gap;
  return shape('rect', { class: kind, x: edge(index) + gap / 2, width, y: top, height: Math.max(0, bottom - top) },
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

// What leasehold doctor finds: the line at the top, and the view of all findings.

const SIGNS = { well: '✓', note: '!', fault: '✗' };
const MEANINGS = { well: 'well', note: 'worth knowing', fault: 'a fault' };
const ICON = $('icon').href;
const FAULT_ICON = ICON.replace(/fill='%23\w+'/, "fill='%23c0281c'");

/** The two parts of the tab's title. */
const tab = { sign: '', name: 'Leasehold' };

function nameTab(parts) {
  Object.assign(tab, parts);
  document.title = tab.sign + tab.name;
}

function sign(mark) {
  return element('span', { class: `sign ${mark}` },
    element('span', { 'aria-hidden': 'true' }, SIGNS[mark]), element('span', { class: 'unseen' }, MEANINGS[mark]));
}

const marked = (findings, mark) => findings.filter((finding) => finding.mark === mark);
const worstFirst = (findings) => ['fault', 'note', 'well'].flatMap((mark) => marked(findings, mark));

/** The faults, or else the notes. */
function worstOf(findings) {
  return [marked(findings, 'fault'), marked(findings, 'note')].find((some) => some.length > 0) ?? [];
}

const andMore = (findings) => (findings.length > 1 ? ` (and ${findings.length - 1} more)` : '');

function showHealthLine(mark, text, hasMore = false) {
  say('line-sign', SIGNS[mark]);
  $('line').className = mark;
  $('line-sign').className = `sign ${mark}`;
  say('line-text', text);
  $('line-more').hidden = !hasMore || route.view === 'health';
  if (hasMore) $('line-more').href = link(route.cache, 'health');
  nameTab({ sign: mark === 'fault' ? `${SIGNS.fault} ` : '' });
  const icon = mark === 'fault' ? FAULT_ICON : ICON;
  if ($('icon').href !== icon) $('icon').href = icon;
}

async function lookAtHealth() {
  const doctor = await api.getIfKnown('v1/findings');
  if (!doctor) return showHealthLine('note', 'This sidecar is older than the page. leasehold doctor tells how it is.');
  const worst = worstOf(doctor.findings);
  if (worst.length === 0) return showHealthLine('well', 'All is well: uses are reported, and what is evicted gets deleted.');
  const { mark, cache, text } = worst[0];
  showHealthLine(mark, `${cache ? `${cache}: ` : ''}${text}${andMore(worst)}`, true);
}

async function showHealth() {
  const { findings } = await api.getRarely('v1/findings');
  return () => {
    const [faults, notes] = [marked(findings, 'fault').length, marked(findings, 'note').length];
    say('health-fact', faults ? `${count(faults)} of ${many(findings.length, 'check')} ${faults === 1 ? 'fails' : 'fail'}`
      : notes ? `No check fails, and ${count(notes)} ${notes === 1 ? 'is' : 'are'} worth a look`
      : `All ${many(findings.length, 'check')} pass`);
    fill('findings', worstFirst(findings), findingRow);
  };
}

function findingRow(finding) {
  const remedy = finding.remedy ? element('div', { class: 'soft' }, `→ ${finding.remedy}`) : '';
  return [
    cell(sign(finding.mark)), cell(finding.cache ?? 'all'), cell(finding.topic, 'soft'),
    cell([element('span', { class: `said ${finding.mark}` }, finding.text), remedy], 'wrap')];
}

// Notices instead of a view, or above it.

/** Whether the view that is being shown has asked for a notice. */
const notices = { isWanted: false };

/** Shows a notice instead of, or above, the view. It stays as it is while its name stays. */
function notify(name, content) {
  notices.isWanted = true;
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

function askForToken(retry) {
  const name = api.token ? 'The sidecar does not accept this token.' : 'The sidecar asks for a token.';
  notify(`${name} ${api.token}`, () => {
    const input = element('input', { id: 'token', type: 'password', autocomplete: 'current-password', required: true });
    const take = (event) => {
      event.preventDefault();
      api.token = input.value.trim();
      sessionStorage.setItem('token', api.token);
      retry();
    };
    setTimeout(() => input.focus());
    return [
      element('p', {}, element('label', { for: 'token' }, `${name} Type one of its token file:`)),
      element('form', { onsubmit: take }, input, element('button', {}, 'Go on'))];
  });
}

function showProblem(problem, retry) {
  const { status, message } = problem;
  const explain = (text) => notify(text, () => [element('p', {}, text)]);
  document.body.dataset.trouble = status;
  if (status === 401) {
    showHealthLine('note', 'A token is needed.');
    return askForToken(retry);
  }
  if (status === 403) {
    showHealthLine('fault', 'The sidecar does not permit this.');
    return explain(message);
  }
  if (status === 404 && route.view && known.caches.size > 0) {
    $(route.view).hidden = true;
    return explain(!known.caches.has(route.cache) ? `There is no cache ${route.cache} here.`
      : 'This sidecar does not know the answer, because it is older than this page. Start one of the page’s version.');
  }
  $('main').classList.add('stale');
  showHealthLine('fault', status ? `The sidecar does not answer: ${message}` : 'The sidecar does not answer.');
  const { at } = $('fresh').dataset;
  explain(`${at ? `This is what it said at ${at}.` : 'Is it running?'} The page asks again every few seconds.`);
}

// The arithmetic of the forecast: what goes when, also with another TTL.

const MOST_COLUMNS = 31;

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
function leaseFactor(jitter) {
  const shares = String(jitter ?? 0).match(/\d+/g)?.map(Number) ?? [0];
  return 1 + (shares.length > 1 ? shares[0] + shares[1] : shares[0]) / 200;
}

const unitOf = (future) => (future.live.bytes > 0 ? 'bytes' : 'entries');

/** What the chart shows: the cache or one prefix, as the chosen TTL would have it. Without sizes it counts entries. */
function scene({ future, prefix, ttl }, jitter) {
  const part = prefixes(future).find((one) => one.name === prefix) ?? null;
  const source = (part ?? future).bins;
  const unit = unitOf(future);
  const pinned = part ? 0 : future.pinned[unit];
  const later = part ? 0 : future.later[unit];
  const held = pinned + later + total(source, unit);
  const delay = ((ttl ?? future.ttl) - future.ttl) * leaseFactor(jitter);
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

/** The sizes at which the cache is cut, because of its own limit or of the disk. */
function limits(future, held) {
  const found = future.size ? [{ text: 'size limit', bytes: future.size.high }] : [];
  const room = future.disks.filter((disk) => disk.floor !== undefined).map((disk) => disk.free - disk.floor);
  if (room.length) found.push({ text: 'free-space limit', bytes: Math.max(0, held + Math.min(...room)) });
  return found;
}

/** The first digits of a digest, by which ccache and others spread their files over folders. */
const SHARD = /^[0-9a-f]{1,2}\/?$/;

/** The largest prefixes, and all others together. None if they do not divide the cache into parts with a meaning. */
function prefixes(future) {
  const parts = future.prefixes.map((part) => ({ ...part, name: keyText({ key: part.prefix, key64: part.prefix64 }) }));
  if (parts.every((part) => SHARD.test(part.name))) return [];
  if (future.other.entries > 0) parts.push({ ...future.other, name: 'all others' });
  return parts.length > 1 ? parts : [];
}

// The view of what goes when, with the slider for the TTL.

const forecast = { future: null, options: [], stops: [], prefix: null, ttl: null };

/** TTLs for the slider, where the sidecar cannot judge any. */
const STOPS = [
  1, 2, 5, 10, 20, 30, 60, 120, 300, 600, 1800, 3600, 7200, 14400, 28800, 43200,
  ...[1, 2, 3, 4, 5, 7, 10, 14, 21, 30, 45, 60, 90, 180, 365].map((days) => days * DAY)];

function drawForecast() {
  if (!forecast.future || $('forecast').hidden) return;
  const now = scene(forecast, known.caches.get(route.cache)?.policy.jitter);
  const { steps, width, start, show } = now;
  const soon = `${show(steps[0]?.goes ?? 0)} go in the first ${words(width)}`;
  const chart = canvas('forecast-chart', `Of ${show(now.held)}, ${soon}. The table below has all numbers.`);
  const edge = (index) => chart.x(index / (steps.length + (now.later > 0 ? 1 : 0) || 1));
  const time = (index) => (width % DAY ? `+${duration(index * width)}`
    : moment(start + index * width, DATE, CLOCK, { weekday: 'short' }));
  const titles = steps.map((step, index) => `${time(index)} to ${time(index + 1)}: ${amount(step)}`);
  drawStairs(chart, now, edge, titles);
  bars(chart, 296, 38, steps.map((step) => step.entries), titles, edge);
  const names = [...binEnds(steps.length, width, start), ...(now.later > 0 ? ['later'] : [])];
  columnNames(chart, 296, names, edge, now.later > 0 ? steps.length : 0);
  showLegend(now);
  fill('bins', steps, (step, index) => [
    cell(index === 0 ? 'now' : time(index), 'extra'), cell(time(index + 1), 'wrap'), number(count(step.entries)),
    number(bytes(step.bytes)), number(show(step.after))]);
  showEffect(now);
}

/** A column for each bin: what goes then, on top of what stays. */
function drawStairs(chart, now, edge, titles) {
  const { held, pinned, steps, show } = now;
  const isBytes = now.unit === 'bytes';
  const [top, base] = [20, 232];
  const lines = now.part || !isBytes ? [] : limits(forecast.future, held);
  const near = lines.map((line) => line.bytes).filter((value) => value < 1.6 * held);
  const most = Math.max(held, ...near, 1) * 1.02;
  const y = (value) => base - (base - top) * (value / most);
  scale(chart, ticks(most, isBytes), y, (value) => show(value).replace('.0 ', ' '));
  const stay = (index, after) => chart.put(
    column('stays', edge, index, y(after), y(pinned)), column('pins', edge, index, y(pinned), base));
  steps.forEach((step, index) => {
    stay(index, step.after);
    chart.put(column('goes', edge, index, y(step.before), y(step.after), titles[index]));
  });
  if (now.later > 0) stay(steps.length, steps.at(-1)?.after ?? held);
  if (now.isMoved) chart.put(outline(now, edge, y));
  for (const line of lines) if (line.bytes <= most) chart.across(y(line.bytes), 'limit');
  // Texts come last, so that no line runs through them.
  lines.forEach((line, index) => {
    const isFar = line.bytes > most;
    const text = `${isFar ? '↑ ' : ''}${line.text} at ${bytes(line.bytes)}`;
    const place = isFar ? 12 : y(line.bytes) - 5;
    // Two limits may be at the same height. Then the second name finds room below the line.
    for (const height of index === 0 ? [place] : [place, place + 18, place + 32]) {
      const name = label(chart.end, height, text, { 'text-anchor': 'end', class: 'strong' });
      chart.putIfFree(name);
      if (name.isConnected) break;
    }
  });
  if (edge(1) - edge(0) < LABEL_WIDTH) return;
  // The minus says that the figure is the step, not the height of the column.
  steps.forEach((step, index) => {
    if (step.goes === 0) return;
    chart.putIfFree(label((edge(index) + edge(index + 1)) / 2, y(step.before) - 5, `−${show(step.goes)}`,
      { 'text-anchor': 'middle', class: 'accent step' }));
  });
}

/** The stairs with the present TTL, to compare. */
function outline({ source, unit, held, width, steps }, edge, y) {
  let left = held;
  const path = source.map((bin, index) => {
    const x = edge(Math.min(steps.length, ((index + 1) * forecast.future.width) / width));
    left -= bin[unit];
    return `H${x}V${y(left)}`;
  });
  return shape('path', { class: 'before', d: `M${edge(0)} ${y(held)}${path.join('')}` });
}

function showLegend({ isMoved, pinned, part, unit }) {
  const kinds = { goes: 'goes by then', stays: 'stays', ...(pinned ? { pins: 'pinned' } : {}) };
  const units = unit === 'bytes' ? 'bytes above, entries below' : 'entries; no sizes are known';
  $('forecast-legend').replaceChildren(
    ...Object.entries(kinds).map(([kind, text]) => element('span', {}, element('i', { class: kind }), text)),
    ...(isMoved ? [element('span', {}, 'dotted: with the present TTL')] : []),
    element('span', {}, `${units}${part ? `; only ${part.name}` : ''}`));
}

function showEffect({ gone, part }) {
  const { future, options } = forecast;
  const ttl = forecast.ttl ?? future.ttl;
  say('ttl-text', words(ttl));
  $('ttl').setAttribute('aria-valuetext', words(ttl));
  showCommand('ttl-command', ttlCommand(ttl));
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
  const { future, options } = forecast;
  const judged = options.map((option) => option.ttl);
  const usual = STOPS.filter((stop) => stop >= future.ttl / 10 && stop <= future.ttl * 4
    && (stop < Math.min(...judged) || stop > Math.max(...judged)));
  const stops = [...new Set([future.ttl, ...judged, ...usual])].sort((one, other) => one - other);
  if (String(stops) === String(forecast.stops)) return;
  if (!stops.includes(forecast.ttl)) forecast.ttl = null;
  forecast.stops = stops;
  $('ttl').max = stops.length - 1;
  $('ttl').value = stops.indexOf(forecast.ttl ?? future.ttl);
}

function prefixRow(part) {
  const unit = unitOf(forecast.future);
  const small = sparkline('goes', part.bins.map((bin) => bin[unit]), 72, 16);
  const choose = (event) => {
    forecast.prefix = forecast.prefix === part.name ? null : part.name;
    // The button stays, and with it the focus, if it looks like its successor.
    event.currentTarget.setAttribute('aria-pressed', String(forecast.prefix === part.name));
    showPrefixes();
    drawForecast();
  };
  const isChosen = String(forecast.prefix === part.name);
  const name = element('span', { class: 'key' }, part.name);
  return [
    cell(element('button', { type: 'button', class: 'name', 'aria-pressed': isChosen, onclick: choose }, name), 'wrap'),
    number(shortCount(part.entries)), number(bytes(part.bytes)), cell(small)];
}

const showPrefixes = () => fill('prefixes', prefixes(forecast.future), prefixRow, (part) => part.name);

function nextRow(entry) {
  return [
    number(duration(entry.remaining), 'in'), number(duration(entry.idle), 'unused'), number(bytes(entry.size)),
    cell(keyLink(entry), 'head wrap')];
}

async function showForecast() {
  const [future, advice] = await Promise.all([
    api.get(cachePath(route.cache, 'future')), api.getIfKnown(cachePath(route.cache, 'advice'))]);
  return () => {
    if (forecast.future?.cache !== future.cache) Object.assign(forecast, { prefix: null, ttl: null, stops: [] });
    Object.assign(forecast, { future, options: advice?.options ?? [] });
    if (future.live.entries + future.evicting.entries === 0 && future.state === 'counted') return showNothingYet();
    const first = future.bins[0] ?? NOTHING;
    const soon = words(future.width).replace(/^1 /, '');
    const pinned = future.pinned.entries ? `, ${count(future.pinned.entries)} of them pinned` : '';
    say('forecast-fact', future.state === 'counting' ? `Counting: ${many(future.live.entries, 'entry')} so far`
      : future.evicting.entries ? `${amount(future.evicting)} are being evicted`
        + (first.entries ? `, and ${amount(first)} more go in the next ${soon}` : '')
      : first.entries ? `${amount(first)} go in the next ${soon}, unless used` : `No entries go in the next ${soon}`);
    say('forecast-more', `${route.cache} holds ${amount(future.live)}${pinned}. `
      + `Each use keeps an entry for another ${words(future.ttl)}.`);
    setStops();
    showPrefixes();
    drawForecast();
    fillFirst('next', future.next, nextRow, key64);
  };
}

/** The first look of a new user: the one command that brings entries. */
function showNothingYet() {
  const janitor = known.caches.get(route.cache)?.janitors[0];
  const layout = janitor && janitor.layout !== '{key}' ? ` --layout ${quoted(janitor.layout)}` : '';
  const command = `leasehold import${flags()} --root ${janitor ? quoted(janitor.root) : 'FOLDER'}${layout}`;
  $('forecast').hidden = true;
  notify(command, () => [
    element('p', {}, element('strong', {}, `Nothing is in ${route.cache} yet.`),
      ' Fetch something through the cache, and it appears here. This command registers files that are there already:'),
    commandBox(command)]);
}

function listenToSlider() {
  $('ttl').addEventListener('input', () => {
    forecast.ttl = forecast.stops[$('ttl').value];
    drawForecast();
  });
  $('ttl-reset').addEventListener('click', () => {
    forecast.ttl = null;
    $('ttl').value = forecast.stops.indexOf(forecast.future.ttl);
    $('ttl').focus();
    drawForecast();
  });
}

// The view of the last weeks: size, freed space and hit rate by day.

const LEAST_DAYS = 14;
const UTC = { timeZone: 'UTC' };

/** One item for each day, up to today. The size is null before the first day, and stays while the sidecar was stopped. */
function everyDay(answer, least = LEAST_DAYS) {
  const today = Math.floor(timeOf(answer.time) / DAY);
  const given = new Map(answer.days.map((day) => [timeOf(day.from) / DAY, day]));
  const first = Math.min(today - least + 1, ...given.keys());
  let live = null;
  return Array.from({ length: today - first + 1 }, (_, index) => {
    const day = given.get(first + index) ?? { live, freed: NOTHING, hits: 0, misses: 0 };
    live = day.live;
    return { ...day, start: (first + index) * DAY };
  });
}

function freedIn(days) {
  const parts = days.map((day) => day.freed);
  return { entries: total(parts, 'entries'), bytes: total(parts, 'bytes') };
}

/** Null without a miss: most ways to report tell only of hits, and 100 % would be wrong. */
function hitRate(days) {
  const [hits, misses] = [total(days, 'hits'), total(days, 'misses')];
  return misses > 0 ? hits / (hits + misses) : null;
}

const dateOf = (day) => moment(day.start, DATE, UTC);
const unitOfDays = (days) => (days.some((day) => day.live?.bytes > 0 || day.freed.bytes > 0) ? 'bytes' : 'entries');
const rateOf = (day) => (day.hits + day.misses > 0 ? day.hits / (day.hits + day.misses) : null);

/** A column for each day that has a value. `values` are the steps of the scale, which ends at `most`. */
function drawDays(id, title, days, { kind, value, text, most, values }) {
  const chart = canvas(id, `${title} by day. The table below has all numbers.`);
  const [top, base] = [10, chart.height - 24];
  const y = (one) => base - (base - top) * (one / most);
  const edge = (index) => chart.x(index / days.length);
  scale(chart, values, y, (one) => text(one).replace('.0 ', ' '));
  days.forEach((day, index) => {
    if (value(day) !== null) chart.put(column(kind, edge, index, y(value(day)), base, `${dateOf(day)}: ${text(value(day))}`));
  });
  columnNames(chart, base, [...days.slice(0, -1).map(dateOf), 'today'], edge, days.length - 1);
}

function drawAmounts(id, title, days, kind, part) {
  const unit = unitOfDays(days);
  const value = (day) => day[part]?.[unit] ?? null;
  const most = Math.max(...days.map(value), 1);
  const text = unit === 'bytes' ? bytes : shortCount;
  drawDays(id, title, days, { kind, value, text, most, values: ticks(most, unit === 'bytes', 4) });
}

function historyFact(seen) {
  if (seen.length === 0) return `${route.cache} is being counted`;
  const unit = unitOfDays(seen);
  const show = (value) => (unit === 'bytes' ? bytes(value) : many(value, 'entry'));
  const [first, now] = [seen[0].live[unit], seen.at(-1).live[unit]];
  const holds = `${route.cache} holds ${show(now)}`;
  if (seen.length === 1) return holds;
  const change = now === first ? 'as much as' : `${show(Math.abs(now - first))} ${now > first ? 'more' : 'less'} than`;
  return `${holds}, ${change} on ${dateOf(seen[0])}`;
}

async function showHistory() {
  const answer = await api.getRarely(cachePath(route.cache, 'history'));
  return () => {
    const days = everyDay(answer);
    const seen = days.filter((day) => day.live);
    const [freed, rate] = [freedIn(days), hitRate(days)];
    const since = seen.length > 1 ? `since ${dateOf(seen[0])}` : 'today';
    say('history-fact', historyFact(seen));
    say('history-more', `${seen.length > 1 ? '' : 'The history begins today. '}Days are those of UTC.`);
    say('size-title', unitOfDays(days) === 'bytes' ? 'Size at the end of each day' : 'Entries at the end of each day');
    say('freed-title', freed.entries ? `Freed ${since}: ${amount(freed)}` : `Nothing was freed ${since}`);
    say('rate-title', rate === null ? 'The hit rate is not known' : `Hit rate ${since}: ${percent(rate)}`);
    $('freed-chart').hidden = freed.entries === 0;
    $('rate-chart').hidden = rate === null;
    $('rate-absent').hidden = rate !== null;
    drawAmounts('size-chart', 'Size', days, 'holds', 'live');
    if (freed.entries > 0) drawAmounts('freed-chart', 'Freed space', days, 'goes', 'freed');
    if (rate !== null) {
      drawDays('rate-chart', 'Hit rate', days, { kind: 'holds', value: rateOf, text: percent, most: 1, values: [0, 0.5, 1] });
    }
    fill('days', seen.reverse(), (day) => [
      cell(dateOf(day)), number(bytes(day.live.bytes)), number(count(day.live.entries), null, 'extra'),
      number(bytes(day.freed.bytes)), number(count(day.freed.entries), null, 'extra'),
      number(rate === null || rateOf(day) === null ? '–' : percent(rateOf(day)))], (day) => day.start);
  };
}

// The view of all caches at a glance.

const RECENT_DAYS = 7;
const TREND_DAYS = 28;

const liveOf = (cache) => ({ entries: cache.entries.live, bytes: cache.bytes.live });
const unknown = () => number('–', null, 'extra');

function cacheRow({ cache, past, days, findings }) {
  const worst = worstOf(findings);
  const mark = worst[0]?.mark ?? 'well';
  const recent = days.slice(-RECENT_DAYS);
  const [live, freed, rate] = [liveOf(cache), freedIn(recent), hitRate(recent)];
  const unit = unitOfDays(days);
  const sizes = days.slice(-TREND_DAYS).map((day) => day.live?.[unit] ?? 0);
  const trend = element('a', { href: link(cache.cache, 'history'), 'aria-label': `History of ${cache.cache}` },
    sparkline('holds', sizes, 112, 22));
  const name = element('a', { class: 'cache', href: link(cache.cache, 'forecast') }, cache.cache);
  const trouble = worst.length ? element('div', { class: `said ${mark}` }, worst[0].text + andMore(worst)) : '';
  return [
    cell([sign(mark), element('div', {}, name, trouble)], 'head wrap marked'),
    live.bytes > 0 || live.entries === 0 ? number(bytes(live.bytes), 'size') : unknown(),
    number(count(live.entries), 'entries'),
    number(words(past.ttl), 'TTL'), number(unit === 'bytes' ? bytes(freed.bytes) : many(freed.entries, 'entry'), 'freed'),
    rate === null ? unknown() : number(percent(rate), 'hit rate'), cell(trend)];
}

async function showCaches() {
  const caches = [...known.caches.values()];
  const [doctor, ...pasts] = await Promise.all([
    api.getIfKnown('v1/findings'), ...caches.map((cache) => api.getRarely(cachePath(cache.cache, 'history')))]);
  return () => {
    const rows = caches.map((cache, index) => ({
      cache, past: pasts[index], days: everyDay(pasts[index], TREND_DAYS),
      findings: (doctor?.findings ?? []).filter((finding) => finding.cache === cache.cache) }));
    const lives = caches.map(liveOf);
    const held = amount({ entries: total(lives, 'entries'), bytes: total(lives, 'bytes') });
    const freed = freedIn(rows.flatMap((row) => row.days.slice(-RECENT_DAYS)));
    say('caches-fact', caches.length === 1 ? `${caches[0].cache} holds ${held}` : `${caches.length} caches hold ${held}`);
    say('caches-more', `Freed in the last ${RECENT_DAYS} days: ${freed.entries ? amount(freed) : 'nothing'}.`);
    fill('cache-rows', rows, cacheRow, (row) => row.cache.cache);
  };
}

// The view of whether the TTL fits.

async function showAdvice() {
  const advice = await api.get(cachePath(route.cache, 'advice'));
  return () => {
    const [hits, evictions] = [total(advice.ages, 'hits'), total(advice.ages, 'evictions')];
    say('advice-fact', advice.text);
    const seen = `${many(hits, 'hit')} and ${many(evictions, 'eviction')}`;
    say('advice-basis', hits + evictions === 0 ? '' : `From ${seen} since ${moment(timeOf(advice.since), DATE, CLOCK)}.`);
    $('ages-part').hidden = hits + evictions === 0;
    drawAges(advice, { hits, evictions });
    showRegret(advice.ages, evictions);
    const hasSizes = advice.options.some((option) => option.bytes > 0 || option.bytes_change !== 0);
    fill('options', advice.options, (option) => {
      const kind = option.ttl === advice.ttl ? 'chosen' : '';
      return [
        cell(words(option.ttl) + (kind ? ', now' : ''), kind),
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
    say('regret', `${many(regrets, 'miss')}, ${bytes(total(ages, 'regret_bytes'))}`);
    say('regret-more', `${percent(regrets / evictions)} of the evicted entries were asked for again.`);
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
    chart.put(shape('line', { class: 'grid', x1: x(tick), x2: x(tick), y1: base, y2: base + 4 }));
    chart.putIfFree(label(x(tick), base + 16, duration(tick).replace('.0', ''), { 'text-anchor': 'middle' }));
  }
  const mark = advice.ttl > first && advice.ttl < last ? x(advice.ttl) : -1;
  if (mark > 0) {
    chart.put(shape('line', { class: 'limit', x1: mark, x2: mark, y1: top, y2: base }));
    const side = chart.end - mark < LABEL_WIDTH ? 'end' : 'middle';
    chart.put(label(mark, top - 7, `TTL ${words(advice.ttl)}`, { 'text-anchor': side, class: 'strong' }));
  }
  for (const [name, kind] of [['hits', 'strong'], ['evictions', 'accent']]) {
    if (totals[name] === 0) continue;
    let sum = 0;
    const points = bins.map((bin) => [x(bin.to), y((sum += bin[name]) / totals[name])]);
    chart.put(shape('path', { class: `curve ${kind}`, d: `M${points.map((point) => point.join(' ')).join('L')}` }));
  }
}

// The view of a cache's last evictions, and of the subscribers that delete them.

async function showEvictions() {
  const [deliveries, doctor] = await Promise.all([
    api.get(`v1/deliveries?cache=${encodeURIComponent(route.cache)}`), api.getIfKnown('v1/findings')]);
  return () => {
    const { subscribers } = deliveries;
    const now = timeOf(deliveries.time);
    say('evictions-fact', backlogFact(subscribers, doctor?.findings ?? []));
    fill('subscribers', subscribers, subscriberRow, (one) => one.name);
    const parked = subscribers.flatMap((one) => one.parked_events.map((event) => ({ ...event, subscriber: one.name })));
    fill('parked', parked, (event) => [
      cell(event.subscriber), cell(keyLink(event, event.cache), 'head wrap'), number(count(event.tries), 'tries'),
      cell(event.why ?? 'not told', 'wrap')], (event) => `${event.seq} ${event.subscriber}`);
    // A sidecar that is older than the page answers with the evictions of all caches.
    const own = deliveries.evictions.filter((event) => event.cache === route.cache);
    say('evicted-title', own.length ? `Last evictions of ${route.cache}` : `Nothing of ${route.cache} was evicted yet`);
    fillFirst('evicted', own, (event) => [
      number(`${duration(now - timeOf(event.time))} ago`), cell(event.cancelled ? 'taken back' : event.why),
      number(event.idle === undefined ? '–' : duration(event.idle), 'unused'), number(bytes(event.size ?? 0)),
      cell(keyLink(event, event.cache), event.cancelled ? 'head wrap taken-back' : 'head wrap')], (event) => event.seq);
  };
}

/** Says that all is deleted only if nothing speaks against it. */
function backlogFact(subscribers, findings) {
  if (subscribers.length === 0) return 'Nobody has subscribed, so nothing deletes what is evicted';
  const age = (one) => one.oldest?.age ?? 0;
  const [worst] = subscribers.filter((one) => one.lag > 0).sort((one, other) => age(other) - age(one));
  if (worst) {
    const since = worst.oldest ? `, the oldest for ${duration(age(worst))}` : '';
    return `${many(worst.lag, 'eviction')} ${worst.lag === 1 ? 'waits' : 'wait'} for ${worst.name}${since}`;
  }
  const fault = findings.find((one) => one.mark === 'fault' && one.topic === 'janitor' && one.cache === route.cache);
  if (fault) return `${route.cache}: ${fault.text}`;
  const away = subscribers.find((one) => !one.connected);
  return away ? `${away.name} is not connected` : 'No eviction waits for a subscriber';
}

function subscriberRow(one) {
  return [
    cell(one.name, 'head wrap'), cell(!one.connected ? 'not connected' : one.paused ? 'paused' : 'connected'),
    number(count(one.lag), 'backlog'), number(one.oldest ? duration(one.oldest.age) : '–', 'oldest'),
    number(count(one.parked), 'parked'), number(count(one.redelivered), null, 'extra'),
    cell(one.oldest ? keyLink(one.oldest, one.oldest.cache) : '', 'extra wrap')];
}

// The view of the store's members and leases.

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
  columnNames(chart, 122, binEnds(due.length, due[0].to - due[0].from, timeOf(store.time)), edge);
}

// The view of one key's story.

const STATES = { live: 'It is here', evicting: 'It is going', gone: 'It has gone', unknown: 'It has not been seen' };

async function showWhy() {
  const { cache, entry } = route;
  const story = await api.get(cachePath(cache, `why/?key64=${key64(entry)}`));
  return () => {
    const isLive = story.state === 'live';
    const since = story.memory?.since;
    say('why-fact', STATES[story.state] ?? story.state);
    $('why-key').replaceChildren(...keyNodes(entry));
    fillList('why-story', story.text);
    say('why-more', isLive || !since ? '' : `What ended before ${moment(timeOf(since), DATE, CLOCK)} is not remembered.`);
    $('why-pin').hidden = !isLive;
    showCommand('why-command', pinCommand(entry));
  };
}

// Asks for what the open view shows, again and again.

const PERIOD_MS = 5000;           // Between two looks at what changes all the time.

/** Each asks the API, and returns a function that shows the answer. */
const views = {
  caches: showCaches, forecast: showForecast, history: showHistory, advice: showAdvice, evictions: showEvictions,
  health: showHealth, store: showStore, why: showWhy,
};

async function learnCaches() {
  const { caches } = await api.getRarely('v1/caches');
  known.caches = new Map(caches.map((cache) => [cache.cache, cache]));
  // The largest cache comes first to those who have not chosen.
  route.cache ??= [...caches].sort((one, other) => other.entries.live - one.entries.live)[0].cache;
  route.view ??= caches.length > 1 ? 'caches' : 'forecast';
  const select = $('cache');
  const names = [...known.caches.keys()];
  if (String(Array.from(select.options, (option) => option.value)) !== String(names)) {
    select.replaceChildren(...names.map((name) => element('option', {}, name)));
  }
  select.value = route.cache;
  select.hidden = false;
  for (const item of document.querySelectorAll('nav a')) {
    item.href = link(route.cache, item.dataset.view);
    if (item.dataset.view === route.view) item.setAttribute('aria-current', 'page');
    else item.removeAttribute('aria-current');
  }
}

let turn = 0;
let timer;
/** What is on the screen. Charts are drawn again for another width. */
const drawn = { show: () => {}, hash: null, width: 0 };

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
    notices.isWanted = false;
    $('main').classList.remove('stale');
    delete document.body.dataset.trouble;
    for (const view of Object.keys(views)) $(view).hidden = view !== route.view;
    show();
    Object.assign(drawn, { show, hash: location.hash, width: $('main').clientWidth });
    if (!notices.isWanted) endNotice();
    nameTab({ name: route.view === 'caches' ? 'Leasehold' : `${route.cache} – Leasehold` });
    document.body.dataset.shown = route.view;
    $('fresh').dataset.at = moment(Date.now() / 1000, CLOCK, { second: '2-digit' });
    say('fresh', $('fresh').dataset.at);
    await health;
  } catch (problem) {
    if (mine !== turn) return;
    if (!(problem instanceof Problem)) throw problem;
    showProblem(problem, refresh);
  } finally {
    if (mine === turn) timer = setTimeout(refresh, PERIOD_MS);
  }
}

addEventListener('hashchange', () => {
  readRoute();
  refresh();
});
document.addEventListener('visibilitychange', refresh);
new ResizeObserver(() => {
  if ($('main').clientWidth === drawn.width || drawn.hash !== location.hash) return;
  drawn.width = $('main').clientWidth;
  drawn.show();
}).observe($('main'));
$('skip').addEventListener('click', (event) => {
  event.preventDefault();
  $('main').focus();
});
$('cache').addEventListener('change', () => {
  location.hash = link($('cache').value, ['why', 'caches'].includes(route.view) ? 'forecast' : route.view);
});
$('search').addEventListener('submit', (event) => {
  event.preventDefault();
  if ($('key').value && route.cache) location.hash = whyLink({ key: $('key').value }, route.cache);
});
listenToSlider();
nameTables();
takeToken();
readRoute();
refresh();
</script>
</body>
</html>

"""##
}
