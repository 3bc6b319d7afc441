// Elements. Text gets into the page only as text: nothing here parses HTML.

const FIRST_ROWS = 10;

export const $ = (id) => document.getElementById(id);

export function element(name, attributes, ...children) {
  const made = document.createElement(name);
  for (const [key, value] of Object.entries(attributes ?? {})) {
    if (key.startsWith('on')) made.addEventListener(key.slice(2), value);
    else if (value !== null && value !== false) made.setAttribute(key, value === true ? '' : value);
  }
  made.append(...children.flat());
  return made;
}

export function shape(name, attributes, ...children) {
  const made = document.createElementNS('http://www.w3.org/2000/svg', name);
  for (const [key, value] of Object.entries(attributes)) made.setAttribute(key, value);
  made.append(...children.flat());
  return made;
}

/** Sets a text only if it has changed, so that screen readers do not repeat it. A heading keeps units at their figures. */
export function say(id, text) {
  const shown = $(id).matches('h2, h3') ? text.replace(/(\d) (?=[KMGTP]iB|%)/g, '$1\u00a0') : text;
  if ($(id).textContent !== shown) $(id).textContent = shown;
}

/** A cell. `word` stands before the content where a narrow screen has no room for the table's head. */
export function cell(content, kind = '', word = null) {
  return element('td', { role: 'cell', class: kind || null, 'data-word': word }, content);
}

export const number = (content, word = null, kind = '') => cell(content, `n ${kind}`.trim(), word);

/** Fills a table with a row for each item. Rows with the same name stay in place, with the focus or selection in them. */
export function fill(id, items, cells, name = (item, index) => index) {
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
export function nameTables() {
  const roles = { table: 'table', 'thead, tbody': 'rowgroup', 'thead tr': 'row', th: 'columnheader' };
  for (const [parts, role] of Object.entries(roles)) {
    for (const part of document.querySelectorAll(parts)) part.setAttribute('role', role);
  }
}

export function fillList(id, texts) {
  if (Array.from($(id).children, (item) => item.textContent).join('\n') === texts.join('\n')) return;
  $(id).replaceChildren(...texts.map((text) => element('li', {}, text)));
}

/** The first rows of a long table. Its button, which has the id `ID-all`, shows the others. */
export function fillFirst(id, items, cells, name) {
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
