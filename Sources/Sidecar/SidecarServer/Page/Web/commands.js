// Commands that the page offers for copying.

import { api } from './api.js';
import { $, element, say } from './elements.js';
import { setting } from './figures.js';
import { key64, UNSEEN } from './keys.js';
import { route } from './route.js';

const TOLD_MS = 6000;

/**
 * A word for a POSIX shell. Characters on which a terminal acts when they are pasted, such as line ends, are written as
 * `$'\012'`, which bash, zsh and ksh read.
 */
export function quoted(word) {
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

const written = (pairs) => pairs.map(([flag, file]) => ` --${flag} ${quoted(file)}`).join('');

export function flags() {
  const address = apiAddress();
  return ` --cache ${quoted(route.cache)}${address ? ` --api ${quoted(address)}` : ''}${written(api.credentials)}`;
}

export function pinCommand(entry) {
  // The argument of a program is text without a zero byte; any other key is sent in base64.
  if (entry.key === undefined || entry.key.includes('\0')) {
    const path = `/v1/caches/${encodeURIComponent(route.cache)}/pins/?key64=${key64(entry)}`;
    const address = apiAddress() ?? location.host;
    if (address.startsWith('unix:')) {
      return `curl --unix-socket ${quoted(address.slice(5))} -X PUT ${quoted(`http://s${path}`)}`;
    }
    const tls = written(api.credentials.filter(([flag]) => flag !== 'token-file'));
    return `curl${tls} -X PUT ${quoted((address.startsWith('https://') ? '' : 'http://') + address + path)}`;
  }
  const exact = entry.key.endsWith('*') ? ' --exact' : '';
  if (entry.key.startsWith('-')) return `leasehold pin${flags()}${exact} -- ${quoted(entry.key)}`;
  return `leasehold pin ${quoted(entry.key)}${exact}${flags()}`;
}

export const ttlCommand = (ttl) => `leasehold set ttl=${setting(ttl)}${flags()}`;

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

export function commandBox(text) {
  const button = element('button', { type: 'button', 'aria-label': 'Copy the command', onclick: () => copy(text) }, 'Copy');
  // A line breaks between the words, and not after the hyphens of a flag.
  const parts = text.split(/( )/).map((part) => (part.startsWith('-') ? element('span', {}, part) : part));
  return element('div', { class: 'command' }, element('code', {}, parts), button);
}

/** Keeps the box, and with it a selection, while the command is the same. */
export function showCommand(id, text) {
  if ($(id).querySelector('code')?.textContent !== text) $(id).replaceChildren(commandBox(text));
}

let toldTimer;

export function tell(text) {
  clearTimeout(toldTimer);
  say('told', text);
  toldTimer = setTimeout(() => say('told', ''), TOLD_MS);
}
