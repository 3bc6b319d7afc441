// The view of a CI engine: confirmations to decide, cancelled pipelines, locks and leaders, and registered services.

import { api } from './api.js';
import { askForConfirmations } from './confirmations.js';
import { $, cell, fillFirst, number, say } from './elements.js';
import { count, duration, timeOf } from './figures.js';
import { usersLines, usersText } from './keys.js';
import { route } from './route.js';

const CANCELS_SHOWN = 50;

/** A user of an etcd may have the right to read only the sidecar's own keys. The rest of the view works then. */
async function getUnlessRefused(path) {
  try {
    return await api.get(path);
  } catch (problem) {
    if (problem.status !== 500) throw problem;
    return { refusal: problem.message };
  }
}

function showCancels({ pipelines }, findings) {
  const title = pipelines.length ? 'Recent cancels' : 'No pipeline is cancelled';
  const fault = findings.find((one) => one.mark === 'fault' && one.topic === 'listeners');
  say('cancels-title', fault ? `${title}. Events do not reach the engine: ${fault.text}` : title);
  fillFirst('cancels', pipelines, (one) => [
    cell(usersText(one.id), 'head wrap name'), number(`${duration(Date.now() / 1000 - timeOf(one.time))} ago`),
    cell(usersText(one.by), 'wrap name'), cell(usersLines(one.note), 'wrap')], (one) => one.id);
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
  const [showConfirmations, cancels, locks, services, doctor] = await Promise.all([
    askForConfirmations(), api.get(`v1/pipelines?order=recent&limit=${CANCELS_SHOWN}`), getUnlessRefused('v1/locks'),
    getUnlessRefused('v1/services'), api.getIfKnown('v1/findings')]);
  return () => {
    showConfirmations();
    $('engine-rest').hidden = route.confirmation !== null;
    showCancels(cancels, doctor?.findings ?? []);
    showLocks(locks);
    showServices(services);
  };
}
