/**
 * A background task of RaftLogSubsystem that repairs databases which the disk of this node damaged, if a Raft log carries their
 * content. It fetches them in full from the leader, as a snapshot (snapshot-fetcher.ts), so revisions keep their sequences.
 *
 *     a value changed ─► this node leads? then another takes over ─► the database comes anew ─► the old records are swept
 *
 * A replica that needs a bootstrap after a switch of strategy (catalog/switch-cutover.ts) comes in the same way. So does one that has
 * swept a content which an entry names. A node that cannot apply an entry fetches all databases, from any member that has applied it.
 *
 * Left out: multi-leader and leaderless databases, because each of their replicas may have revisions that no other has.
 */

import { failure } from '../../core/errors/errors.ts';
import { BackgroundTask } from '../../core/runtime/background-task.ts';
import type { Logger } from '../../core/runtime/logger.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import { sleepOnClock } from '../../core/runtime/sleep.ts';
import type { Databases } from '../../storage/database/databases.ts';
import { databaseNumberOfKey } from '../../storage/store/keys.ts';
import type { KeyValueStore } from '../../storage/store/store.ts';
import type { CatalogStateMachine } from './catalog/catalog-state-machine.ts';
import type { RaftGroup, SnapshotFetchRequest } from './group/raft-group.ts';

export interface DamagedReplicaRefetcherContext {
  readonly store: Pick<KeyValueStore, 'damage'>;
  readonly databases: Databases;
  readonly catalog: Pick<CatalogStateMachine, 'log' | 'loggedNames'>;
  readonly group: () => Pick<RaftGroup, 'status' | 'transferLeadership'>;
  readonly fetcher: { readonly need: (need: SnapshotFetchRequest) => void; readonly idle: () => Promise<void> };
  /** Lets the leader begin replicas that no member has. Resolves with whether there were any. */
  readonly initMissingReplicas?: () => Promise<boolean>;
  readonly clock: Clock;
  readonly log: Logger;
  readonly onDefect: (error: unknown) => void;
}

const checkIntervalMs = 1_000;
/** An operator waits for the outcome, and entries wait during each attempt. */
const refetchAttemptsMax = 4;
/** The pause before each attempt to get past an entry. Together they outlast an election, and a member that applies slowly. */
const replacementPausesMs = [0, 250, 500, 1_000, 2_000, 4_000];

/** Waits longer than a repair takes to see what is damaged. A repair that has begun by then holds entries up until it ends. */
export function waitForReplicaRepairToStart(clock: Clock): Promise<void> {
  return sleepOnClock(clock, 3 * checkIntervalMs);
}

export class DamagedReplicaRefetcher extends BackgroundTask {
  readonly #context: DamagedReplicaRefetcherContext;
  /** The names of the damaged databases in the last warning. */
  #warnedNames = '';

  constructor(context: DamagedReplicaRefetcherContext) {
    const { clock, onDefect } = context;
    super({ clock, run: () => this.#repair(), onFailure: onDefect, pace: { beatMs: checkIntervalMs } });
    this.#context = context;
  }

  /** See {@link RaftGroupOptions.replaceState}. The replica applies nothing meanwhile, but votes and takes entries. */
  async replaceState(err: Error, through: number): Promise<boolean> {
    const { catalog, fetcher, group, log } = this.#context;
    for (const [attempt, pauseMs] of replacementPausesMs.entries()) {
      await this.pause(pauseMs);
      if (this.isClosed) return false;
      const { leader, members, role, self, stopped } = group().status();
      const others = members.filter(({ kind, name }) => name !== self && kind !== 'witness').map(({ name }) => name);
      if (stopped || others.length === 0) return false;
      if (attempt === 0)
        log.warn({ err }, 'an entry of the log cannot be applied here: all databases are fetched anew');
      // A leader that applies nothing answers no write.
      if (role === 'leader') await group().transferLeadership(undefined);
      // The leader may be stuck at the same entry, so every second attempt asks the others in turn.
      const from =
        attempt % 2 === 0 && leader !== undefined && leader !== self ? leader : others[(attempt >> 1) % others.length]!;
      fetcher.need({ from, atLeast: through, scope: 'changes', attemptsMax: 1 });
      await fetcher.idle();
      if (catalog.log.index >= through) return true;
    }
    return false;
  }

  /** Fetches a database whose copy here is odd, although every checksum fits. @throws TercetError `service_unavailable` */
  async refetch(name: string, from: string): Promise<void> {
    const { catalog, databases, fetcher, group } = this.#context;
    const replica = databases.get(name);
    const damaged = [...catalog.loggedNames()].flatMap(([reference, each]) => (each === name ? reference : []));
    if (group().status().role === 'leader') await group().transferLeadership(undefined);
    const { applied, role } = group().status();
    if (role === 'leader') throw failure('service_unavailable', 'It leads, and no other node has taken over.');
    fetcher.need({ from, atLeast: applied, scope: 'changes', damaged, attemptsMax: refetchAttemptsMax });
    await fetcher.idle();
    if (!replica.isRetired) throw failure('service_unavailable', `It could not fetch the database from ${from}.`);
  }

  async #repair(): Promise<void> {
    const { initMissingReplicas, group, log, fetcher } = this.#context;
    const found = this.#findDamaged();
    const names = found.map(([, name]) => name).join(', ');
    if (names !== this.#warnedNames && names !== '')
      log.warn({ databases: names }, 'databases are damaged or lacking here');
    this.#warnedNames = names;
    if (found.length === 0) return;
    if (group().status().role === 'leader' && (await initMissingReplicas?.()) === true) return;
    const damaged = found.map(([reference]) => reference);
    const { applied, leader, members, role } = group().status();
    // A node without peers has nowhere to fetch from: only a backup helps.
    if (members.length < 2 || leader === undefined) return;
    if (role === 'leader') {
      const outcome = await group().transferLeadership(undefined);
      log.warn(
        { outcome },
        'the disk damaged data of this leader: it asked another node to lead, to fetch the data from there',
      );
      return;
    }
    log.warn({ from: leader, databases: names }, 'databases that the disk damaged are fetched anew');
    fetcher.need({ from: leader, atLeast: applied, scope: 'changes', damaged });
    await fetcher.idle();
  }

  #findDamaged(): readonly (readonly [reference: number, name: string])[] {
    const { catalog, databases, store } = this.#context;
    const { keys } = store.damage();
    const { lackingContents } = catalog.log;
    if (keys.length + databases.namesNeedingBootstrap.size + lackingContents.size === 0) return [];
    const numbers = new Set(keys.map(databaseNumberOfKey));
    return [...catalog.loggedNames()].filter(
      ([reference, name]) =>
        numbers.has(databases.numberOf(name)) ||
        databases.namesNeedingBootstrap.has(name) ||
        lackingContents.has(reference),
    );
  }
}
