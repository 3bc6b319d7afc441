// The view of all caches at a glance.

import { api, cachePath, known } from './api.js';
import { sparkline } from './charts.js';
import { cell, element, fill, number, say } from './elements.js';
import { amount, bytes, count, many, percent, total, words } from './figures.js';
import { andMore, sign, worstOf } from './health.js';
import { everyDay, freedIn, hitRate, unitOfDays } from './history.js';
import { link } from './route.js';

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
    cache.counted !== false && (live.bytes > 0 || live.entries === 0) ? number(bytes(live.bytes), 'size') : unknown(),
    number(cache.counted === false ? 'counting' : count(live.entries), 'entries'),
    number(words(past.ttl), 'TTL'), number(unit === 'bytes' ? bytes(freed.bytes) : many(freed.entries, 'entry'), 'freed'),
    rate === null ? unknown() : number(percent(rate), 'hit rate'), cell(trend)];
}

export async function showCaches() {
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
    say('caches-fact', caches.some((cache) => cache.counted === false) ? 'The entries are being counted'
      : caches.length === 1 ? `${caches[0].cache} holds ${held}` : `${caches.length} caches hold ${held}`);
    say('caches-more', `Freed in the last ${RECENT_DAYS} days: ${freed.entries ? amount(freed) : 'nothing'}.`);
    fill('cache-rows', rows, cacheRow, (row) => row.cache.cache);
  };
}
