// The view of a CI engine: confirmations to decide, cancelled pipelines, locks and leaders, and registered services.

import { api, Problem } from './api.js';
import { tell } from './commands.js';
import { $, cell, element, fill, fillFirst, number, say } from './elements.js';
import { count, duration, many, timeOf } from './figures.js';
import { keyNodes } from './keys.js';

const CONFIRMATIONS_SHOWN = 200;
const CANCELS_SHOWN = 50;
const COUNTDOWN_MS = 1000;

/**
 * The confirmations that this tab has seen open, by their opening. One that ends keeps its row, so that a person sees the
 * outcome, and no other button moves under the pointer.
 */
const seenConfirmations = new Map();

const confirmationPath = (one) => `v1/confirmations/${encodeURIComponent(one.id)}`;
const usersText = (text) => element('bdi', {}, keyNodes({ key: text ?? '' }));

function rememberConfirmation(one) {
  const name = `${one.opening} ${one.id}`;
  // A listing may be older than the answer to a click.
  if (one.state === 'open' && (seenConfirmations.get(name)?.state ?? 'open') !== 'open') return;
  seenConfirmations.set(name, { ...one, name, endsAt: performance.now() / 1000 + (one.remaining ?? 0) });
}

async function lookUpConfirmation(one) {
  let present = null;
  try {
    present = await api.get(confirmationPath(one));
  } catch (problem) {
    if (problem.status !== 404) throw problem;
  }
  rememberConfirmation(present?.opening === one.opening ? present : { ...one, state: 'deleted' });
}

/** Returns whether there are more than the view shows. */
async function learnConfirmations() {
  const page = await api.get(`v1/confirmations?state=open&limit=${CONFIRMATIONS_SHOWN}`);
  const open = page.confirmations.filter((one) => one.state === 'open');
  const isListed = (one) => open.some((other) => other.id === one.id && other.opening === one.opening);
  const missing = [...seenConfirmations.values()].filter((one) => one.state === 'open' && !isListed(one));
  await Promise.all(missing.map(lookUpConfirmation));
  open.sort((one, other) => one.remaining - other.remaining).forEach(rememberConfirmation);
  return page.next !== undefined;
}

async function decideConfirmation(one, action) {
  try {
    // The ID may have been opened again for something else since the row was drawn.
    await lookUpConfirmation(one);
    if (seenConfirmations.get(one.name).state === 'open') {
      rememberConfirmation(await api.post(`${confirmationPath(one)}/${action}`, { by: $('decider').value.trim() }));
    }
    tell(`${one.id}: ${outcomeText(seenConfirmations.get(one.name))}`);
  } catch (problem) {
    if (!(problem instanceof Problem)) throw problem;
    tell(`Could not ${action} ${one.id}: ${problem.message}`);
  }
  showConfirmations();
}

const outcomeText = (one) => one.state.replace('-', ' ') + (one.by ? ` by ${one.by}` : '');

function decisionButton(one, action, word) {
  const attributes = { type: 'button', 'aria-label': `${word} ${one.id}`, onclick: () => decideConfirmation(one, action) };
  return element('button', attributes, word);
}

function confirmationRow(one) {
  const isOpen = one.state === 'open';
  const left = isOpen ? duration(one.endsAt - performance.now() / 1000) : '–';
  const decision = isOpen
    ? cell([decisionButton(one, 'approve', 'Approve'), decisionButton(one, 'reject', 'Reject')])
    : cell(usersText(outcomeText(one)), 'wrap name');
  return [
    cell(usersText(one.id), 'head wrap name'), cell(usersText(one.note), 'wrap'), cell(usersText(one.pipeline), 'wrap name'),
    number(left, 'left'), decision];
}

function showConfirmations() {
  const all = [...seenConfirmations.values()];
  const waiting = all.filter((one) => one.state === 'open').length;
  say('engine-fact', waiting ? `${many(waiting, 'confirmation')} ${waiting === 1 ? 'waits' : 'wait'} for a decision`
    : 'No confirmation waits for a decision');
  fill('confirmations', all, confirmationRow, (one) => one.name);
}

/** A user of an etcd may have the right to read only the sidecar's own keys. The rest of the view works then. */
async function getUnlessRefused(path) {
  try {
    return await api.get(path);
  } catch (problem) {
    if (problem.status !== 500) throw problem;
    return { refusal: problem.message };
  }
}

function showCancels({ pipelines }) {
  say('cancels-title', pipelines.length ? 'Recent cancels' : 'No pipeline is cancelled');
  fillFirst('cancels', pipelines, (one) => [
    cell(usersText(one.id), 'head wrap name'), number(`${duration(Date.now() / 1000 - timeOf(one.time))} ago`),
    cell(usersText(one.by), 'wrap name'), cell(usersText(one.note), 'wrap')], (one) => one.id);
}

function showLocks({ locks = [], complete, refusal }) {
  const title = locks.length ? 'Leaders and locks' : 'Nobody leads or holds a lock';
  const limit = complete ? '' : ', among the first keys of this large store';
  say('locks-title', refusal ? `The locks cannot be read: ${refusal}` : title + limit);
  fillFirst('locks', locks, (one) => [
    cell(usersText(one.name), 'head wrap name'), cell(usersText(one.value || one.key), 'wrap'),
    number(String(one.token), 'token'), number(count(one.waiting), 'waiting')], (one) => one.name);
}

function showServices({ instances = [], refusal }) {
  const title = instances.length ? 'Registered services' : 'No service is registered';
  say('services-title', refusal ? `The services cannot be read: ${refusal}` : title);
  fillFirst('services', instances, (one) => [
    cell(usersText(one.service), 'wrap name'), cell(usersText(one.id), 'head wrap name'),
    cell(usersText(one.address), 'wrap name'),
    cell(usersText(Object.entries(one.metadata).map((pair) => pair.join('=')).join(' ')), 'wrap')],
  (one) => `${one.service}/${one.id}`);
}

export async function showEngine() {
  const [hasMore, cancels, locks, services] = await Promise.all([
    learnConfirmations(), api.get(`v1/pipelines?order=recent&limit=${CANCELS_SHOWN}`), getUnlessRefused('v1/locks'),
    getUnlessRefused('v1/services')]);
  return () => {
    showConfirmations();
    say('engine-more', hasMore ? 'There are more. The command leasehold confirm ls lists all.'
      : 'A job asks for one with the command leasehold confirm ask.');
    showCancels(cancels);
    showLocks(locks);
    showServices(services);
  };
}

setInterval(() => {
  if (!$('engine').hidden && !document.hidden) showConfirmations();
}, COUNTDOWN_MS);
