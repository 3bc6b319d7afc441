// The view of the last weeks: size, freed space and hit rate by day.

import { api, cachePath } from './api.js';
import { canvas, column, columnNames, scale, ticks } from './charts.js';
import { $, cell, fill, number, say } from './elements.js';
import { amount, bytes, count, DATE, DAY, many, moment, NOTHING, percent, shortCount, timeOf, total } from './figures.js';
import { route } from './route.js';

const LEAST_DAYS = 14;
const UTC = { timeZone: 'UTC' };

/** One item for each day, up to today. The size is null before the first day, and stays while the sidecar was stopped. */
export function everyDay(answer, least = LEAST_DAYS) {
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

export function freedIn(days) {
  const parts = days.map((day) => day.freed);
  return { entries: total(parts, 'entries'), bytes: total(parts, 'bytes') };
}

/** Null without a miss: most ways to report tell only of hits, and 100 % would be wrong. */
export function hitRate(days) {
  const [hits, misses] = [total(days, 'hits'), total(days, 'misses')];
  return misses > 0 ? hits / (hits + misses) : null;
}

const dateOf = (day) => moment(day.start, DATE, UTC);
export const unitOfDays = (days) => (days.some((day) => day.live?.bytes > 0 || day.freed.bytes > 0) ? 'bytes' : 'entries');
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

export async function showHistory() {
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
