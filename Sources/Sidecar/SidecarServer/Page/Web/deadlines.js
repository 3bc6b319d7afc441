// The arithmetic of the forecast: what goes when, also with another TTL.

import { bytes, NOTHING, shortCount, timeOf, total } from './figures.js';
import { keyText } from './keys.js';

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

export const unitOf = (future) => (future.live.bytes > 0 ? 'bytes' : 'entries');

/** What the chart shows: the cache or one prefix, as the chosen TTL would have it. Without sizes it counts entries. */
export function scene({ future, prefix, ttl }, jitter) {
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
  const start = timeOf(future.start ?? future.time);
  return { part, source, unit, show, pinned, later, held, gone, steps, width, start, isMoved: delay !== 0 };
}

/** The sizes at which the cache is cut, because of its own limit or of the disk. */
export function limits(future, held) {
  const found = future.size ? [{ text: 'size limit', bytes: future.size.high }] : [];
  const room = future.disks.filter((disk) => disk.floor !== undefined).map((disk) => disk.free - disk.floor);
  if (room.length) found.push({ text: 'free-space limit', bytes: Math.max(0, held + Math.min(...room)) });
  return found;
}

/** The first digits of a digest, by which ccache and others spread their files over folders. */
const SHARD = /^[0-9a-f]{1,2}\/?$/;

/** The largest prefixes, and all others together. None if they do not divide the cache into parts with a meaning. */
export function prefixes(future) {
  const parts = future.prefixes.map((part) => ({ ...part, name: keyText({ key: part.prefix, key64: part.prefix64 }) }));
  if (parts.every((part) => SHARD.test(part.name))) return [];
  if (future.other.entries > 0) parts.push({ ...future.other, name: 'all others' });
  return parts.length > 1 ? parts : [];
}
