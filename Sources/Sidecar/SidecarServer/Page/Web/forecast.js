// The view of what goes when, with the slider for the TTL.

import { api, cachePath, known } from './api.js';
import { bars, binEnds, canvas, column, columnNames, label, LABEL_WIDTH, scale, sparkline, ticks } from './charts.js';
import { commandBox, flags, quoted, showCommand, ttlCommand } from './commands.js';
import { limits, prefixes, scene, unitOf } from './deadlines.js';
import { $, cell, element, fill, fillFirst, number, say, shape } from './elements.js';
import { amount, bytes, CLOCK, count, DATE, DAY, duration, many, moment, NOTHING, percent } from './figures.js';
import { limit, shortCount, words } from './figures.js';
import { key64, keyLink } from './keys.js';
import { notify } from './notices.js';
import { route } from './route.js';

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
  // Calendar days are named by their noon.
  const shift = forecast.future.start ? DAY / 2 : 0;
  const names = [...binEnds(steps.length, width, start - shift), ...(now.later > 0 ? ['later'] : [])];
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
    const text = `${isFar ? '↑ ' : ''}${line.text} at ${limit(line.bytes)}`;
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
    ? `About ${amount(gone)}${among} would have expired already.`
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

export async function showForecast() {
  const [future, advice, account] = await Promise.all([
    api.get(`${cachePath(route.cache, 'future')}?zone=${-new Date().getTimezoneOffset()}`),
    api.getIfKnown(cachePath(route.cache, 'advice')), api.getIfKnown(cachePath(route.cache, 'disk'))]);
  return () => {
    if (forecast.future?.cache !== future.cache) Object.assign(forecast, { prefix: null, ttl: null, stops: [] });
    Object.assign(forecast, { future, options: advice?.options ?? [] });
    if (future.live.entries + future.evicting.entries === 0 && future.state === 'counted') return showNothingYet();
    const first = future.bins[0] ?? NOTHING;
    const soon = future.start && future.width === DAY ? 'today' : `in the next ${words(future.width).replace(/^1 /, '')}`;
    const pinned = future.pinned.entries ? `, ${count(future.pinned.entries)} of them pinned` : '';
    say('forecast-fact', future.state === 'counting' ? `Counting: ${many(future.live.entries, 'entry')} so far`
      : future.evicting.entries ? `${amount(future.evicting)} are being evicted`
        + (first.entries ? `, and ${amount(first)} more expire ${soon}` : '')
      : first.entries ? `${amount(first)} expire ${soon}, unless used` : `No entries expire ${soon}`);
    say('forecast-more', (future.state === 'counting' ? '' : `${route.cache} holds ${amount(future.live)}${pinned}. `)
      + `Each use keeps an entry for another ${words(future.ttl)}.`);
    setStops();
    showPrefixes();
    drawForecast();
    const kept = new Set((account?.kept ?? []).filter((item) => item.name === undefined).map(key64));
    fillFirst('next', future.next.filter((entry) => !kept.has(key64(entry))), nextRow, key64);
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

export function listenToSlider() {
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
