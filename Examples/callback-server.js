// A small HTTP cache for ccache. It reports each use to Leasehold, and deletes a blob when Leasehold calls.
//
//   node Examples/callback-server.js --root FOLDER --callback SOCKET

const { randomUUID } = require('node:crypto');
const { once } = require('node:events');
const fs = require('node:fs');
const files = require('node:fs/promises');
const http = require('node:http');
const net = require('node:net');
const { buffer, json, text } = require('node:stream/consumers');
const { setTimeout: sleep } = require('node:timers/promises');
const { parseArgs } = require('node:util');

const SUFFIX = '.cached-blob';
const DRAFT_SUFFIX = '.cached-draft';
const MAX_NAME_BYTES = 255;
const BATCH_SIZE = 1000;
// A call that Leasehold has decided just before a report may arrive just after it.
const LATE_CALL_MILLISECONDS = 1000;

const flags = ['root', 'callback', 'cache', 'sidecar', 'host', 'port'].map((name) => [name, { type: 'string' }]);
const { values } = parseArgs({ options: Object.fromEntries(flags) });
const { root, callback, cache = 'blobs', sidecar = '/run/leasehold/api.sock', host = '127.0.0.1', port = 8090 } = values;
if (!root || !callback) throw new Error('give --root and --callback');

// A key is data: it may be ../x.
const nameOf = (key) => `${encodeURIComponent(key)}${SUFFIX}`;
const fileOf = (key) => `${root}/${nameOf(key)}`;

function unlessAbsent(error) {
  if (!['ENOENT', 'ENAMETOOLONG'].includes(error.code)) throw error;
}

// ---- Reports

// The reports of one round, by `read KEY` or `upload KEY`.
let unsent = new Map();
// The rounds that are under way or just delivered.
const recent = new Set();

/** `size` is that of an upload. */
function report(key, size) {
  const use = `${size === undefined ? 'read' : 'upload'} ${key}`;
  unsent.delete(use); // the latest use is reported last
  unsent.set(use, { key, size });
}

/** Whether Leasehold may have decided without knowing of this use. */
const isUnknown = (use) => [unsent, ...recent].some((round) => round.has(use));

async function isDelivered(batch) {
  const target = { socketPath: sidecar, method: 'POST', path: `/v1/caches/${cache}/hits`, signal: AbortSignal.timeout(10000) };
  try {
    const request = http.request(target).on('error', (error) => console.error(error.message));
    const [answer] = await once(request.end(JSON.stringify(batch)), 'response');
    const body = await text(answer);
    if (answer.statusCode !== 200) console.error(body);
    return answer.statusCode !== 503;
  } catch {
    return false;
  }
}

async function sendReports() {
  for (;;) {
    const round = unsent;
    unsent = new Map();
    recent.add(round);
    const reports = [...round.values()];
    for (let start = 0; start < reports.length; start += BATCH_SIZE) {
      while (!(await isDelivered(reports.slice(start, start + BATCH_SIZE)))) await sleep(1000);
    }
    setTimeout(() => recent.delete(round), LATE_CALL_MILLISECONDS);
    await sleep(100);
  }
}

// ---- Leasehold's calls

async function list() {
  const blobs = [];
  for (const name of (await files.readdir(root)).filter((one) => one.endsWith(SUFFIX))) {
    const facts = await files.stat(`${root}/${name}`).catch(unlessAbsent);
    if (facts) blobs.push({ key: decodeURIComponent(name.slice(0, -SUFFIX.length)), size: facts.size, written: facts.mtime });
  }
  return blobs;
}

/** It never waits, so no upload can end between the check and the deletion. */
function evict({ key, why }, answer) {
  const isRequested = ['deleted', 'cascade'].includes(why);
  if (isUnknown(`upload ${key}`) || (!isRequested && isUnknown(`read ${key}`))) {
    answer.statusCode = 409;
    return;
  }
  answer.setHeader('Leasehold-Deleted', 0);
  try {
    const { size } = fs.lstatSync(fileOf(key));
    fs.unlinkSync(fileOf(key));
    answer.setHeader('Leasehold-Deleted', size);
  } catch (error) {
    unlessAbsent(error);
  }
}

async function takeCall(request, answer) {
  if (request.url === '/blobs') {
    answer.write(JSON.stringify(await list()));
  } else if (request.url === '/evict') {
    evict(await json(request), answer);
  } else {
    answer.statusCode = 404;
  }
}

// ---- The clients' requests

/** Returns false if a replica that starts has removed the draft. */
async function isStored(key, content) {
  const draft = `${root}/${randomUUID()}${DRAFT_SUFFIX}`;
  const file = await files.open(draft, 'wx');
  try {
    await file.writeFile(content);
    await file.sync();
    fs.renameSync(draft, fileOf(key));
    report(key, content.length);
    return true;
  } catch (error) {
    if (error.code !== 'ENOENT') throw error;
    return false;
  } finally {
    await file.close();
    await files.rm(draft, { force: true });
  }
}

async function serveBlob(request, answer) {
  const key = request.url.slice(1);
  if (request.method === 'PUT') {
    const content = await buffer(request);
    const isValid = key !== '' && nameOf(key).length <= MAX_NAME_BYTES;
    while (isValid && !(await isStored(key, content)));
    answer.statusCode = isValid ? 201 : 400;
  } else if (['GET', 'HEAD'].includes(request.method)) {
    const content = await files.readFile(fileOf(key)).catch(unlessAbsent);
    answer.statusCode = content ? 200 : 404;
    if (!content) return;
    report(key);
    answer.setHeader('Content-Length', content.length);
    answer.write(content);
  } else {
    answer.statusCode = 405;
  }
}

// ---- The start

/** `leasehold doctor` shows the text of a failed call. */
function server(handle) {
  return http.createServer((request, answer) => handle(request, answer).then(
    () => answer.end(), (error) => answer.writeHead(500).end(error.message)));
}

async function start() {
  await once(server(serveBlob).listen(Number(port), host), 'listening');
  if (await once(net.connect(callback), 'connect').catch(() => false)) {
    throw new Error(`another server listens on ${callback}: stop that one, or give this one its own sidecar and socket`);
  }
  const drafts = fs.readdirSync(root).filter((name) => name.endsWith(DRAFT_SUFFIX));
  for (const name of drafts) fs.rmSync(`${root}/${name}`, { force: true });
  fs.rmSync(callback, { force: true });
  // Only the socket has the routes of the calls: anybody who reaches them can delete blobs.
  await once(server(takeCall).listen(callback), 'listening');
  fs.chmodSync(callback, 0o660);
  console.log(`serving http://${host}:${port}`);
  await sendReports();
}

fs.mkdirSync(root, { recursive: true });
start();
