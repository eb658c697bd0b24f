/** The part of a database that only leaderless ones have: a hash tree, stamps, graves, quarantine. */

import type { Digest, Revision } from '../../document/graph/revision.ts';
import type { RevisionGraph } from '../../document/graph/revision-graph.ts';
import { assert, failure } from '../../errors/errors.ts';
import type { Grave } from '../../leaderless/core/graves.ts';
import { idDigestOf } from '../../leaderless/core/hash-buckets.ts';
import type { LeaderlessSettings } from '../../leaderless/core/leaderless-settings.ts';
import type { Clock } from '../../runtime/ports.ts';
import { unlessLost } from '../../store/changed-on-disk.ts';
import { type DatabaseKeys, keyKinds } from '../../store/keys.ts';
import type { Store } from '../../store/store.ts';
import type { Database } from '../database.ts';
import type { EditOutcome } from '../model.ts';
import type { DocumentContext } from '../reading/reads.ts';
import { applyAccepted } from '../writing/apply.ts';
import type { Turn } from '../writing/turn.ts';
import { inTurns, whileRoom } from '../writing/turn-cost.ts';
import { applyBurial, applyForgetting } from './forgetting.ts';
import { decodeGrave } from './graves.ts';
import type { HashTree } from './hash-tree.ts';
import { type LeaderlessCounters, LeaderlessTurn, type LeaderlessTurnContext } from './leaderless-turn.ts';
import { decodeQuarantined, listQuarantine, type QuarantinedRevision } from './quarantine.ts';
import { type TombstoneQuery, type Tombstones, tombstonesIn } from './tombstones.ts';

export interface LeaderlessOptions {
  /** The name of this node, for the stamps that it makes: at most 255 ASCII characters. */
  readonly node: string;
  /** The present rule for siblings. */
  readonly resolver: () => LeaderlessSettings['resolver'];
}

interface LeaderlessContext {
  readonly store: Store;
  readonly keys: DatabaseKeys;
  readonly digest: Digest;
  readonly clock: Clock;
}

/** Names a revision of a document. */
export interface NamedRevision {
  readonly id: string;
  readonly revision: Revision;
}

export const treeIsBeingBuilt = 'The Merkle tree of the replica is still being built.';

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** The number of documents that are changed in one turn, so that large tasks do not delay other writes. */
const documentsPerTask = 250;

export class LeaderlessPart {
  /** The hash tree, for comparing replicas. */
  readonly tree: HashTree;
  readonly #context: LeaderlessContext;
  readonly #database: Database;
  readonly #turnContext: LeaderlessTurnContext;

  constructor(context: LeaderlessContext, options: LeaderlessOptions, tree: HashTree, database: Database) {
    this.#context = context;
    this.#database = database;
    this.tree = tree;
    const { clock, digest, keys, store } = context;
    const { node, resolver } = options;
    this.#turnContext = { store, keys, digest, tree, node, resolver, nowMs: () => clock.now() };
  }

  /** Reads the committed state; for whole-documents.ts and joined-reads.ts. */
  get committed(): DocumentContext {
    return this.#context;
  }

  /** Whether the hash tree is still being built, because the database had another strategy. */
  get isTreeStale(): boolean {
    return this.#database.counters.leaderless?.isTreeStale === true;
  }

  /** This part of a turn, for the database. */
  begin(counters: LeaderlessCounters | undefined): LeaderlessTurn {
    return new LeaderlessTurn(this.#turnContext, counters);
  }

  /** The graph of a forgotten document. */
  grave(id: string): RevisionGraph | undefined {
    if (this.counts().graves === 0) return undefined;
    const { digest, keys, store } = this.#context;
    const record = store.get(keys.grave(idDigestOf(id, digest)));
    return record && decodeGrave(record);
  }

  /** The `since` of the last call of {@link noteWhole} on this disk; undefined when there was none. */
  wholeSince(): string | undefined {
    const { keys, store } = this.#context;
    const note = unlessLost(() => store.get(keys.single(keyKinds.whole)));
    return note && decoder.decode(note);
  }

  /**
   * Records that this replica has everything that the others have. `since` names the event after which it was filled: an
   * empty text for a lost disk, otherwise the moment at which it became an owner. Resolves once that is durable.
   */
  noteWhole(since: string): Promise<void> {
    const key = this.#context.keys.single(keyKinds.whole);
    return this.#database.submit((turn) => turn.add({ kind: 'put', key, value: encoder.encode(since) }));
  }

  /** The number of graves, and the number and size of revisions in quarantine. */
  counts(): Pick<LeaderlessCounters, 'graves' | 'quarantined' | 'quarantinedBytes'> {
    return this.#database.counters.leaderless ?? { graves: 0, quarantined: 0, quarantinedBytes: 0 };
  }

  /** Deleted documents in a part of the changes feed. */
  tombstones(query: TombstoneQuery): Promise<Tombstones> {
    return tombstonesIn(this.#context, query);
  }

  /**
   * Forgets deleted documents that have no other leaves than the given ones, and leaves graves, so that the hash tree
   * stays the same. The caller must know that every replica has these tombstones. Returns the ids of the forgotten
   * documents.
   */
  async forgetTombstones(dead: ReadonlyMap<string, readonly Revision[]>): Promise<string[]> {
    const forget = (turn: Turn, [id, leaves]: readonly [string, readonly Revision[]]) =>
      applyForgetting(turn, id, leaves) ? [id] : [];
    return (await this.#inTasks([...dead], forget)).flat();
  }

  /**
   * Takes over graves of another replica, as its `tree.entries()` gives them. A live document that was not made from the
   * tombstones goes to quarantine. Returns how many such documents stay because quarantine is full.
   */
  async bury(graves: readonly Pick<Grave, 'idDigest' | 'graph'>[]): Promise<number> {
    if (this.isTreeStale) throw failure('service_unavailable', treeIsBeingBuilt);
    const buried = [];
    for (const { graph, idDigest } of graves) buried.push({ graph, idDigest, id: await this.tree.idOf(idDigest) });
    const outcomes = await this.#inTasks(buried, applyBurial);
    return outcomes.filter((outcome) => outcome === 'full').length;
  }

  /** Revisions in quarantine, in the order of ids and revisions; after `start` if it is given. */
  quarantine(limit: number, start?: NamedRevision): Promise<QuarantinedRevision[]> {
    return listQuarantine(this.#context, limit, start);
  }

  quarantined({ id, revision }: NamedRevision): QuarantinedRevision | undefined {
    const { keys, store } = this.#context;
    const key = keys.quarantined(id, revision);
    const record = store.get(key);
    return record && decodeQuarantined(key, record);
  }

  /**
   * Accepts revisions from quarantine. Each joins its document, merged with the tombstones that it was not made from. An
   * outcome names the resulting revision, or is `not_found`.
   */
  acceptQuarantined(revisions: readonly NamedRevision[]): Promise<EditOutcome[]> {
    return this.#inTasks(revisions, (turn, named) => applyAccepted(turn, named, this.#database.applySettings()));
  }

  /** Deletes revisions from quarantine. False for those that were not there. */
  discardQuarantined(revisions: readonly NamedRevision[]): Promise<boolean[]> {
    return this.#inTasks(revisions, (turn, { id, revision }) =>
      turn.leaderless === undefined ? false : turn.leaderless.quarantine.remove(id, revision),
    );
  }

  async #inTasks<Item, Result>(items: readonly Item[], work: (turn: Turn, item: Item) => Result): Promise<Result[]> {
    const results: Result[] = [];
    for (let at = 0; at < items.length; at += documentsPerTask) {
      const part = items.slice(at, at + documentsPerTask);
      const takeSome = (rest: readonly Item[]) =>
        this.#database.submit((turn) => Array.from(whileRoom(turn, rest), (item) => work(turn, item)));
      results.push(...(await inTurns(part, takeSome)));
    }
    return results;
  }
}

/** The committed state of a leaderless database; see {@link LeaderlessPart.committed}. */
export function committedOf({ leaderless }: { readonly leaderless: LeaderlessPart | undefined }): DocumentContext {
  assert(leaderless !== undefined, 'the database is leaderless');
  return leaderless.committed;
}
