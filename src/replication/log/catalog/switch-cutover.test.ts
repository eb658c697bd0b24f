/**
 * The laws for a node that meets a switch late, by its log or in a fetched state:
 *
 * 1. Each of its documents is in the successor's replica, or in a replica that moves in, unless the base had it.
 * 2. A replica that a log writes is equal to the base, or refuses every use until it is fetched.
 * 3. A leaderless replica counts as whole only if it is equal to the base.
 */

import { randomUUID } from 'node:crypto';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  collectChanges,
  leaderlessTestConfig,
  openTestDatabases,
  writeDocument,
} from '../../../../test/support/memory-database.ts';
import type { ScriptedLogReplica } from '../../../../test/support/scripted-log.ts';
import { transferSnapshot } from '../../../../test/support/state-transfer.ts';
import { usesLogReplication } from '../../../core/config/strategies.ts';
import type { ReplicationStrategyChoice } from '../../../storage/database/model.ts';
import { DatabaseKeyBuilder, databaseKeyRange, stripDatabaseKeyPrefix } from '../../../storage/store/keys.ts';
import { createMemoryStore } from '../../../storage/store/memory-store.ts';
import { asLogIndex, asRaftTerm } from '../group/raft/log-entry.ts';
import type { CommittedLogEntry } from '../group/raft-group.ts';
import { CatalogStateMachine } from './catalog-state-machine.ts';
import { recordStrategySwitchCopy } from './caught-up-copies.ts';
import { encodeRaftCommand, type RaftCommand, type StrategySwitchRaftCommand } from './raft-commands.ts';

const ownedBy = (...nodes: readonly string[]): ReplicationStrategyChoice => ({
  strategy: 'leaderless',
  settings: leaderlessTestConfig().settings!,
  owners: nodes.map((node) => ({ node, disk: '' })),
});

const choices = {
  single: {
    strategy: 'single-leader',
    ack: { policy: 'semi-sync', followers: 'majority', onTimeout: 'block', timeoutMs: 1_000 },
  },
  multi: { strategy: 'multi-leader' },
  owner: ownedBy('n1', 'n2'),
  standIn: ownedBy('n1'),
} satisfies Record<string, ReplicationStrategyChoice>;

async function openNode(self: string, region?: string): Promise<ScriptedLogReplica> {
  const store = createMemoryStore();
  const databases = await openTestDatabases(store);
  const context = { self, store, databases, diskUuid: randomUUID(), onMovedAside: () => {} };
  return { store, databases, catalog: new CatalogStateMachine({ ...context, region: () => region }) };
}

async function idsIn({ databases }: ScriptedLogReplica, name: string): Promise<readonly string[]> {
  return (await collectChanges(databases.get(name).changes({ since: '0', style: 'main_only' }))).rows.map(
    ({ id }) => id,
  );
}

async function copyRecords(from: ScriptedLogReplica, to: ScriptedLogReplica): Promise<number> {
  const keys = new DatabaseKeyBuilder(await to.databases.reserve());
  for await (const entries of from.store.scan(databaseKeyRange(from.databases.numberOf('notes'))))
    await to.store.commit(
      entries.map(({ key, value }) => ({ kind: 'put', key: keys.ofSuffix(stripDatabaseKeyPrefix(key)), value })),
    );
  return keys.number;
}

const anyCase = fc.record({
  from: fc.constantFrom('multi', 'owner'),
  switches: fc.array(fc.constantFrom('single', 'multi', 'owner', 'standIn'), { minLength: 1, maxLength: 2 }),
  region: fc.constantFrom(undefined, 'west'),
  /** `gathered`: the node answered, but has no copy. */
  part: fc.constantFrom('copied', 'gathered', 'away'),
  way: fc.constantFrom('log', 'state'),
});

test('a node that meets a switch late loses no write, and shows no replica that only seems complete', async () => {
  await fc.assert(
    fc.property(anyCase, async ({ from, part, region, switches, way }) => {
      const [base, node] = [await openNode('n1'), await openNode('n2', region)];
      const entries: CommittedLogEntry[] = [];
      const applyAt = async ({ catalog }: ScriptedLogReplica) => {
        for (const entry of entries.slice(catalog.appliedIndex())) await catalog.apply([entry], entry, () => true);
      };
      const log = async (command: RaftCommand) => {
        entries.push({ index: asLogIndex(entries.length + 1), term: asRaftTerm(1), data: encodeRaftCommand(command) });
        await applyAt(base);
        return entries.length;
      };
      const positionOf = ({ databases }: ScriptedLogReplica) => {
        const { incarnation, place } = databases.get('notes');
        return { incarnation, place };
      };
      let database = await log({
        kind: 'create',
        name: 'notes',
        incarnation: 'a'.repeat(16),
        replication: choices[from],
      });
      await applyAt(node);
      await writeDocument(base.databases.get('notes'), 'of-base', {});
      await writeDocument(node.databases.get('notes'), 'of-node', {});
      if (part !== 'away') await writeDocument(base.databases.get('notes'), 'of-node', {});

      for (const [round, to] of switches.entries()) {
        const at = positionOf(base);
        const plan = { identity: `${round}`.repeat(16), resolver: 'keep' } as const;
        const step = (step: StrategySwitchRaftCommand['step']) =>
          log({
            kind: 'switch',
            database,
            step,
            atMs: 0,
            plan,
            feeds: [{ incarnation: at.incarnation, chapters: [], end: at.place }],
          });
        const prepared = await step({ kind: 'prepare', to: choices[to], base: at.incarnation });
        const closed = await step({ kind: 'close', prepared });
        const takesPart = round === 0 && part !== 'away';
        if (takesPart) {
          await applyAt(node);
          node.databases.get('notes').gate.freeze();
        }
        if (takesPart && part === 'copied' && to !== 'standIn')
          await recordStrategySwitchCopy(node.store, {
            name: 'notes',
            prepared,
            closed,
            at,
            number: await copyRecords(base, node),
          });
        database = await step({ kind: 'succeed', closed, at, gathered: takesPart ? [positionOf(node)] : [] });
      }
      if (way === 'log') await applyAt(node);
      else await transferSnapshot({ from: base, to: node });

      const [replica, replication] = [node.databases.get('notes'), node.databases.replication('notes')];
      expect(replication.reference).toBe(database);
      const ofBase = await idsIn(base, 'notes');
      const here = replica.needsBootstrap ? [] : await idsIn(node, 'notes');
      const nodeLocal = node.databases.names().filter((name) => name !== 'notes');
      for (const name of nodeLocal) expect(node.databases.replication(name)).toMatchObject({ movesInto: 'notes' });
      const moving = (await Promise.all(nodeLocal.map((name) => idsIn(node, name)))).flat();
      const isHolder = switches.at(-1) !== 'standIn';
      expect([...ofBase, ...(isHolder ? here : []), ...moving]).toContain('of-node'); // Law 1.

      if (replica.needsBootstrap) expect(() => replica.read('of-base')).toThrow('is fetching it');
      else if (usesLogReplication(replication) || replication.region !== undefined) expect(here).toEqual(ofBase); // Law 2.
      if ('identity' in replication && replica.leaderless?.wholeSince() === replication.identity)
        expect(here).toEqual(ofBase); // Law 3.
      // A copy may be the only replica that is left.
      if (part === 'copied' && switches.length === 1 && isHolder) expect(here).toEqual(ofBase);

      if (replica.needsBootstrap && usesLogReplication(replication)) {
        await log({ kind: 'local', database, id: '_local/later', revision: '0-1', body: Buffer.from('{}') });
        await transferSnapshot({ from: base, to: node });
        expect(await idsIn(node, 'notes')).toEqual(ofBase);
        expect(node.databases.namesNeedingBootstrap.size).toBe(0);
      }
      await Promise.all([base.databases.close(), node.databases.close()]);
    }),
    { numRuns: 150 },
  );
}, 60_000);
