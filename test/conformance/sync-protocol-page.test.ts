/** Holds docs/reference/sync-protocol.md to a node. It uses only what the page says, and no code of the protocol. */

import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { openNode } from '../../src/node.ts';

type Json = ReturnType<typeof JSON.parse>;

const page = readFileSync(new URL('../../docs/reference/sync-protocol.md', import.meta.url), 'utf8');
const session = page.split('\n').filter((line) => /^[<>] /.test(line));
const sha256 = (...lines: string[]) => createHash('sha256').update(lines.join('\n')).digest('hex');
const expectedOf = (line: string) => JSON.parse(line.slice(2), (_, each) => (each === '…' ? expect.anything() : each));

function applyDelta(base: string, steps: readonly (number | string)[]): string {
  let [result, rest] = ['', base];
  for (const step of steps) {
    result += typeof step === 'string' ? step : rest.slice(0, Math.max(step, 0));
    if (typeof step === 'number') rest = rest.slice(Math.abs(step));
  }
  return result + rest;
}

async function* linesOf(answer: Response): AsyncGenerator<Json> {
  let rest = '';
  for await (const text of answer.body!.pipeThrough(new TextDecoderStream())) {
    const lines = (rest + text).split('\n');
    rest = lines.pop()!;
    for (const line of lines) if (line !== '') yield JSON.parse(line);
  }
  if (rest !== '') yield JSON.parse(rest);
}

async function openTea() {
  const node = await openNode({ memory: true, logLevel: 'error' });
  const stop = new AbortController();
  onTestFinished(() => {
    stop.abort();
    return node.close();
  });
  const headers = { 'content-type': 'application/json' };
  const send = async (method: string, path: string, body: string) =>
    linesOf(await node.fetch(`http://localhost${path}`, { method, headers, body, signal: stop.signal }));
  const post = async (path: string, body: object) => {
    const lines: Json[] = [];
    for await (const line of await send('POST', path, JSON.stringify(body))) lines.push(line);
    return lines;
  };
  expect((await (await send('PUT', '/tea', '{}')).next()).value).toEqual({ ok: true });
  return { post, send };
}

test('a node answers the session of the page, whose ids, deltas and positions follow its rules', async () => {
  const { post, send } = await openTea();
  const open: AsyncGenerator<Json>[] = [];
  const heard: Json[] = [];
  for (const line of session) {
    const [, method, path, body] = /^> (\w+) (\S+) (.*)/.exec(line) ?? [];
    if (method !== undefined) {
      open.push(await send(method, path!, body!));
      continue;
    }
    // When an answer has ended, the waiting connection goes on.
    let next = await open.at(-1)!.next();
    while (next.done && open.pop()) next = await open.at(-1)!.next();
    expect(next.value).toEqual(expectedOf(line));
    heard.push(next.value);
  }
  const [first] = heard.find((line) => line.history).versions;
  const { cursor } = heard.find((line) => line.cursor);
  const [start, batch] = heard.slice(-2);
  const [second] = batch.changes[0].versions;
  const body = applyDelta(first.body, second.body);
  expect(first.rev).toBe(`1-${sha256('l', '', first.body).slice(0, 32)}`);
  expect(second.rev).toBe(`2-${sha256(`l${first.rev}`, '', body).slice(0, 32)}`);
  expect(second.checksum).toBe(sha256(body, '').slice(0, 12));
  expect({ stream: batch.stream, to: start.to }).toEqual(cursor);
  expect((await post('/tea/_sync', {}))[1].versions).toMatchObject([{ rev: second.rev, body }]);
  const position = applyDelta(start.position, batch.position);
  expect(await post('/tea/_sync', { position })).toMatchObject([{ anew: false, rewound: false }, { end: 'all' }]);
});

test('a node takes a merge with the id that the page gives it, and no other', async () => {
  const { post } = await openTea();
  const revision = (start: number, ...ids: string[]) => ({ _id: 'green', _revisions: { start, ids } });
  const push = (docs: object[], device = {}) => post('/tea/_bulk_docs', { new_edits: false, device, docs });
  await push(['b', 'c', 'd'].map((digest) => revision(2, digest, 'a')));
  const attachments = { leaf: sha256('tea') };
  const merge = (digest: string) =>
    push([{ ...revision(3, digest, 'c', 'a'), _attachments: { leaf: { data: btoa('tea') } } }], {
      merges: { [`3-${digest}`]: { parents: ['2-c', '2-b', '2-d'], attachments } },
    });
  expect(await merge('e')).toMatchObject([{ error: 'bad_request' }]);
  expect(await merge(sha256('l2-c,2-d,2-b', JSON.stringify(Object.entries(attachments)), '{}').slice(0, 32))).toEqual([
    [],
  ]);
  expect((await post('/tea/_sync', {}))[1].sides).toBe(1);
});

test('the examples of text deltas are right', () => {
  const rows = [...page.matchAll(/^\| `(.+)` \| `(\[.+\])` \| `(.+)` \|$/gm)];
  expect(rows).toHaveLength(2);
  for (const [, base, delta, result] of rows) expect(applyDelta(base!, JSON.parse(delta!))).toBe(result);
});
