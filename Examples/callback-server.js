// A small HTTP cache for ccache. It reports each use to Leasehold, and deletes a blob when Leasehold calls.
//
//   node Examples/callback-server.js --root FOLDER --callback SOCKET

const { randomUUID } = require('node:crypto');
const { once } = require('node:events');
const fs = require('node:fs');
const files = require('node:fs/promises');
const http = require('node:http');
const { buffer, json, text } = require('node:stream/consumers');
const { setTimeout: sleep } = require('node:timers/promises');
const { parseArgs } = require('node:util');

const SUFFIX = '.cached-blob';
const MAX_REPORTS = 1000000;
const BATCH_SIZE = 1000;

const flags = Object.fromEntries(['root', 'callback', 'sidecar', 'host', 'port'].map((name) => [name, { type: 'string' }]));
const { values } = parseArgs({ options: flags });
const { root, callback, sidecar = '/run/leasehold/api.sock', host = '127.0.0.1', port = 8090 } = values;
if (!root || !callback) throw new Error('give --root and --callback');

// A key is data: it may be ../x.
const fileOf = (key) => `${root}/${encodeURIComponent(key)}${SUFFIX}`;

function unlessAbsent(error) {
  if (!['ENOENT', 'ENAMETOOLONG'].includes(error.code)) throw error;
}

// ---- Reports

const reports = [];

/** `size` is that of an upload. */
function report(key, size) {
  if (reports.length < MAX_REPORTS) reports.push({ key, size });
}

async function isDelivered(batch) {
  const target = { socketPath: sidecar, method: 'POST', path: '/v1/caches/blobs/hits', signal: AbortSignal.timeout(10000) };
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
    const batch = reports.splice(0, BATCH_SIZE);
    while (batch.length > 0 && !(await isDelivered(batch))) await sleep(1000);
    if (reports.length === 0) await sleep(100);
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

async function takeCall(request, answer) {
  if (request.url === '/blobs') {
    answer.write(JSON.stringify(await list()));
  } else if (request.url === '/evict') {
    await files.unlink(fileOf((await json(request)).key)).catch(unlessAbsent);
  } else {
    answer.statusCode = 404;
  }
}

// ---- The clients' requests

async function store(key, content) {
  const draft = `${root}/${randomUUID()}.draft`;
  try {
    await files.writeFile(draft, content);
    await files.rename(draft, fileOf(key));
  } finally {
    await files.rm(draft, { force: true });
  }
  report(key, content.length);
}

async function serveBlob(request, answer) {
  const key = request.url.slice(1);
  if (request.method === 'PUT') {
    await store(key, await buffer(request));
    answer.statusCode = 201;
  } else if (['GET', 'HEAD'].includes(request.method)) {
    const content = await files.readFile(fileOf(key)).catch(unlessAbsent);
    answer.statusCode = content ? 200 : 404;
    if (!content) return;
    report(key);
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

fs.mkdirSync(root, { recursive: true });
fs.rmSync(callback, { force: true });
// Only the socket has the routes of the calls: anybody who reaches them can delete blobs.
server(takeCall).listen(callback, () => fs.chmodSync(callback, 0o660));
server(serveBlob).listen(Number(port), host, () => console.log(`serving http://${host}:${port}`));
sendReports();
