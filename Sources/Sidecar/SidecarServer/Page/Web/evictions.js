// The view of a cache's last evictions, and of the subscribers that delete them.

import { api } from './api.js';
import { cell, fill, fillFirst, number, say } from './elements.js';
import { bytes, count, duration, many, timeOf } from './figures.js';
import { keyLink } from './keys.js';
import { route } from './route.js';

export async function showEvictions() {
  const [deliveries, doctor] = await Promise.all([
    api.get(`v1/deliveries?cache=${encodeURIComponent(route.cache)}`), api.getIfKnown('v1/findings')]);
  return () => {
    const { subscribers } = deliveries;
    const now = timeOf(deliveries.time);
    const findings = doctor?.findings ?? [];
    say('evictions-fact', backlogFact(subscribers, findings));
    fill('subscribers', subscribers, (one) => subscriberRow(one, findings), (one) => one.name);
    const parked = subscribers.flatMap((one) => one.parked_events.map((event) => ({ ...event, subscriber: one.name })));
    fill('parked', parked, (event) => [
      cell(event.subscriber), cell(keyLink(event, event.cache), 'head wrap'), number(count(event.tries), 'tries'),
      cell(event.why ?? 'not told', 'wrap')], (event) => `${event.seq} ${event.subscriber}`);
    // A sidecar that is older than the page answers with the evictions of all caches.
    const own = deliveries.evictions.filter((event) => event.cache === route.cache);
    say('evicted-title', own.length ? `Last evictions of ${route.cache}` : `Nothing of ${route.cache} was evicted yet`);
    fillFirst('evicted', own, (event) => [
      number(`${duration(now - timeOf(event.time))} ago`), cell(event.cancelled ? 'taken back' : event.why),
      number(event.idle === undefined ? '–' : duration(event.idle), 'unused'), number(bytes(event.size ?? 0)),
      cell(keyLink(event, event.cache), event.cancelled ? 'head wrap taken-back' : 'head wrap')], (event) => event.seq);
  };
}

/** Says that all is deleted only if nothing speaks against it. */
function backlogFact(subscribers, findings) {
  if (subscribers.length === 0) return 'Nobody has subscribed, so nothing deletes what is evicted';
  const age = (one) => one.oldest?.age ?? 0;
  const [worst] = subscribers.filter((one) => one.waiting > 0).sort((one, other) => age(other) - age(one));
  if (worst) {
    const since = worst.oldest ? `, the oldest for ${duration(age(worst))}` : '';
    const evictions = `${worst.complete ? '' : 'At least '}${many(worst.waiting, 'eviction')}`;
    return `${evictions} ${worst.waiting === 1 ? 'waits' : 'wait'} for ${worst.name}${since}`;
  }
  const fault = findings.find((one) => one.mark === 'fault' && one.topic === 'janitor' && one.cache === route.cache);
  if (fault) return `${route.cache}: ${fault.text}`;
  const away = subscribers.find((one) => !one.connected);
  return away ? `${away.name} is not connected` : 'Nothing waits to be deleted';
}

function subscriberState(one, findings) {
  if (findings.some((finding) => finding.kind === 'failing-callback' && finding.subscriber === one.name)) return 'calls fail';
  if (!one.connected) return 'not connected';
  return one.paused ? 'paused' : 'connected';
}

function subscriberRow(one, findings) {
  const backlog = one.waiting === undefined ? '–' : count(one.waiting + one.waiting_events) + (one.complete ? '' : '+');
  return [
    cell(one.name, 'head wrap'), cell(subscriberState(one, findings)),
    number(backlog, 'backlog'), number(one.oldest ? duration(one.oldest.age) : '–', 'oldest'),
    number(count(one.parked), 'parked'), number(count(one.redelivered), null, 'extra'),
    cell(one.oldest ? keyLink(one.oldest, one.oldest.cache) : '', 'extra wrap')];
}
