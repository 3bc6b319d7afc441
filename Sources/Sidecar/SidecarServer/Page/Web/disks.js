// The view of the disks: how full each is, what holds its space, what goes next, and what cannot go.

import { api, cachePath, known } from './api.js';
import { $, cell, element, fillFirst, number, say, shape } from './elements.js';
import { bytes, duration, percent, total } from './figures.js';
import { keyLink } from './keys.js';
import { route } from './route.js';

const PART_WORDS = {
  images: 'images', 'build-cache': 'build cache', volumes: 'volumes', containers: 'containers', logs: 'logs of containers',
  workspaces: 'workspaces', caches: 'caches', trash: 'trash', other: 'other files', free: 'free',
};
/** What Leasehold can delete. */
const CLEANED_PARTS = ['images', 'build-cache', 'workspaces', 'caches', 'trash'];
const isCleaned = (kind) => CLEANED_PARTS.includes(kind);

/** What the caches with a folder or a container engine hold. `get` is a way of the API to ask. */
async function askForAccounts(get) {
  const answers = await Promise.all([...known.caches.keys()].map((cache) => get(cachePath(cache, 'disk'))));
  return answers.filter((account) => account?.root);
}

export async function cachesWithDisk() {
  const accounts = await askForAccounts((path) => api.getIfKnown(path));
  return accounts.filter((account) => account.disk).map((account) => account.cache);
}

/** One record for each disk: that of the selected cache, and then the fullest first. */
function disksOf(accounts) {
  const measured = accounts.filter((account) => account.disk);
  const disks = [...new Set(measured.map((account) => account.disk.id))].map((id) => {
    const own = measured.filter((account) => account.disk.id === id);
    const { free, total: size } = own[0].disk;
    const all = own.flatMap((account) => account.parts);
    const parts = [...new Set(all.map((part) => part.kind))].map((kind) => ({
      kind, size: total(all.filter((part) => part.kind === kind), 'size') }));
    parts.sort((one, other) => isCleaned(other.kind) - isCleaned(one.kind) || other.size - one.size);
    parts.push({ kind: 'other', size: Math.max(0, size - free - total(parts, 'size')) }, { kind: 'free', size: free });
    const floor = Math.max(...own.map((account) => account.disk.floor ?? 0));
    const names = own.map((account) => account.cache);
    return { id, free, size, floor, parts, names: names.join(' and '), isSelected: names.includes(route.cache) };
  });
  return disks.sort((one, other) => other.isSelected - one.isSelected || one.free / one.size - other.free / other.size);
}

const colourOf = (kind) => (kind === 'free' ? 'stays' : isCleaned(kind) ? 'goes' : 'pins');
const percentOf = (disk, size) => `${Math.min(100, (100 * size) / disk.size)}%`;

/** The whole disk as one bar, with a line where the minimum of free space begins. */
function diskBar(disk) {
  let before = 0;
  const pieces = disk.parts.map((part) => {
    const place = { x: percentOf(disk, before), width: percentOf(disk, part.size), y: 0, height: 26 };
    before += part.size;
    return shape('rect', { class: `piece ${colourOf(part.kind)}`, ...place },
      shape('title', {}, `${PART_WORDS[part.kind]}: ${bytes(part.size)}`));
  });
  const edge = percentOf(disk, disk.size - disk.floor);
  const line = disk.floor > 0 ? [shape('line', { class: 'limit', x1: edge, x2: edge, y1: -5, y2: 31 })] : [];
  return shape('svg', { width: '100%', height: 26, 'aria-hidden': 'true' }, pieces, line);
}

function partRow(disk, part) {
  const name = [element('i', { class: `swatch ${colourOf(part.kind)}` }), PART_WORDS[part.kind] ?? part.kind];
  return element('tr', { role: 'row' }, cell(name, 'rest'), number(bytes(part.size)), number(percent(part.size / disk.size)));
}

function diskFigure(disk, isOnly) {
  const legend = element('div', { class: 'legend' },
    element('span', {}, element('i', { class: 'goes' }), 'Leasehold cleans it'),
    element('span', {}, element('i', { class: 'pins' }), 'it stays'),
    disk.floor > 0 ? element('span', {}, `dashed line: the minimum of ${bytes(disk.floor)} free`) : '');
  const rows = disk.parts.filter((part) => part.size > 0).map((part) => partRow(disk, part));
  return element('figure', {},
    isOnly ? '' : element('h3', {}, `The disk of ${disk.names}: ${fullness(disk)}`), legend, diskBar(disk),
    element('table', { class: 'parts', role: 'table', 'aria-label': `What the disk of ${disk.names} holds` },
      element('tbody', { role: 'rowgroup' }, rows)));
}

const fullness = (disk) => `${bytes(disk.free)} of ${bytes(disk.size)} are free (${percent(disk.free / disk.size)})`;

function outlook(disk) {
  if (disk.floor === 0) return 'No minimum of free space is set, so only time and size limits delete.';
  return disk.free < disk.floor
    ? `That is less than the minimum of ${bytes(disk.floor)}, so entries are deleted early, the least recently used first.`
    : `When less than ${bytes(disk.floor)} is free, the least recently used things are deleted.`;
}

const thingOf = (item) => (item.name === undefined ? keyLink(item, item.cache) : item.name);
const identityOf = (item) => `${item.cache} ${item.name ?? item.key ?? item.key64}`;

export async function showDisks() {
  const accounts = await askForAccounts((path) => api.get(path));
  return () => {
    const disks = disksOf(accounts);
    const listed = (list) => accounts.flatMap((account) => account[list].map((item) => ({ ...item, cache: account.cache })));
    const own = disks.find((disk) => disk.isSelected);
    const title = disks.length > 1 ? `The disk of ${own?.names}: ` : '';
    say('disks-fact', own ? title + fullness(own) : `No disk is known ${disks.length ? `for ${route.cache}` : 'here'}`);
    say('disks-more', own ? outlook(own)
      : 'This view needs a folder or a container engine that this process cleans itself.');
    $('disk-figures').replaceChildren(...disks.map((disk) => diskFigure(disk, disks.length === 1 && disk === own)));
    const next = listed('next').sort((one, other) => other.idle - one.idle);
    fillFirst('disk-next', next, (item) => [
      number(duration(item.idle), 'unused'), number(bytes(item.size)), cell(item.cache, 'soft'),
      cell(thingOf(item), 'head wrap')], identityOf);
    $('disk-next-title').hidden = disks.length === 0;
    $('disk-nothing').hidden = next.length > 0 || disks.length === 0;
    const kept = listed('kept').sort((one, other) => (other.size ?? 0) - (one.size ?? 0));
    fillFirst('disk-kept', kept, (item) => [
      number(item.size === undefined ? '?' : bytes(item.size)), cell(thingOf(item), 'head wrap'), cell(item.why, 'wrap')],
    identityOf);
  };
}
