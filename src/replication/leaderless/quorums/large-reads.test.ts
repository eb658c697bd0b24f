/** Reads of replicas that disagree about a document with thousands of leaves. */

import { performance } from 'node:perf_hooks';
import { expect, it, onTestFinished, vi } from 'vitest';
import { buildLeaderlessSettings } from '../../../../simulation/leaderless/settings.ts';
import { openLeaderlessDatabase, replicatedRevision } from '../../../../test/support/memory-database.ts';
import type { LeaderlessSettings } from '../../../core/leaderless/leaderless-settings.ts';
import { sha256Digest128 } from '../../../core/runtime/digest.ts';
import { systemClock } from '../../../core/runtime/system-clock.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { RevisionWithHistory } from '../../../storage/database/reading/full-revisions.ts';
import { createMemoryStore } from '../../../storage/store/memory-store.ts';
import { readLocalReplicaDocument, replicaDocumentDigest } from '../messages/local-replica-reads.ts';
import { type NodeQuorumReadPorts, runQuorumRead } from './quorum-reads.ts';

const count = 2_500;

function leavesNamed(letter: string): RevisionWithHistory[] {
  return Array.from({ length: count }, (_, at) => ({
    ...replicatedRevision('c1', 2, [`${letter}${at}`, 'root']),
    attachments: [],
  }));
}

function unasked(): never {
  throw new Error('nobody asks for this');
}

/** Gives the leaves that a read shows, the best first. The other replica has `theirs`. Repairs are acknowledged, but not stored. */
async function readBeside(
  database: Database,
  theirs: readonly RevisionWithHistory[],
  readRepair: LeaderlessSettings['readRepair'],
) {
  const replied = <Answer>(answer: Answer) => ({ kind: 'answered', answers: [answer], elapsedMs: 1 }) as const;
  const ports: NodeQuorumReadPorts = {
    transport: { request: unasked, reportMalformed: unasked },
    self: 'n1',
    digest: sha256Digest128,
    clock: systemClock,
    localDigest: replicaDocumentDigest,
    localDocument: readLocalReplicaDocument,
    isMember: () => true,
    onRepair: () => {},
    sendGrave: unasked,
    liveness: { sortByPreference: (nodes) => nodes, hedgeDelayMs: () => 1e6 },
    caller: {
      digest: (_to, _name, done) => queueMicrotask(() => done(replied({ kind: 'digest', digest: 'other' }))),
      read: (_to, _name, done) => queueMicrotask(() => done(replied({ revisions: theirs, grave: [] }))),
      documents: unasked,
    },
    send: (_request, done) => queueMicrotask(() => done('durable')),
    applyLocally: (_set, _revisions, done) => queueMicrotask(() => done('durable')),
    fetchAttachments: (_from, _set, _revisions, done) => done(),
  };
  const settings = { ...buildLeaderlessSettings({ n: 2, r: 2, w: 2, readRepair }, 2), readTimeoutMs: 1e6 };
  const owned = { isOwner: true, isCaughtUp: true, owners: ['n1', 'n2'], fallbackNodes: [] };
  const set = { database, identity: 'carts-1', settings, since: '', ...owned };
  const { reader } = await runQuorumRead(ports, { set, settings, id: 'c1' });
  const outcome = (reader ?? database).read('c1', { conflicts: true });
  if (outcome.kind !== 'found') throw new Error(outcome.kind);
  return [outcome.document.revision, ...(outcome.document.conflicts ?? [])];
}

/**
 * A slice of earlier work has its end by another clock, and its next round is queued ahead of whatever a test queues. It is over
 * after two rounds of the event loop.
 */
function untilNoSliceIsOpen(): Promise<void> {
  return new Promise((done) => setImmediate(() => setImmediate(done)));
}

/** Replaces the clock of the time slices. A spy would record millions of calls. */
function tellTimeBy(now: () => number): void {
  const real = performance.now;
  performance.now = now;
  onTestFinished(() => {
    performance.now = real;
  });
}

function bestFirst(leaves: readonly Pick<RevisionWithHistory, 'revision'>[]) {
  return leaves
    .map(({ revision }) => revision)
    .sort()
    .reverse();
}

it.each(['off', 'blocking'] as const)(
  'lets other work in between, with read repair %s',
  async (readRepair) => {
    const store = createMemoryStore();
    const database = await openLeaderlessDatabase({ store });
    const [ours, theirs] = [leavesNamed('a'), leavesNamed('b')];
    await database.insert(ours);
    await untilNoSliceIsOpen();
    // The work is the reading of records here, and of the other replica's paths. Only this work makes time pass.
    let [work, workBefore, longestRun] = [0, 0, 0];
    const get = store.get.bind(store);
    store.get = (key) => {
      work += 1;
      return get(key);
    };
    const counted = theirs.map((leaf) => ({
      ...leaf,
      get path() {
        work += 1;
        return leaf.path;
      },
    }));
    const begunMs = performance.now();
    tellTimeBy(() => begunMs + work / 20);
    const recordRun = () => {
      [longestRun, workBefore] = [Math.max(longestRun, work - workBefore), work];
      next = setImmediate(recordRun);
    };
    let next = setImmediate(recordRun);
    onTestFinished(() => clearImmediate(next));
    expect(await readBeside(database, counted, readRepair)).toEqual(bestFirst([...ours, ...theirs]));
    expect(Math.max(longestRun, work - workBefore)).toBeLessThan(count);
  },
  30_000,
);

it('joins anew when the document changes during a pause', async () => {
  await untilNoSliceIsOpen();
  const database = await openLeaderlessDatabase();
  const theirs = leavesNamed('b');
  const late = replicatedRevision('c1', 2, ['c', 'root']);
  const preview = database.preview.bind(database);
  let writing: Promise<unknown> | undefined;
  vi.spyOn(database, 'preview').mockImplementationOnce((work) => {
    writing = database.insert([late]);
    return preview(work);
  });
  // Every slice ends after a few steps.
  let nowMs = performance.now();
  tellTimeBy(() => (nowMs += writing ? 1 : 0));
  expect(await readBeside(database, theirs, 'off')).toEqual(bestFirst([late, ...theirs]));
  await writing;
}, 30_000);
