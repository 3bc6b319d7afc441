// Keys, which may hold any bytes.

import { element } from './elements.js';
import { route, whyLink } from './route.js';

/** Characters that cannot be seen, or that reorder a line. */
export const UNSEEN = /[\p{C}\p{Zl}\p{Zp}]/u;

function bytesOf(entry) {
  if (entry.key !== undefined) return new TextEncoder().encode(entry.key);
  const text = atob(entry.key64.replaceAll('-', '+').replaceAll('_', '/'));
  return Uint8Array.from(text, (character) => character.charCodeAt(0));
}

export function key64(entry) {
  if (entry.key64 !== undefined) return entry.key64;
  const text = btoa(String.fromCharCode(...bytesOf(entry)));
  return text.replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '');
}

/** The key as text, with marks: `U+202E` for a character that cannot be seen, `FF` for a byte that is not text. */
export function keyNodes(entry) {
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

export const usersText = (text) => element('bdi', {}, keyNodes({ key: text ?? '' }));

/** A text that keeps its line breaks and indentation. Other characters that cannot be seen get their marks. */
export function usersLines(text) {
  const parts = (text ?? '').split(/(\r?\n|\t)/).flatMap((part, place) => (place % 2 ? part : keyNodes({ key: part })));
  return element('bdi', { class: 'lines' }, parts);
}

export const keyText = (entry) => keyNodes(entry).map((node) => node.textContent ?? node).join('');

export function keyLink(entry, cache = route.cache) {
  return element('a', { class: 'key', href: whyLink(entry, cache) }, keyNodes(entry));
}
