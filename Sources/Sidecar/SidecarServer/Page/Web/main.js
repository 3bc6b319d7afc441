// Asks for what the open view shows, again and again.

import { showAdvice } from './advice.js';
import { api, known, Problem, takeToken } from './api.js';
import { showCaches } from './caches.js';
import { countWaiting } from './confirmations.js';
import { cachesWithDisk, showDisks } from './disks.js';
import { $, element, nameTables, say } from './elements.js';
import { showEngine } from './engine.js';
import { showEvictions } from './evictions.js';
import { CLOCK, moment } from './figures.js';
import { listenToSlider, showForecast } from './forecast.js';
import { lookAtHealth, nameTab, showHealth } from './health.js';
import { showHistory } from './history.js';
import { endNotice, notices, showProblem } from './notices.js';
import { link, readRoute, route } from './route.js';
import { showStore } from './store.js';
import { findEntry, showWhy } from './why.js';

const PERIOD_MS = 5000;           // Between two looks at what changes all the time.
const HIDDEN_PERIOD_MS = 30000;
const VIEWS_WITHOUT_CACHE = ['engine', 'health', 'store'];

/** Each asks the API, and returns a function that shows the answer. */
const views = {
  disks: showDisks, caches: showCaches, forecast: showForecast, history: showHistory, advice: showAdvice,
  evictions: showEvictions, engine: showEngine, health: showHealth, store: showStore, why: showWhy,
};

async function learnCaches() {
  const { caches } = await api.getRarely('v1/caches');
  known.caches = new Map(caches.map((cache) => [cache.cache, cache]));
  const hasView = (view) => caches.length > 0 || VIEWS_WITHOUT_CACHE.includes(view);
  if (!hasView(route.view)) route.view = 'engine';
  // Those who have not chosen see the open confirmations, or else the largest cache, with its disk if any cache has one.
  const largest = [...caches].sort((one, other) => other.entries.live - one.entries.live).map((cache) => cache.cache);
  const [withDisk, waiting] = route.view === null ? await Promise.all([cachesWithDisk(), countWaiting()]) : [[], 0];
  if (waiting > 0) route.view ??= 'engine';
  route.cache ??= largest.find((name) => withDisk.includes(name)) ?? largest[0];
  if (withDisk.includes(route.cache)) route.view ??= 'disks';
  route.view ??= caches.length > 1 ? 'caches' : 'forecast';
  const select = $('cache');
  const names = [...known.caches.keys()];
  if (String(Array.from(select.options, (option) => option.value)) !== String(names)) {
    select.replaceChildren(...names.map((name) => element('option', {}, name)));
  }
  select.value = route.cache;
  select.hidden = caches.length === 0 || route.confirmation !== null;
  $('search').hidden = select.hidden;
  // Only a folder or a container engine has a disk to show.
  const offersDisks = route.view === 'disks' || caches.some((cache) => cache.folder);
  for (const item of document.querySelectorAll('nav a')) {
    item.hidden = item.dataset.view === 'disks' ? !offersDisks : !hasView(item.dataset.view);
    item.href = link(route.cache, item.dataset.view);
    if (item.dataset.view === route.view) item.setAttribute('aria-current', 'page');
    else item.removeAttribute('aria-current');
  }
}

let turn = 0;
let timer;
/** What is on the screen. Charts are drawn again for another width. */
const drawn = { show: () => {}, hash: null, width: 0 };

/** Asks for what the open view shows, and again after a while. A hidden page only counts the open confirmations. */
async function refresh() {
  clearTimeout(timer);
  const mine = ++turn;
  if (document.hidden) {
    timer = setTimeout(refresh, HIDDEN_PERIOD_MS);
    await countWaiting();
    return;
  }
  try {
    await learnCaches();
    const health = lookAtHealth();
    // The view does not wait for it. A failure is handled below.
    health.catch(() => {});
    const show = await views[route.view]();
    if (mine !== turn) return;
    notices.isWanted = false;
    $('main').classList.remove('stale');
    delete document.body.dataset.trouble;
    for (const view of Object.keys(views)) $(view).hidden = view !== route.view;
    show();
    Object.assign(drawn, { show, hash: location.hash, width: $('main').clientWidth });
    if (!notices.isWanted) endNotice();
    const isAboutAll = !route.cache || ['disks', 'caches', 'engine'].includes(route.view);
    nameTab({ name: isAboutAll ? 'Leasehold' : `${route.cache} – Leasehold` });
    document.body.dataset.shown = route.view;
    $('fresh').dataset.at = moment(Date.now() / 1000, CLOCK, { second: '2-digit' });
    say('fresh', $('fresh').dataset.at);
    await health;
    if (route.view !== 'engine') await countWaiting();
  } catch (problem) {
    if (mine !== turn) return;
    if (!(problem instanceof Problem)) throw problem;
    showProblem(problem, refresh);
  } finally {
    if (mine === turn) timer = setTimeout(refresh, PERIOD_MS);
  }
}

addEventListener('hashchange', () => {
  takeToken();
  readRoute();
  refresh();
});
document.addEventListener('visibilitychange', refresh);
new ResizeObserver(() => {
  if ($('main').clientWidth === drawn.width || drawn.hash !== location.hash) return;
  drawn.width = $('main').clientWidth;
  drawn.show();
}).observe($('main'));
$('skip').addEventListener('click', (event) => {
  event.preventDefault();
  $('main').focus();
});
$('cache').addEventListener('change', () => {
  location.hash = link($('cache').value, ['why', 'caches', 'engine'].includes(route.view) ? 'forecast' : route.view);
});
$('search').addEventListener('submit', async (event) => {
  event.preventDefault();
  if ($('key').value && route.cache) location.hash = await findEntry($('key').value);
});
listenToSlider();
nameTables();
takeToken();
readRoute();
refresh();
