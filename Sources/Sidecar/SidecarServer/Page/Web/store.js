// The view of the store's members and leases.

import { api } from './api.js';
import { bars, binEnds, canvas, columnNames } from './charts.js';
import { $, cell, element, fill, number, say } from './elements.js';
import { bytes, count, duration, many, percent, timeOf } from './figures.js';

const leaderOf = (store) => store.members.find((member) => member.leader);

/** When the leader last heard from a member. The others do not know it. */
function heard(member, leader) {
  if (member.self || !leader?.self) return '';
  return member.heard === undefined ? 'never' : `${duration(member.heard)} ago`;
}

export async function showStore() {
  const [store, doctor] = await Promise.all([api.get('v1/store'), api.getIfKnown('v1/findings')]);
  const cluster = (doctor?.findings ?? []).filter((finding) => finding.topic === 'cluster');
  return () => {
    say('store-fact', cluster.find((finding) => finding.mark === 'fault')?.text ?? storeFact(store));
    $('store-inside').hidden = !store.members;
    if (!store.members) {
      const places = store.endpoints ? `${store.endpoints.join(', ')}. ` : '';
      return say('store-more', `${places}Its members answer to etcdctl endpoint status --cluster.`);
    }
    const share = store.quota > 0 ? ` of ${bytes(store.quota)} (${percent(store.bytes / store.quota)})` : '';
    const place = `Term ${count(store.term)}, revision ${count(store.revision)}`;
    const leader = leaderOf(store);
    const source = cluster.filter((finding) => finding.mark !== 'fault').map((finding) => ` Cluster: ${finding.text}.`).join('');
    say('store-more', `${bytes(store.bytes)}${share} are in use. ${place}, ${many(store.leases, 'lease')}.${source}`);
    fill('members', store.members, (member) => [
      cell(member.name + (member.self ? ' (this one)' : ''), 'head'),
      cell(member.leader ? 'leader' : member.learner ? 'learner' : 'follower'),
      number(member.lag === undefined ? '' : count(member.lag), 'behind'), number(heard(member, leader), 'heard'),
      cell(element('code', {}, member.id), 'extra')],
    (member) => member.id);
    drawLeases(store);
  };
}

function storeFact(store) {
  if (!store.answers) return 'The store does not answer: nothing is evicted until it does';
  if (!store.members) return `The store is an etcd cluster elsewhere; it answers in ${Math.ceil(store.took * 1000)} ms`;
  const nameOf = (id) => store.members.find((member) => member.id === id)?.name ?? id;
  const alarms = store.alarms.map((alarm) => `${alarm.kind} at ${nameOf(alarm.member)}`);
  if (alarms.length > 0) return `Alarm: ${alarms.join(', ')}`;
  const leader = leaderOf(store);
  if (!leader) return 'No member leads';
  return store.members.length === 1 ? `${leader.name} is the only member; no alarm`
    : `${leader.name} leads ${many(store.members.length, 'member')}; no alarm`;
}

function drawLeases(store) {
  const due = store.leases_due;
  const chart = canvas('leases-chart', 'Number of leases by the time at which they end');
  if (due.length === 0) return;
  const edge = (index) => chart.x(index / due.length);
  const titles = due.map((bin) => `${many(bin.leases, 'lease')} in ${duration(bin.from)} to ${duration(bin.to)}`);
  bars(chart, 122, 104, due.map((bin) => bin.leases), titles, edge);
  columnNames(chart, 122, binEnds(due.length, due[0].to - due[0].from, timeOf(store.time)), edge);
}
