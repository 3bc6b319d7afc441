// The view of one key's story.

import { api, cachePath, known, Problem } from './api.js';
import { pinCommand, showCommand } from './commands.js';
import { $, fillList, say } from './elements.js';
import { CLOCK, DATE, moment, timeOf } from './figures.js';
import { key64, keyNodes } from './keys.js';
import { route, whyLink } from './route.js';

const STATES = { live: 'It is here', evicting: 'It is going', gone: 'It has gone', unknown: 'It has not been seen' };

/** The link to the entry that a key, a URL or a digest means: in the selected cache, or else in another one. */
export async function findEntry(name) {
  const typed = { key: name };
  for (const cache of new Set([route.cache, ...known.caches.keys()])) {
    try {
      const story = await api.get(cachePath(cache, `why/?guess=true&key64=${key64(typed)}`));
      if (story.state !== 'unknown') return whyLink(story, cache);
    } catch (problem) {
      // The view shows the problem when it asks again.
      if (!(problem instanceof Problem)) throw problem;
    }
  }
  return whyLink(typed, route.cache);
}

const MAX_LONGER_KEYS = 10;

/** The first entries whose keys begin with a text that is not a key itself. */
async function longerKeys(cache, entry) {
  if (!entry.key) return [];
  const query = `limit=${MAX_LONGER_KEYS}&prefix=${encodeURIComponent(entry.key)}`;
  return (await api.get(cachePath(cache, `entries?${query}`))).entries;
}

export async function showWhy() {
  const { cache, entry } = route;
  const story = await api.get(cachePath(cache, `why/?key64=${key64(entry)}`));
  const longer = story.state === 'unknown' ? await longerKeys(cache, entry) : [];
  return () => {
    const isLive = story.state === 'live';
    const since = story.memory?.since;
    say('why-fact', longer.length > 0 ? 'Other keys begin with this' : STATES[story.state] ?? story.state);
    $('why-key').replaceChildren(...keyNodes(entry));
    fillList('why-story', longer.length > 0 ? longer.map((one) => one.key ?? one.key64) : story.text);
    say('why-more', isLive || !since ? '' : `What ended before ${moment(timeOf(since), DATE, CLOCK)} is not remembered.`);
    $('why-pin').hidden = !isLive;
    showCommand('why-command', pinCommand(entry));
  };
}
