// The view of one key's story.

import { api, cachePath } from './api.js';
import { pinCommand, showCommand } from './commands.js';
import { $, fillList, say } from './elements.js';
import { CLOCK, DATE, moment, timeOf } from './figures.js';
import { key64, keyNodes } from './keys.js';
import { route } from './route.js';

const STATES = { live: 'It is here', evicting: 'It is going', gone: 'It has gone', unknown: 'It has not been seen' };

export async function showWhy() {
  const { cache, entry } = route;
  const story = await api.get(cachePath(cache, `why/?key64=${key64(entry)}`));
  return () => {
    const isLive = story.state === 'live';
    const since = story.memory?.since;
    say('why-fact', STATES[story.state] ?? story.state);
    $('why-key').replaceChildren(...keyNodes(entry));
    fillList('why-story', story.text);
    say('why-more', isLive || !since ? '' : `What ended before ${moment(timeOf(since), DATE, CLOCK)} is not remembered.`);
    $('why-pin').hidden = !isLive;
    showCommand('why-command', pinCommand(entry));
  };
}
