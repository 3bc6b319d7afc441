// What leasehold doctor finds: the line at the top, and the view of all findings.

import { api, known } from './api.js';
import { $, cell, element, fill, say } from './elements.js';
import { count, many } from './figures.js';
import { link, route } from './route.js';

const SIGNS = { well: '✓', note: '!', fault: '✗' };
const MEANINGS = { well: 'well', note: 'worth knowing', fault: 'a fault' };
const ICON = $('icon').href;
const FAULT_ICON = ICON.replace(/fill='%23\w+'/, "fill='%23c0281c'");

/** The parts of the tab's title. */
const tab = { waiting: '', sign: '', name: 'Leasehold' };

export function nameTab(parts) {
  Object.assign(tab, parts);
  document.title = tab.waiting + tab.sign + tab.name;
}

export function sign(mark) {
  return element('span', { class: `sign ${mark}` },
    element('span', { 'aria-hidden': 'true' }, SIGNS[mark]), element('span', { class: 'unseen' }, MEANINGS[mark]));
}

const marked = (findings, mark) => findings.filter((finding) => finding.mark === mark);
const worstFirst = (findings) => ['fault', 'note', 'well'].flatMap((mark) => marked(findings, mark));

/** The faults, or else the notes. */
export function worstOf(findings) {
  return [marked(findings, 'fault'), marked(findings, 'note')].find((some) => some.length > 0) ?? [];
}

export const andMore = (findings) => (findings.length > 1 ? ` (and ${findings.length - 1} more)` : '');

export function showHealthLine(mark, text, hasMore = false) {
  say('line-sign', SIGNS[mark]);
  $('line').className = mark;
  $('line-sign').className = `sign ${mark}`;
  say('line-text', text);
  $('line-more').hidden = !hasMore || route.view === 'health';
  if (hasMore) $('line-more').href = link(route.cache, 'health');
  nameTab({ sign: mark === 'fault' ? `${SIGNS.fault} ` : '' });
  const icon = mark === 'fault' ? FAULT_ICON : ICON;
  if ($('icon').href !== icon) $('icon').href = icon;
}

export async function lookAtHealth() {
  const doctor = await api.getIfKnown('v1/findings');
  if (!doctor) return showHealthLine('note', 'This sidecar is older than the page. leasehold doctor tells how it is.');
  const isForEngine = route.view === 'engine' || known.caches.size === 0;
  const worst = worstOf(doctor.findings.filter((finding) => !isForEngine || !finding.cache));
  if (isForEngine && worst.length === 0) {
    const hasFault = marked(doctor.findings, 'fault').length > 0;
    return hasFault ? showHealthLine('note', 'A cache has a fault.', true) : showHealthLine('well', 'The store is well.');
  }
  if (worst.length === 0) return showHealthLine('well', 'All is well: uses are reported, and what is evicted gets deleted.');
  const { mark, cache, text } = worst[0];
  showHealthLine(mark, `${cache ? `${cache}: ` : ''}${text}${andMore(worst)}`, true);
}

export async function showHealth() {
  const { findings } = await api.getRarely('v1/findings');
  return () => {
    const [faults, notes] = [marked(findings, 'fault').length, marked(findings, 'note').length];
    say('health-fact', faults ? `${count(faults)} of ${many(findings.length, 'check')} ${faults === 1 ? 'fails' : 'fail'}`
      : notes ? `No check fails, and ${count(notes)} ${notes === 1 ? 'is' : 'are'} worth a look`
      : `All ${many(findings.length, 'check')} pass`);
    fill('findings', worstFirst(findings), findingRow);
  };
}

/** The topics that `leasehold doctor` prints under another name than the API has. */
const SHOWN_TOPICS = { hearing: 'reports', janitor: 'subscriber', sweeps: 'bulk reads' };

function findingRow(finding) {
  const remedy = finding.remedy ? element('div', { class: 'soft' }, `→ ${finding.remedy}`) : '';
  const topic = SHOWN_TOPICS[finding.topic] ?? finding.topic;
  return [
    cell(sign(finding.mark)), cell(finding.cache ?? 'all'), cell(topic, 'soft'),
    cell([element('span', { class: `said ${finding.mark}` }, finding.text), remedy], 'wrap')];
}
