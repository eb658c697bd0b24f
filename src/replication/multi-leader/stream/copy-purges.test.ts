/**
 * The law of purges between leaders, by random cases over real replicas. Nodes pull from each other in any order, so every topology
 * and every absence is among the cases. At the end all have pulled from all:
 *
 * 1. The replicas have the same leaves.
 * 2. A purged revision cannot be read, and none of its ancestors is a leaf, unless a client may have written it again.
 *    An old copy that a user's replicator pushes to any node is no such write. But if a node purges such a copy, whose time it does not
 *    know, the original looks like one if its stamp is ahead of that node's clock.
 * 3. A write stays, unless it or a revision made from it was purged by a purge of which its node had not heard.
 */

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { sizeOfRun } from '../../../../test/runner/cases.ts';
import { documentEdit, openTestDatabases, writeDocument } from '../../../../test/support/memory-database.ts';
import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { systemClock } from '../../../core/runtime/system-clock.ts';
import { systemRandom } from '../../../core/runtime/system-random.ts';
import type { Database } from '../../../storage/database/database.ts';
import { type RevisionWithHistory, toRevisionWithHistory } from '../../../storage/database/reading/full-revisions.ts';
import { purgeRetentionMs } from '../../../storage/database/storage/purge-records.ts';
import { PeerInbox } from '../../peers/inbox.ts';
import { concatMessageBuffers } from '../../peers/peer-frames.ts';
import type { PeerRequester } from '../../peers/typed-requests.ts';
import type { SourceFeedCursor } from '../core/stream-model.ts';
import { MultiLeaderReplicaRegistry } from './replica-registry.ts';
import { MultiLeaderStreamClient } from './stream-client.ts';
import { MultiLeaderStreamServer } from './stream-server.ts';
import { applyChangeBatch } from './write-changes.ts';

const { signal } = new AbortController();
const replicator = { name: 'anna', roles: [], isAdmin: false };

async function openLeader(name: string, now: () => number) {
  const clock = { ...systemClock, now };
  const databases = await openTestDatabases(undefined, clock, undefined, name);
  const replication = { strategy: 'multi-leader', reference: 1, identity: 'notes' } as const;
  const replica = await databases.create('notes', { incarnation: systemRandom.hex(8), replication });
  const [inbox, copied] = [new PeerInbox(name), new MultiLeaderReplicaRegistry(databases)];
  new MultiLeaderStreamServer({
    copied,
    inbox,
    clock,
    random: systemRandom,
    isCurrent: () => true,
    hasRegion: () => false,
  });
  const transport: PeerRequester = {
    request: async (_peer, kind, bytes) => inbox.onRequest('reader', kind, concatMessageBuffers(bytes)),
    reportMalformed: (error) => expect.unreachable(error.message),
  };
  const client = new MultiLeaderStreamClient(transport, name, signal);
  return { name, replica, client, reached: new Map<string, SourceFeedCursor>(), heard: new Set<object>() };
}
type Leader = Awaited<ReturnType<typeof openLeader>>;

async function pull({ heard, reached, replica }: Leader, from: Leader): Promise<void> {
  const [database, since, source] = ['notes', reached.get(from.name), from.client];
  const batch = (await source.batch({ database, since, size: 'long', wantsBodies: true }))!;
  const onRefused = () => expect.unreachable();
  const purgesAfter = since?.purges;
  await applyChangeBatch({ batch, clock: systemClock, database, onRefused, purgesAfter, replica, signal, source });
  reached.set(from.name, batch.reach);
  for (const purge of from.heard) heard.add(purge);
}

function leavesOf(replica: Database, id = 'a'): RevisionWithHistory[] {
  const leaves = replica.readOpenRevisions(id, 'all', { path: true });
  return leaves.flatMap((leaf) => (leaf.kind === 'found' ? toRevisionWithHistory(leaf.document) : []));
}

const lacks = (replica: Database, revision: string) =>
  replica.revisionsDifference(new Map([['a', [revision]]])).size > 0;
const lineOf = ({ path }: RevisionWithHistory) => path.ids.map((id, back) => `${path.start - back}-${id}`);

const anyStep = fc.record({
  kind: fc.constantFrom('edit', 'edit', 'restore', 'push', 'purge', 'pull', 'pull', 'pull', 'empty'),
  at: fc.nat(2),
  pick: fc.nat(11),
});
type Step = typeof anyStep extends fc.Arbitrary<infer Value> ? Value : never;

async function expectLawToHold(skewMs: number, steps: readonly Step[]): Promise<void> {
  let ms = 1_000_000;
  const open = (at: number) => openLeader(`n${at}`, () => ms + at * skewMs);
  const nodes = await Promise.all([0, 1, 2].map(open));
  const writes: { leaf: RevisionWithHistory; ms: number; heard: ReadonlySet<object> }[] = [];
  const purges: { line: readonly string[]; ms: number; clockMs: number; pushed: ReadonlySet<string> }[] = [];
  const pushed = new Set<string>();
  for (const { at, kind, pick } of steps) {
    ms += 10;
    const [node, other] = [nodes[at]!, nodes[(at + 1 + (pick % 2)) % 3]!];
    const { replica } = node;
    const leaves = leavesOf(replica);
    const leaf = leaves[pick % leaves.length];
    const wrote = (revision: RevisionId) => {
      const made = leavesOf(replica).find((each) => each.revision === revision)!;
      writes.push({ leaf: made, ms, heard: new Set(node.heard) });
    };
    if (kind === 'edit') {
      // There are only two bodies, so the same revisions are made again and again.
      const [outcome] = await replica.edit([documentEdit('a', { value: pick >= 6 }, leaf?.revision)]);
      if (outcome?.kind === 'written') wrote(outcome.revision);
    } else if (kind === 'restore' && writes.length > 0) {
      const old = writes[pick % writes.length]!.leaf;
      const isNew = lacks(replica, old.revision);
      expect(await replica.insert([pick >= 6 ? old : { ...old, stamp: undefined }])).toEqual([]);
      if (isNew) wrote(old.revision);
    } else if (kind === 'push' && writes.length > 0) {
      const old = writes[pick % writes.length]!.leaf;
      for (const revision of lineOf(old)) pushed.add(revision);
      await replica.insert([{ ...old, stamp: undefined, author: replicator, from: { user: undefined } }]);
    } else if (kind === 'purge' && leaf !== undefined) {
      await replica.purge(new Map([['a', [leaf.revision]]]));
      purges.push({ line: lineOf(leaf), ms, clockMs: ms + at * skewMs, pushed: new Set(pushed) });
      node.heard.add(purges.at(-1)!);
    } else if (kind === 'pull') await pull(node, other);
    else if (kind === 'empty') {
      await pull(other, node);
      nodes[at] = await open(at);
    }
  }
  for (let round = 0; round < 3; round += 1)
    for (const node of nodes) for (const other of nodes) if (node !== other) await pull(node, other);

  const [final, ...others] = nodes.map(({ replica }) => leavesOf(replica).map(({ revision }) => revision));
  expect(others).toEqual([final, final]);
  for (const purge of purges) {
    for (const revision of purge.line) {
      const its = writes.filter(({ leaf }) => leaf.revision === revision);
      if (skewMs === 0 ? its.some((write) => write.ms > purge.ms) : its.length > 1) continue;
      if (purge.pushed.has(revision) && its.some(({ leaf }) => (leaf.stamp?.ms ?? 0) > purge.clockMs)) continue;
      expect(final).not.toContain(revision);
      if (revision !== purge.line[0]) continue;
      for (const { replica } of nodes)
        expect(replica.read('a', { revision: revision as RevisionId }).kind).toBe('missing');
    }
  }
  for (const { heard, leaf } of writes) {
    if (purges.every((purge) => heard.has(purge) || !purge.line.includes(leaf.revision)))
      expect(lacks(nodes[0]!.replica, leaf.revision), leaf.revision).toBe(false);
  }
}

test('a purge reaches every leader, and takes no other write with it', async () => {
  const steps = fc.array(anyStep, { minLength: 10, maxLength: 40 });
  await fc.assert(fc.property(fc.constantFrom(0, 0, 5_000, -5_000), steps, expectLawToHold), {
    numRuns: sizeOfRun(100, 3_000),
  });
});

test('a purge takes the old copy that a replicator has pushed to a leader that had not heard of it', async () => {
  const steps = (['edit', 'purge', 'push'] as const).map((kind) => ({ kind, at: kind === 'push' ? 1 : 0, pick: 0 }));
  await expectLawToHold(0, steps);
});

test('two leaders that each purge one side of a conflict also purge the ancestor that a third one still shows', async () => {
  const steps: [Step['kind'], number, number][] = [
    ['edit', 0, 0],
    ['pull', 1, 1],
    ['pull', 2, 0],
    ['edit', 0, 0],
    ['edit', 1, 6],
    ['pull', 0, 0],
    ['pull', 1, 1],
    ['purge', 0, 0],
    ['purge', 1, 1],
  ];
  await expectLawToHold(
    0,
    steps.map(([kind, at, pick]) => ({ kind, at, pick })),
  );
});

test('an edit outlives an earlier purge of the same revision, although its node had not heard of that', async () => {
  let ms = 1_000;
  const [first, second, third] = await Promise.all(['n1', 'n2', 'n3'].map((name) => openLeader(name, () => ms++)));
  const revision = await writeDocument(first!.replica, 'a', {});
  await pull(third!, first!);
  await first!.replica.purge(new Map([['a', [revision]]]));
  expect(await writeDocument(second!.replica, 'a', {})).toBe(revision);
  // The third node passes the new write over as known, and then purges its own copy.
  await pull(third!, second!);
  await pull(third!, first!);
  expect(lacks(third!.replica, revision)).toBe(true);
  await pull(second!, first!);
  await pull(third!, second!);
  expect(lacks(third!.replica, revision)).toBe(false);
});

test('a leader gets more purges than `_purged_infos_limit`, unless they are also older than 90 days', async () => {
  let ms = 1_000;
  const [source, away, longAway] = await Promise.all(['n1', 'n2', 'n3'].map((name) => openLeader(name, () => ms)));
  const { replica } = source!;
  await replica.setPurgedInfosLimit(2);
  const written = await replica.edit(Array.from({ length: 1_100 }, (_, at) => documentEdit(`${at}`, {})));
  for (const node of [away!, longAway!]) await pull(node, source!);
  const request = written.map((outcome) => [outcome.id, outcome.kind === 'written' ? [outcome.revision] : []] as const);
  await replica.purge(new Map(request.slice(1)));
  await pull(away!, source!);
  expect(away!.replica.documentCount()).toBe(1);

  ms += purgeRetentionMs;
  await replica.purge(new Map(request.slice(0, 1)));
  await replica.setPurgedInfosLimit(1);
  await pull(longAway!, source!);
  expect(longAway!.replica.documentCount()).toBe(1_099);
  expect(replica.preview((batch) => batch.purgeFencesOf('1'))).toEqual([]);
});

test('a leader counts a purged document that it never had, so that a device which comes there begins anew', async () => {
  const [source, away] = await Promise.all(['n1', 'n2'].map((name) => openLeader(name, () => 1_000)));
  await source!.replica.purge(new Map([['a', [await writeDocument(source!.replica, 'a', {})]]]));
  await pull(away!, source!);
  await pull(source!, away!);
  expect([source, away].map((node) => node!.replica.feed.indexedNow().purged)).toEqual([1, 1]);
});

test('a page of purges is short when one document has had very many', async () => {
  let ms = 1_000;
  const [source, away] = await Promise.all(['n1', 'n2'].map((name) => openLeader(name, () => ms++)));
  const { replica } = source!;
  for (let at = 0; at < 300; at++) {
    const revision = await writeDocument(replica, 'a', { at });
    if (at === 250) await pull(away!, source!);
    await replica.purge(new Map([['a', [revision]]]));
  }
  expect(replica.replicatedPurges(undefined).purges.length).toBeLessThan(150);
  await pull(away!, source!);
  expect([leavesOf(away!.replica), away!.replica.counters.purgeSequence]).toEqual([[], 300]);
});
