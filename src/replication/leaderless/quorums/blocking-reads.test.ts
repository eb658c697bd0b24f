/** Reads that repair before they answer, while the replica that reads takes a write that no other has yet. */

import { expect, it } from 'vitest';
import { buildLeaderlessSettings } from '../../../../simulation/leaderless/settings.ts';
import { openLeaderlessDatabase, writeDocument } from '../../../../test/support/memory-database.ts';
import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { runWithoutPausing } from '../../../core/leaderless/pausable-work.ts';
import { sha256Digest128 } from '../../../core/runtime/digest.ts';
import { systemClock } from '../../../core/runtime/system-clock.ts';
import type { Database } from '../../../storage/database/database.ts';
import { readLocalReplicaDocument, replicaDocumentDigest } from '../messages/local-replica-reads.ts';
import { type NodeQuorumReadPorts, runQuorumRead } from './quorum-reads.ts';

const settings = buildLeaderlessSettings({ n: 2, r: 2, w: 2, quorum: 'strict', readRepair: 'blocking' }, 2);

function unasked(): never {
  throw new Error('nobody asks for this');
}

/** Opens the same version 6 on two replicas. */
async function openTwo() {
  const [here, there] = [await openLeaderlessDatabase(), await openLeaderlessDatabase()];
  const first = await writeDocument(here, 'c1', { version: 6 });
  expect(await writeDocument(there, 'c1', { version: 6 })).toBe(first);
  return { here, there, first };
}

/**
 * Reads by one replica. Gives the answer, and the revisions that the read had brought to the other replica by then. `meanwhile`
 * runs after the other replica was asked for its digest, or for its revisions, and before it answers.
 */
async function readOf(
  here: Database,
  there: Database,
  meanwhile: Partial<Record<'digest' | 'read', () => Promise<unknown>>>,
) {
  const brought: RevisionId[] = [];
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
    liveness: { sortByPreference: (nodes) => nodes, hedgeDelayMs: () => 10_000 },
    caller: {
      async digest(_to, { id }, done) {
        await meanwhile.digest?.();
        done(replied({ kind: 'digest', digest: replicaDocumentDigest(there, id)! }));
      },
      async read(_to, { id }, done) {
        await meanwhile.read?.();
        done(replied(runWithoutPausing(readLocalReplicaDocument(there, id))));
      },
      documents: unasked,
    },
    send({ revisions }, done) {
      brought.push(...revisions.map(({ revision }) => revision));
      queueMicrotask(() => done('durable'));
    },
    applyLocally: (_set, _revisions, done) => queueMicrotask(() => done('durable')),
    fetchAttachments: (_from, _set, _revisions, done) => done(),
  };
  const set = {
    database: here,
    identity: 'carts-1',
    settings,
    since: '',
    isOwner: true,
    isCaughtUp: true,
    owners: ['n1', 'n2'],
    fallbackNodes: [],
  };
  const { reader } = await runQuorumRead(ports, { set, settings, id: 'c1' });
  const outcome = (reader ?? here).read('c1', { conflicts: true });
  if (outcome.kind !== 'found') throw new Error(outcome.kind);
  const { conflicts, revision } = outcome.document;
  return { shown: [revision, ...(conflicts ?? [])], brought };
}

it('brings the other replica what came here since it was asked, before that is shown', async () => {
  const { first, here, there } = await openTwo();
  let second: RevisionId | undefined;
  const { brought, shown } = await readOf(here, there, {
    digest: async () => {
      second = await writeDocument(here, 'c1', { version: 7 }, first);
    },
  });
  expect(shown).toEqual([second]);
  expect(brought).toEqual([second]);
});

it('does not show what came here after the answer was made, beside what others had', async () => {
  const { first, here, there } = await openTwo();
  const theirs = await writeDocument(there, 'c1', { version: 8 }, first);
  const { brought, shown } = await readOf(here, there, {
    read: () => writeDocument(here, 'c1', { version: 7 }, first),
  });
  expect(shown).toEqual([theirs]);
  expect(brought).toEqual([]);
});
