/** Reads that repair before they answer, while the replica that reads takes a write that no other has yet. */

import { expect, it } from 'vitest';
import { openLeaderlessDatabase, write } from '../../../test/support/memory-database.ts';
import type { Database } from '../../database/database.ts';
import type { Revision } from '../../document/graph/revision.ts';
import { digest128 } from '../../runtime/digest.ts';
import { systemClock } from '../../runtime/system-clock.ts';
import { settingsFrom } from '../core/presets.ts';
import { withoutPause } from '../core/steps.ts';
import { digestHere, documentHere } from '../messages/holding.ts';
import { quorumRead } from './quorum-reads.ts';
import type { ReadRoundPorts } from './read-round.ts';

const settings = settingsFrom({ n: 2, r: 2, w: 2, quorum: 'strict', readRepair: 'blocking' }, 2);

function unasked(): never {
  throw new Error('nobody asks for this');
}

/** Opens the same version 6 on two replicas. */
async function openTwo() {
  const [here, there] = [await openLeaderlessDatabase(), await openLeaderlessDatabase()];
  const first = await write(here, 'c1', { version: 6 });
  expect(await write(there, 'c1', { version: 6 })).toBe(first);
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
  const brought: Revision[] = [];
  const replied = <Answer>(answer: Answer) => ({ kind: 'answered', answers: [answer], elapsedMs: 1 }) as const;
  const ports: ReadRoundPorts = {
    self: 'n1',
    digest: digest128,
    clock: systemClock,
    digestHere,
    documentHere,
    isMember: () => true,
    onRepair: () => {},
    bury: unasked,
    liveness: { preferred: (nodes) => nodes, patienceMs: () => 10_000 },
    caller: {
      async digest(_to, { id }, done) {
        await meanwhile.digest?.();
        done(replied({ kind: 'digest', digest: digestHere(there, id)! }));
      },
      async read(_to, { id }, done) {
        await meanwhile.read?.();
        done(replied(withoutPause(documentHere(there, id))));
      },
      documents: unasked,
    },
    send({ revisions }, done) {
      brought.push(...revisions.map(({ revision }) => revision));
      queueMicrotask(() => done('durable'));
    },
    joinHere: (_set, _revisions, done) => queueMicrotask(() => done('durable')),
    fetchContents: (_from, _set, _revisions, done) => done(),
  };
  const set = {
    database: here,
    identity: 'carts-1',
    settings,
    since: '',
    isOwner: true,
    isWhole: true,
    owners: ['n1', 'n2'],
    standIns: [],
  };
  const { reader } = await quorumRead(ports, { set, settings, id: 'c1' });
  const outcome = (reader ?? here).read('c1', { conflicts: true });
  if (outcome.kind !== 'found') throw new Error(outcome.kind);
  const { conflicts, revision } = outcome.document;
  return { shown: [revision, ...(conflicts ?? [])], brought };
}

it('brings the other replica what came here since it was asked, before that is shown', async () => {
  const { first, here, there } = await openTwo();
  let second: Revision | undefined;
  const { brought, shown } = await readOf(here, there, {
    digest: async () => {
      second = await write(here, 'c1', { version: 7 }, first);
    },
  });
  expect(shown).toEqual([second]);
  expect(brought).toEqual([second]);
});

it('does not show what came here after the answer was made, beside what others had', async () => {
  const { first, here, there } = await openTwo();
  const theirs = await write(there, 'c1', { version: 8 }, first);
  const { brought, shown } = await readOf(here, there, {
    read: () => write(here, 'c1', { version: 7 }, first),
  });
  expect(shown).toEqual([theirs]);
  expect(brought).toEqual([]);
});
