/**
 * Fetches a state from the leader when its log no longer reaches back to this node.
 *
 *     the core needs it ─► open ─► pieces ─► missing contents ─► nothing is applied ─► one batch ─► the core goes on
 *                           ▲                                                            │
 *                           └──────────────── failed: once more, from the start ◄────────┘
 *
 * 1. One batch exchanges the state in use for another one, together with the applied index and the core's log. So nobody can read
 *    a mixture of the two or build upon it, not even after a crash. Nothing has to be remembered for a restart: a core that is
 *    still behind asks again.
 * 2. Changes fit only the state they were asked for. If entries were applied since, the fetch starts again.
 *
 * Left out: resuming a transfer that broke off half-way. The next one begins with the present state of this node, as the first
 * did.
 */

import type { Databases } from '../../database/databases.ts';
import { failure } from '../../errors/errors.ts';
import { type PeerRequester, requestPeer, type TypedMessage } from '../../peers/typed-requests.ts';
import { BackgroundTask } from '../../runtime/background-task.ts';
import type { Log } from '../../runtime/log.ts';
import type { Clock } from '../../runtime/ports.ts';
import { unlessAborted } from '../../runtime/within.ts';
import { DatabaseKeys } from '../../store/keys.ts';
import type { Store } from '../../store/store.ts';
import type { AppliedLog } from '../catalog/applied-log.ts';
import type { GroupContent } from '../catalog/group-content.ts';
import type { Group, StateNeed } from '../group/group.ts';
import type { Arrangement, Arrival } from './arrangement.ts';
import { countersOf } from './changes.ts';
import { type DatabasePosition, decodePiece, type OpenedState, openedStateShape, type StateRequest } from './codec.ts';
import { StateDraft } from './draft.ts';

export interface StateTargetContext {
  readonly store: Store;
  readonly databases: Databases;
  readonly catalog: GroupContent;
  /** Runs work while nothing changes the databases of this node. Default: while no entries of the group are applied. */
  readonly alone?: AppliedLog['alone'];
  /** Decides which databases take the place of those that are here. */
  readonly arrange: (arrival: Arrival) => Promise<Arrangement>;
  readonly group: () => Pick<Group, 'installState' | 'statePoint' | 'status'>;
  readonly transport: PeerRequester;
  readonly message: TypedMessage<StateRequest, Uint8Array>;
  readonly clock: Clock;
  readonly log: Log;
}

interface FetchedDraft {
  /** Runs work while no entries are applied. */
  readonly alone: AppliedLog['alone'];
  /** The last entry that was applied when the draft was begun. The draft fits only the state of that moment. */
  readonly basis: number;
  readonly opened: OpenedState;
  readonly draft: StateDraft;
}

/** The other node may need long to gather the changes. */
const openMsMax = 120_000;
/** The next pieces are fetched while earlier ones go to the disk. */
const piecesStoredAtOnce = 4;
const retryMs = 250;
/** After so many attempts the target waits until the core asks again. */
const attemptsMax = 40;

export class StateTarget extends BackgroundTask {
  readonly #context: StateTargetContext;
  #need: StateNeed | undefined;

  constructor(context: StateTargetContext) {
    const onFailure = (err: unknown) => context.log.error({ err }, 'a defect in fetching the state of the group');
    super({ clock: context.clock, run: () => this.#run(), onFailure });
    this.#context = context;
  }

  /** Fetches a state. A later need replaces one that is not met yet, unless both are the same. */
  need(need: StateNeed): void {
    if (this.#need?.from !== need.from || this.#need.scope !== need.scope) this.#need = need;
    this.wake();
  }

  async #run(): Promise<void> {
    const { log } = this.#context;
    for (let attempt = 1; attempt <= attemptsMax; attempt += 1) {
      const need = this.#need;
      if (need === undefined || this.isClosed) break;
      try {
        await this.#fetch(need);
        // If this state was not enough, the core asks again.
        this.#need = undefined;
      } catch (cause) {
        log.warn({ err: cause, from: need.from, attempt }, 'the state of the group could not be fetched');
        await this.pause(retryMs);
      }
    }
    this.#need = undefined;
  }

  /** A repair holds entries up until the whole state is here, so that few of them meet damaged data. */
  #fetch(need: StateNeed): Promise<void> {
    const { catalog, alone = (work) => catalog.log.alone(work) } = this.#context;
    if (need.damaged === undefined) return this.#fetchState(need, alone);
    return alone(() => this.#fetchState(need, (work) => work()));
  }

  async #fetchState(need: StateNeed, alone: AppliedLog['alone']): Promise<void> {
    const { catalog, databases, log, store } = this.#context;
    // This node was fenced or taken in again meanwhile: the core asks for the state that it needs now.
    if (need.scope !== this.#scopeNeeded()) return;
    const basis = catalog.log.index;
    // Another leader's log may have reached back far enough in the meantime.
    const { damaged = [] } = need;
    if (need.scope === 'changes' && damaged.length === 0 && basis >= need.atLeast) return;
    const have = need.scope === 'whole' ? [] : this.#positions(damaged);
    const open: StateRequest = { op: 'open', atLeast: damaged.length === 0 ? need.atLeast : basis, have };
    const opening = { ...this.#context.message, response: openedStateShape, timeoutMs: openMsMax };
    const opened = await this.#ask(need.from, opening, open);
    const draft = new StateDraft({ store, databases, catalog });
    try {
      await draft.begin(opened.databases);
      await this.#receive(need.from, opened, draft);
      await this.#install(need, { alone, basis, opened, draft });
    } catch (cause) {
      draft.abandon();
      throw cause;
    }
    const { index } = opened.point;
    log.info({ from: need.from, basis, index }, 'fetched the state of the group');
  }

  /**
   * The scope that the core needs now. The data of a fenced node is not part of the group's, and a witness has none: both need
   * the whole state.
   */
  #scopeNeeded(): StateNeed['scope'] {
    const { fencedOut, id, members } = this.#context.group().status();
    const isWitness = members.some((member) => member.id === id && member.kind === 'witness');
    return fencedOut || isWitness ? 'whole' : 'changes';
  }

  #positions(damaged: readonly number[]): DatabasePosition[] {
    const { catalog, databases, store } = this.#context;
    const known = [...catalog.loggedNames()].filter(
      ([reference, name]) => !damaged.includes(reference) && !databases.lacking.has(name),
    );
    return known.map(([reference, name]) => {
      const keys = new DatabaseKeys(databases.numberOf(name));
      const { lastSequence, purgeSequence } = countersOf(store, keys);
      return { reference, sequence: lastSequence, purgeSequence };
    });
  }

  async #receive(from: string, { session }: OpenedState, draft: StateDraft): Promise<void> {
    const { message } = this.#context;
    const storing: Promise<void>[] = [];
    try {
      for (let piece = 0; ; piece += 1) {
        const answer = await this.#ask(from, message, { op: 'next', session, piece });
        const { isLast, records } = decodePiece(answer);
        const stored = draft.take(records);
        stored.catch(() => undefined); // The error is thrown where `storing` is awaited.
        storing.push(stored);
        if (isLast) break;
        if (storing.length >= piecesStoredAtOnce) await storing.shift();
      }
      await Promise.all(storing);
    } finally {
      // A draft that is given up is swept, and no record may arrive behind the sweep.
      await Promise.allSettled(storing);
    }
    await draft.complete(async (reference, suffixes) => {
      const keys = suffixes.map((suffix) => Buffer.from(suffix).toString('hex'));
      return decodePiece(await this.#ask(from, message, { op: 'contents', reference, keys })).records;
    });
  }

  async #install({ damaged, scope }: StateNeed, { alone, basis, opened, draft }: FetchedDraft): Promise<void> {
    const { catalog, databases, group } = this.#context;
    const { point } = opened;
    await alone(async () => {
      if (catalog.log.index !== basis) throw new Error('entries were applied meanwhile');
      // Entries that are about to be applied belong to the old state, and must not follow the new one.
      const { applied, commit } = group().status();
      if (scope === 'whole' && commit > applied) throw new Error('not all is applied yet');
      const isNews = damaged === undefined ? point.index > basis : point.index >= basis;
      if (scope === 'changes' && !isNews) throw new Error('the state is older than what is here');
      const arranged = await this.#context.arrange({ scope, point, databases: draft.placed });
      let visible: (() => void) | undefined;
      const isDurable = await databases.exchange(arranged, async (operations) => {
        const batch = [
          ...operations,
          ...(await draft.operations()),
          ...arranged.operations(),
          catalog.log.operation(point),
        ];
        visible = await group().installState({ point, scope }, batch);
        return visible !== undefined;
      });
      if (!isDurable) throw new Error('the replica ended before the state was durable, or needs another one');
      catalog.stateInstalled(point.index);
      visible?.();
      arranged.installed();
    });
  }

  /** Rejects early when the target is closed. */
  async #ask<Got>(peer: string, message: TypedMessage<StateRequest, Got>, request: StateRequest) {
    const got = await unlessAborted(this.signal, () => requestPeer(this.#context.transport, peer, message, request));
    if (got === undefined) throw failure('service_unavailable', 'The node is closing.');
    return got;
  }
}
