/** Transfers a state between two replicas in one process, over memory stores and without a group. */

import type { Databases } from '../../src/database/databases.ts';
import type { Group, StateNeed } from '../../src/log/group/group.ts';
import { asIndex, asTerm, type Epoch, type StatePoint } from '../../src/log/group/raft/entry.ts';
import { arrangeCluster } from '../../src/log/state-transfer/arrangement.ts';
import { clusterStateMessage, type OpenedState, type StateRequest } from '../../src/log/state-transfer/codec.ts';
import { StateSource, type StateSourceSettings, stateSourceDefaults } from '../../src/log/state-transfer/source.ts';
import { StateTarget } from '../../src/log/state-transfer/target.ts';
import { joined } from '../../src/peers/peer-frames.ts';
import { noPeers } from '../../src/peers/peer-transport.ts';
import { digest128 } from '../../src/runtime/digest.ts';
import { systemClock } from '../../src/runtime/system-clock.ts';
import { databaseRange, keyKinds, kindOf, suffixOf } from '../../src/store/keys.ts';
import type { Store } from '../../src/store/store.ts';
import type { TestReplica } from './scripted-log.ts';

const silent = { info: () => {}, warn: () => {}, error: () => {} };

export interface TransferOptions {
  readonly from: TestReplica;
  readonly to: TestReplica;
  readonly scope?: StateNeed['scope'];
  readonly atLeast?: number;
  readonly settings?: Partial<StateSourceSettings>;
  /** The epochs in the logs of both nodes. Default: none are known. */
  readonly epochs?: { readonly from: readonly Epoch[]; readonly to: readonly Epoch[] };
  /** The first index in the log of the node that fetches. */
  readonly logStart?: number;
  /** Called before each request is answered. */
  readonly before?: (request: StateRequest) => Promise<void>;
}

export interface Transferred {
  readonly requests: StateRequest[];
  readonly opened: OpenedState[];
  readonly answerBytes: number[];
}

/** Fetches until the target has the state, or gives up. */
export async function transfer(options: TransferOptions): Promise<Transferred> {
  const { from, to, scope = 'changes', before, logStart = 0 } = options;
  const epochs = options.epochs ?? { from: [], to: [] };
  const pointAt = (index: number): StatePoint => ({
    index: asIndex(index),
    term: asTerm(1),
    epochs: epochs.from,
    membership: undefined,
  });
  const done: Transferred = { requests: [], opened: [], answerBytes: [] };
  const source = new StateSource({
    ...from,
    clock: systemClock,
    log: silent,
    group: () => ({ statePoint: pointAt }),
    settings: { ...stateSourceDefaults, pieceBytes: 4_000, ...options.settings },
  });
  const warnings: unknown[] = [];
  const held = {
    ...to,
    self: 'n2',
    log: { ...silent, warn: (detail: unknown) => warnings.push(detail) },
    group: (): Pick<Group, 'installState' | 'statePoint' | 'status'> => ({
      status: () => {
        const applied = to.catalog.appliedIndex();
        const standing = { applied, commit: applied, fencedOut: scope === 'whole', members: [] };
        return { ...standing, epochs: epochs.to, lastIndex: applied } as never;
      },
      statePoint: (index) => (index < logStart ? undefined : pointAt(index)),
      installState: async (_state, operations) => {
        await to.store.commit(operations);
        return () => {};
      },
    }),
  };
  const target = new StateTarget({
    ...held,
    clock: systemClock,
    arrange: (arrival) => arrangeCluster(held, arrival),
    message: clusterStateMessage,
    transport: {
      ...noPeers,
      request: async (_peer, _kind, bytes) => {
        const request = clusterStateMessage.request.decode(joined(bytes));
        done.requests.push(request);
        await before?.(request);
        const answer = await source.serve('n2', request);
        done.answerBytes.push(answer.length);
        if (request.op === 'open') done.opened.push(JSON.parse(Buffer.from(answer).toString()) as OpenedState);
        return answer;
      },
    },
  });
  target.need({ from: 'n1', atLeast: options.atLeast ?? from.catalog.appliedIndex(), scope });
  await target.idle();
  await target.close();
  await source.close();
  return done;
}

/** Every record of a database, by its key; long values by their digest. */
export async function recordsOf(
  { databases, store }: { readonly databases: Databases; readonly store: Store },
  name: string,
): Promise<Record<string, string>> {
  const records: Record<string, string> = {};
  for await (const entries of store.scan(databaseRange(databases.numberOf(name)))) {
    // Each replica notes its own runs in the chapters.
    for (const { key, value } of entries.filter(({ key }) => kindOf(key) !== keyKinds.chapters))
      records[Buffer.from(suffixOf(key)).toString('latin1')] =
        value.length > 1_000 ? digest128(value) : Buffer.from(value).toString('latin1');
  }
  return records;
}
