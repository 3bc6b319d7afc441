// Figures, as the commands print them.

export const DAY = 86400;
const UNITS = [['d', DAY], ['h', 3600], ['m', 60], ['s', 1]];
export const NOTHING = { entries: 0, bytes: 0 };

export const count = (value) => Math.round(value).toLocaleString('en-US');

export function shortCount(value) {
  if (value < 10000) return count(value);
  return value < 1e6 ? `${+(value / 1e3).toFixed(1)} k` : `${+(value / 1e6).toFixed(1)} M`;
}

export function bytes(value) {
  if (value < 1024) return `${Math.round(value)} B`;
  const power = Math.min(5, Math.floor(Math.log2(value) / 10));
  return `${(value / 1024 ** power).toFixed(1)} ${['', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'][power]}`;
}

/** A limit in decimal units if it was given in these: `100 GB`. */
export function limit(value) {
  const power = Math.min(4, Math.floor(Math.log10(value) / 3));
  const isDecimal = power > 0 && value % (1000 ** power / 10) === 0;
  return isDecimal ? `${value / 1000 ** power} ${['', 'kB', 'MB', 'GB', 'TB'][power]}` : bytes(value);
}

/** The two largest units: `6d 23h`, `1h 5m`, `12s`, `0.4s`. */
export function duration(seconds) {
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
export function words(seconds) {
  for (const [name, unit] of [['day', DAY], ['hour', 3600], ['minute', 60]]) {
    if (seconds >= unit && seconds % unit === 0) return many(seconds / unit, name);
  }
  return seconds < 120 && Number.isInteger(seconds) ? many(seconds, 'second') : duration(seconds);
}

/** A time as a setting takes it: `7d`, `36h`, `1500ms`. */
export function setting(seconds) {
  const [name, unit] = UNITS.find(([, one]) => seconds % one === 0) ?? ['ms', 0.001];
  return Math.round(seconds / unit) + name;
}

export function many(value, name) {
  return `${count(value)} ${Math.round(value) === 1 ? name : `${name.replace(/ry$/, 'rie').replace(/ss$/, 'sse')}s`}`;
}

/** Bytes and entries, or only entries where no sizes are reported. */
export function amount(part) {
  return part.bytes > 0 ? `${bytes(part.bytes)} in ${many(part.entries, 'entry')}` : many(part.entries, 'entry');
}

export const percent = (share) => `${+(Math.abs(share) * 100).toFixed(Math.abs(share) < 0.1 ? 1 : 0)} %`;
export const signed = (text, value) => (value === 0 ? '–' : (value > 0 ? '+' : '−') + text);
export const total = (list, name) => list.reduce((sum, item) => sum + item[name], 0);
export const timeOf = (text) => Date.parse(text) / 1000;

export const CLOCK = { hour: '2-digit', minute: '2-digit' };
export const DATE = { day: 'numeric', month: 'short' };

export function moment(seconds, ...options) {
  return new Intl.DateTimeFormat('en-GB', Object.assign({ hourCycle: 'h23' }, ...options)).format(seconds * 1000);
}
