// The view of whether the TTL and the size limit fit.

import { api, cachePath } from './api.js';
import { canvas, label, LABEL_WIDTH, scale } from './charts.js';
import { $, cell, fill, number, say, shape } from './elements.js';
import { bytes, CLOCK, count, DATE, DAY, duration, many, moment, percent, signed, timeOf, total } from './figures.js';
import { words } from './figures.js';
import { route } from './route.js';

export async function showAdvice() {
  const advice = await api.get(cachePath(route.cache, 'advice'));
  return () => {
    const [hits, evictions] = [total(advice.ages, 'hits'), total(advice.ages, 'evictions')];
    say('advice-fact', advice.text);
    const seen = `${many(hits, 'hit')} and ${many(evictions, 'eviction')}`;
    say('advice-basis', hits + evictions === 0 ? '' : `From ${seen} since ${moment(timeOf(advice.since), DATE, CLOCK)}.`);
    $('ages-part').hidden = hits + evictions === 0;
    drawAges(advice, { hits, evictions });
    showRegret(advice.ages, evictions);
    fillOptions('options', advice.options, (option) => [words(option.ttl), option.ttl === advice.ttl]);
    fillOptions('sizes', advice.sizes, (option) => [bytes(option.size), option.size === advice.size]);
  };
}

/** `settingOf` gives the name of an option, and whether it is the present one. */
function fillOptions(id, options, settingOf) {
  const hasSizes = options.some((option) => option.peak_bytes > 0);
  fill(id, options, (option) => {
    const [name, isPresent] = settingOf(option);
    const kind = isPresent ? 'chosen' : '';
    return [
      cell(name + (isPresent ? ', now' : ''), kind),
      number(signed(percent(option.misses_change), option.misses_change), null, kind),
      number(count(option.misses), null, `extra ${kind}`),
      number(hasSizes ? bytes(option.bytes) : many(option.entries, 'entry'), null, kind),
      number(hasSizes ? bytes(option.peak_bytes) : many(option.peak_entries, 'entry'), null, kind)];
  });
}

function showRegret(ages, evictions) {
  const regrets = total(ages, 'regrets');
  const rows = ages.map((bin, index) => ({ ...bin, from: ages[index - 1]?.to ?? 0 })).filter((bin) => bin.regrets > 0);
  if (evictions === 0) {
    say('regret', 'Nothing has been evicted yet');
    say('regret-more', '');
  } else if (regrets === 0) {
    say('regret', 'None');
    say('regret-more', 'No evicted entry was requested again.');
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
