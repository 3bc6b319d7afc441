// Notices instead of a view, or above it.

import { api, known } from './api.js';
import { $, element } from './elements.js';
import { showHealthLine } from './health.js';
import { route } from './route.js';

/** Whether the view that is being shown has asked for a notice. */
export const notices = { isWanted: false };

/** Shows a notice instead of, or above, the view. It stays as it is while its name stays. */
export function notify(name, content) {
  notices.isWanted = true;
  const notice = $('notice');
  notice.hidden = false;
  if (notice.dataset.name === name) return;
  notice.dataset.name = name;
  notice.replaceChildren(...content());
}

export function endNotice() {
  $('notice').hidden = true;
  delete $('notice').dataset.name;
}

function askForToken(retry) {
  const name = api.token ? 'The sidecar does not accept this token.' : 'The sidecar asks for a token.';
  notify(`${name} ${api.token}`, () => {
    const input = element('input', { id: 'token', type: 'password', autocomplete: 'current-password', required: true });
    const take = (event) => {
      event.preventDefault();
      api.token = input.value.trim();
      sessionStorage.setItem('token', api.token);
      retry();
    };
    setTimeout(() => input.focus());
    return [
      element('p', {}, element('label', { for: 'token' }, `${name} Type one of its token file:`)),
      element('form', { onsubmit: take }, input, element('button', {}, 'Go on'))];
  });
}

export function showProblem(problem, retry) {
  const { status, message } = problem;
  const explain = (text) => notify(text, () => [element('p', {}, text)]);
  document.body.dataset.trouble = status;
  if (status === 401) {
    showHealthLine('note', 'A token is needed.');
    return askForToken(retry);
  }
  if (status === 403) {
    showHealthLine('fault', 'The sidecar does not permit this.');
    return explain(message);
  }
  if (status === 404 && route.view && known.caches.size > 0) {
    $(route.view).hidden = true;
    return explain(!known.caches.has(route.cache) ? `There is no cache ${route.cache} here.`
      : 'This sidecar does not know the answer, because it is older than this page. Start one of the page’s version.');
  }
  $('main').classList.add('stale');
  showHealthLine('fault', status ? `The sidecar does not answer: ${message}` : 'The sidecar does not answer.');
  const { at } = $('fresh').dataset;
  explain(`${at ? `This is what it said at ${at}.` : 'Is it running?'} The page asks again every few seconds.`);
}
