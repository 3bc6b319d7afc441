// The confirmations that wait for a person, and past decisions.

import { api, Problem } from './api.js';
import { tell } from './commands.js';
import { $, cell, element, fill, fillFirst, say } from './elements.js';
import { CLOCK, DATE, duration, many, moment, timeOf } from './figures.js';
import { nameTab } from './health.js';
import { usersLines, usersText } from './keys.js';
import { confirmationLink, route } from './route.js';

const CONFIRMATIONS_SHOWN = 200;
const DECISIONS_SHOWN = 50;
const COUNTDOWN_MS = 1000;

/**
 * The confirmations that this tab has seen open or by their link, by their opening. One that ends keeps its row, so that a
 * person sees the outcome, and no other button moves under the pointer.
 */
const seenConfirmations = new Map();

const confirmationPath = (id) => `v1/confirmations/${encodeURIComponent(id)}`;
const openingName = (one) => `${one.opening} ${one.id}`;
const isWaiting = (one) => one.state === 'open';

function rememberConfirmation(one) {
  const name = openingName(one);
  // A listing may be older than the answer to a click.
  if (isWaiting(one) && !isWaiting(seenConfirmations.get(name) ?? one)) return;
  seenConfirmations.set(name, { ...one, endsAt: performance.now() / 1000 + (one.remaining ?? 0) });
}

/** Null if no confirmation has this ID, or none can have it. */
async function findConfirmation(id) {
  try {
    const found = await api.get(confirmationPath(id));
    return found.id === id ? found : null;
  } catch (problem) {
    if (problem.status === 404 || problem.status === 400) return null;
    throw problem;
  }
}

async function lookUpConfirmation(one) {
  const present = await findConfirmation(one.id);
  rememberConfirmation(present?.opening === one.opening ? present : { ...one, state: 'deleted' });
}

async function listWaiting() {
  const page = await api.get(`v1/confirmations?state=open&limit=${CONFIRMATIONS_SHOWN}`);
  return { open: page.confirmations.filter(isWaiting), hasMore: page.next !== undefined };
}

function showWaitingCount(waiting) {
  say('waiting', String(waiting));
  $('waiting').hidden = waiting === 0;
  nameTab({ waiting: waiting ? `(${waiting}) ` : '' });
}

/** Shows on the tab how many wait, and returns that number. The open view reports a sidecar that does not answer. */
export async function countWaiting() {
  try {
    const { open } = await listWaiting();
    showWaitingCount(open.length);
    return open.length;
  } catch (problem) {
    if (!(problem instanceof Problem)) throw problem;
    return 0;
  }
}

async function decideConfirmation(one, action) {
  const by = $('decider').value.trim();
  $('decider').value = by;
  if (!$('decider').reportValidity()) return;
  try {
    // The ID may have been opened again for something else since the row was drawn.
    await lookUpConfirmation(one);
    if (isWaiting(seenConfirmations.get(openingName(one)))) {
      rememberConfirmation(await api.post(`${confirmationPath(one.id)}/${action}`, { by }));
    }
    tell(`${one.id}: ${outcomeText(seenConfirmations.get(openingName(one)))}`);
  } catch (problem) {
    if (!(problem instanceof Problem)) throw problem;
    tell(`Could not ${action} ${one.id}: ${problem.message}`);
  }
  drawConfirmations();
}

const outcomeText = (one) => one.state.replace('-', ' ') + (one.by ? ` by ${one.by}` : '');

function decisionButtons(one) {
  const button = (action, word) => element('button', {
    type: 'button', class: action, 'aria-label': `${word} ${one.id}`, onclick: () => decideConfirmation(one, action) }, word);
  return element('div', { class: 'buttons' }, button('approve', 'Approve'), button('reject', 'Reject'));
}

function decisionRecord(one) {
  return [
    element('b', { class: 'outcome' }, usersText(outcomeText(one))),
    one.caller ? element('div', { class: 'soft caller' }, 'sent by ', usersText(one.caller)) : '',
    one.comment ? element('div', {}, 'Comment: ', usersLines(one.comment)) : ''];
}

function confirmationTime(one) {
  if (isWaiting(one)) return `${duration(one.endsAt - performance.now() / 1000)} left`;
  return one.ended ? moment(timeOf(one.ended), DATE, CLOCK) : '–';
}

function confirmationRow(one) {
  const question = one.question ?? one.note;
  return [
    cell(element('a', { href: confirmationLink(one.id) }, usersText(one.id)), 'head'),
    cell([confirmationTime(one), ...(one.pipeline ? [' · pipeline ', usersText(one.pipeline)] : [])], 'soft'),
    cell(question ? usersLines(question) : '', 'question'),
    cell(isWaiting(one) ? decisionButtons(one) : decisionRecord(one), 'decision')];
}

function confirmationsFact(shown) {
  const waiting = shown.filter(isWaiting).length;
  if (waiting > 0 && route.confirmation !== null) return 'This confirmation waits for a decision';
  if (waiting > 0) return `${many(waiting, 'confirmation')} ${waiting === 1 ? 'waits' : 'wait'} for a decision`;
  if (route.confirmation === null) return 'No confirmation waits for a decision';
  return shown.length ? 'This confirmation has ended' : 'This confirmation is not open yet, or is no longer kept';
}

function drawConfirmations() {
  const all = [...seenConfirmations.values()];
  const shown = all.filter((one) => route.confirmation === null || one.id === route.confirmation);
  showWaitingCount(all.filter(isWaiting).length);
  say('engine-fact', confirmationsFact(shown));
  $('decider-part').hidden = !shown.some(isWaiting);
  fill('confirmations', shown, confirmationRow, openingName);
}

/** Returns a function that shows the answer. */
export async function askForConfirmations() {
  const { open, hasMore } = await listWaiting();
  const listed = new Set(open.map(openingName));
  const missing = [...seenConfirmations.values()].filter((one) => isWaiting(one) && !listed.has(openingName(one)));
  const [linked, recent] = await Promise.all([
    route.confirmation === null ? null : findConfirmation(route.confirmation),
    api.get(`v1/confirmations?order=recent&limit=${open.length + DECISIONS_SHOWN}`), ...missing.map(lookUpConfirmation)]);
  open.sort((one, other) => one.remaining - other.remaining).forEach(rememberConfirmation);
  if (linked) rememberConfirmation(linked);
  return () => {
    drawConfirmations();
    $('engine-more').hidden = route.confirmation !== null;
    say('engine-more', hasMore ? 'There are more. The command leasehold confirm ls lists all.'
      : 'A job asks for one with the command leasehold confirm ask.');
    const past = recent.confirmations.filter((one) => !isWaiting(one) && !seenConfirmations.has(openingName(one)));
    fillFirst('decisions', past, confirmationRow, openingName);
  };
}

$('decider').value = localStorage.getItem('decider') ?? '';
$('decider').addEventListener('input', () => localStorage.setItem('decider', $('decider').value));
setInterval(() => {
  if (!$('engine').hidden && !document.hidden) drawConfirmations();
}, COUNTDOWN_MS);
