/** Live editing beside Hocuspocus, which keeps its documents in memory here and stores nothing. */

import { setTimeout as pause } from 'node:timers/promises';
import { parseUpdateMeta } from 'yjs';
import { startAll } from '../clusters/cluster.ts';
import { newMembers, programOf } from '../clusters/tercet.ts';
import { database, requestJson } from '../database-requests.ts';
import { hocuspocusDescription, startHocuspocus } from '../hocuspocus.ts';
import { type BenchEditor, keystrokes, type LiveProtocol, openBenchEditor, pastedText } from '../live-editors.ts';
import { residentBytes } from '../processes.ts';
import { type BenchSample, median } from '../rows.ts';
import { type BenchPart, type BenchPartContext, inDirectory } from './part.ts';

const typedSlowly = 300;
const typedFast = 20_000;
const pagesOpen = 1_000;
const charactersOfPage = 1_000;
const idleMs = 2_000;

interface LiveServer {
  readonly system: 'tercet' | 'hocuspocus';
  readonly protocol: LiveProtocol;
  readonly urls: readonly string[];
  readonly pid: number;
}

async function withTercet<T>(context: BenchPartContext, use: (server: LiveServer) => Promise<T>): Promise<T> {
  return inDirectory(context, async (directory) => {
    const members = await newMembers(2);
    const programs = members.map((member) => programOf(member, members, directory));
    const { stop, pids } = await startAll(programs, async () => {
      const query = `${database}?strategy=multi-leader`;
      await requestJson(`${members[0]!.url}/${query}`, 'PUT');
      for (const { url } of members) await requestJson(`${url}/${database}`);
      return true;
    });
    try {
      const urls = members.map(({ port }) => `ws://127.0.0.1:${port}/${database}/_collaborate`);
      return await use({ system: 'tercet', protocol: 'y-websocket', urls, pid: pids[0]! });
    } finally {
      await stop();
    }
  });
}

async function withHocuspocus<T>(use: (server: LiveServer) => Promise<T>): Promise<T> {
  const { pid, port, stop } = await startHocuspocus();
  return use({ system: 'hocuspocus', protocol: 'hocuspocus', urls: [`ws://127.0.0.1:${port}`], pid }).finally(stop);
}

async function pair({ protocol, urls }: LiveServer, id: string, isFar: boolean): Promise<BenchEditor[]> {
  const far = isFar ? urls[1]! : urls[0]!;
  return [await openBenchEditor(urls[0]!, id, protocol), await openBenchEditor(far, id, protocol)];
}

/** Milliseconds from one editor to the other, for one keystroke at a time. */
async function latencyMs(server: LiveServer, isFar: boolean): Promise<number> {
  const [from, to] = (await pair(server, isFar ? 'far' : 'near', isFar)) as [BenchEditor, BenchEditor];
  const times: number[] = [];
  for (const update of keystrokes(typedSlowly)) {
    const arrived = new Promise<void>((resolve) => {
      to.onUpdate = () => resolve();
    });
    const sentAt = performance.now();
    from.send(update);
    await arrived;
    times.push(performance.now() - sentAt);
  }
  for (const editor of [from, to]) editor.close();
  return median(times);
}

async function updatesPerSecond(server: LiveServer): Promise<number> {
  const [from, to] = (await pair(server, 'fast', false)) as [BenchEditor, BenchEditor];
  const updates = keystrokes(typedFast);
  // A server may join several edits into one message. They arrive in order, so the last character ends the wait.
  const all = new Promise<void>((resolve) => {
    to.onUpdate = (update) => {
      if ([...parseUpdateMeta(update).to.values()].includes(updates.length)) resolve();
    };
  });
  const startedAt = performance.now();
  for (const update of updates) from.send(update);
  await all;
  const seconds = (performance.now() - startedAt) / 1000;
  for (const editor of [from, to]) editor.close();
  return updates.length / seconds;
}

/** Kilobytes of the server for a page with one editor. */
async function kilobytesPerPage({ pid, protocol, urls }: LiveServer): Promise<number> {
  const text = pastedText(charactersOfPage);
  await pause(idleMs);
  const before = residentBytes(pid)?.now ?? Number.NaN;
  const editors: BenchEditor[] = [];
  for (let at = 0; at < pagesOpen; at++) {
    const editor = await openBenchEditor(urls[0]!, `page-${at}`, protocol);
    editor.send(text);
    editors.push(editor);
  }
  await pause(idleMs);
  const after = residentBytes(pid)?.now ?? Number.NaN;
  for (const editor of editors) editor.close();
  return (after - before) / 1024 / pagesOpen;
}

async function measure(server: LiveServer): Promise<readonly BenchSample[]> {
  const { system } = server;
  // First: memory that other measurements leave behind would be used again.
  const memory = await kilobytesPerPage(server);
  const near = await latencyMs(server, false);
  const far =
    server.urls.length > 1 ? [{ row: 'live-far', system, value: await latencyMs(server, true) } as const] : [];
  const rate = await updatesPerSecond(server);
  return [
    { row: 'live-near', system, value: near },
    ...far,
    { row: 'live-rate', system, value: rate },
    { row: 'live-memory', system, value: memory },
  ];
}

export const liveEditing: BenchPart = {
  rows: ['live-near', 'live-far', 'live-rate', 'live-memory'],
  run: async (context) => {
    const samples: BenchSample[] = [];
    context.describe(hocuspocusDescription);
    for (let round = 1; round <= context.settings.rounds; round++) {
      await context.turn(`live editing, round ${round} of ${context.settings.rounds}`);
      samples.push(...(await withTercet(context, measure)), ...(await withHocuspocus(measure)));
    }
    return samples;
  },
};
