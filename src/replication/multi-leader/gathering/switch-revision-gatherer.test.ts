import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  anyRandomWrites,
  anyRequestOutcomes,
  applyRandomWrite,
  createLossyReaderContext,
  openReplicaStreamNode,
  type ReplicaStreamTestNode,
  skipShortDelaysClock,
  testDatabaseIdentity,
} from '../../../../test/support/live-copy-nodes.ts';
import {
  collectBatches,
  collectChanges,
  replicatedRevision,
  writeDocument,
} from '../../../../test/support/memory-database.ts';
import { systemRandom } from '../../../core/runtime/system-random.ts';
import type { Database } from '../../../storage/database/database.ts';
import { MultiLeaderReplicaRegistry } from '../stream/replica-registry.ts';
import { MultiLeaderStreamServer } from '../stream/stream-server.ts';
import { SwitchBaseReplicaGatherer } from './switch-revision-gatherer.ts';

async function gatheringOf(
  strategy: 'leaderless' | 'multi-leader',
  fates: Parameters<typeof createLossyReaderContext>[1] = [],
) {
  const [base, ...others] = await Promise.all([0, 1, 2].map(() => openReplicaStreamNode(strategy, { pieceBytes: 40 })));
  for (const { databases, inbox } of others) {
    const copied = new MultiLeaderReplicaRegistry(databases);
    new MultiLeaderStreamServer({
      copied,
      inbox,
      clock: skipShortDelaysClock,
      random: systemRandom,
      isCurrent: () => true,
      hasRegion: () => false,
    });
  }
  const reader = createLossyReaderContext((node) => others[Number(node)]!.inbox, fates);
  const gathering = new SwitchBaseReplicaGatherer(reader, { replica: base!.database, identity: testDatabaseIdentity });
  const ends = () =>
    others.map(({ database: { incarnation, place } }: ReplicaStreamTestNode, node) => ({
      node: `${node}`,
      incarnation,
      place,
    }));
  const close = () => {
    gathering.stop();
    for (const { source } of others) source.close();
  };
  return { base: base!.database, others: others.map(({ database }) => database), gathering, ends, reader, close };
}

/** The revisions, contents and local documents of a replica that the base lacks. */
async function lackedBy(base: Database, other: Database): Promise<readonly string[]> {
  const { rows } = await collectChanges(other.changes({ since: '0', style: 'all_docs' }));
  const lacked = [...base.revisionsDifference(new Map(rows.map(({ id, revisions }) => [id, revisions]))).keys()];
  for (const leaf of rows.flatMap(({ id }) => base.readOpenRevisions(id, 'all')))
    for (const { blob } of leaf.kind === 'found' ? leaf.document.attachments : [])
      if (!base.blobs.isWhole(blob)) lacked.push(blob);
  const countOf = (revision = '0-0') => Number(revision.slice(2));
  for (const { id, revision } of await collectBatches(other.localDocuments({})))
    if (countOf(base.readLocal(id)?.revision) < countOf(revision)) lacked.push(id);
  return lacked;
}

describe('the base of a switch', () => {
  it('has everything through the ends, whatever was written meanwhile and whichever messages were lost', async () => {
    const strategies = fc.constantFrom('leaderless', 'multi-leader');
    await fc.assert(
      fc.property(
        strategies,
        anyRandomWrites(['forget']),
        fc.nat(40),
        anyRequestOutcomes,
        async (strategy, writes, start, fates) => {
          const { base, close, ends, gathering, others, reader } = await gatheringOf(strategy, fates);
          try {
            for (const [at, each] of writes.entries()) {
              if (at === start) gathering.follow(ends());
              // A purge at the base would take away what it has gathered.
              const replicas = each.kind === 'purge' ? others : [base, ...others];
              await applyRandomWrite(replicas[each.value % replicas.length]!, each);
            }
            while (!(await gathering.through(ends()))) expect(reader.defects).toEqual([]);
            for (const other of others) expect(await lackedBy(base, other)).toEqual([]);
            expect(gathering.progress()).toEqual({ changesToGather: 0, hindrance: undefined, isStuck: false });
            // Nothing is left that could change the base after it has told its place.
            const { place } = base;
            while (!(await gathering.through(ends())));
            expect(base.place).toBe(place);
          } finally {
            close();
          }
        },
      ),
      { numRuns: 60 },
    );
  });

  it('keeps the later of two local documents that arrive at once', async () => {
    const { base, close, ends, gathering, others } = await gatheringOf('multi-leader');
    const ids = Array.from({ length: 20 }, (_, at) => `_local/${at}`);
    for (const [node, other] of others.entries())
      for (const [at, id] of ids.entries()) {
        const isLater = at % 2 === node;
        await other.replaceLocal({
          id,
          named: isLater ? '0-9' : '0-1',
          body: Buffer.from(JSON.stringify({ isLater })),
        });
      }
    while (!(await gathering.through(ends())));
    close();
    const bodies = ids.map((id) => Buffer.from(base.readLocal(id)!.body).toString());
    expect(bodies).toEqual(ids.map(() => '{"isLater":true}'));
  });

  it('does not say that it has an end which the feed lacks', async () => {
    const { close, ends, gathering } = await gatheringOf('multi-leader');
    expect(await gathering.through(ends().map((end) => ({ ...end, place: end.place + 1 })))).toBe(false);
    close();
  });

  it('names a document that it cannot take, and passes it over only once it is gone', async () => {
    const { close, ends, gathering, others } = await gatheringOf('multi-leader');
    const body = Buffer.from(`${'{"a":'.repeat(2_000)}1${'}'.repeat(2_000)}`);
    const deep = { ...replicatedRevision('deep', 1, ['a'.repeat(32)]), body };
    await others[0]!.insert([deep]);
    expect(await gathering.through(ends())).toBe(false);
    expect(gathering.progress().hindrance).toMatch(/cannot gather from 0 .*"deep".*nested too deeply/);
    await others[0]!.purge(new Map([['deep', [deep.revision]]]));
    while (!(await gathering.through(ends())));
    close();
  });

  it('puts an old revision of a forgotten document into quarantine, and goes on', async () => {
    const { base, close, ends, gathering, others } = await gatheringOf('leaderless');
    for (const kind of ['edit', 'delete', 'forget'] as const) await applyRandomWrite(base, { kind, id: 'a', value: 1 });
    await writeDocument(others[0]!, 'a', { at: 'a stand-in' });
    expect(await gathering.through(ends())).toBe(true);
    expect(base.read('a').kind).not.toBe('found');
    expect(base.leaderless?.counts().quarantined).toBe(1);
    close();
  });
});

it.each(['multi-leader', 'leaderless'] as const)(
  'takes a purge that only another replica has: %s',
  async (strategy) => {
    const { base, close, ends, gathering, others } = await gatheringOf(strategy);
    const leaf = replicatedRevision('a', 1, ['a'.repeat(32)]);
    for (const replica of [base, others[0]!]) await replica.insert([leaf]);
    await others[0]!.purge(new Map([['a', [leaf.revision]]]));
    expect(await gathering.through(ends())).toBe(true);
    close();
    expect(base.read('a').kind).not.toBe('found');
  },
);
