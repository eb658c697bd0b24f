/**
 * `connectReplicas`, with which an app coordinates the quorums of a leaderless database itself: no node stands between
 * the client library and the replicas.
 *
 *   import { connectReplicas } from 'tercet/client';
 *
 *   const replicas = connectReplicas({ n1: 'http://10.0.0.1:5984', n2: 'http://10.0.0.2:5984', n3: 'http://10.0.0.3:5984' });
 *   const carts = replicas.database<{ items: string[] }>('carts', { r: 2, w: 2 });
 *   await carts.put({ _id: 'anna', items: ['bread'] }); // two of three have it
 *   const { document, siblings } = await carts.get('anna'); // the newest that two of three know, and what it conflicts with
 *
 * The client decides with the same code as the nodes (src/replication/leaderless). Unlike a node, it keeps no hint for a replica
 * that missed a write, because its memory is not durable. Read repair by clients and anti-entropy between the nodes
 * bring such a replica up to date.
 */

import { exactNumbersToDoubles } from '../../../core/document/json/exact-number.ts';
import type { LeaderlessSettings } from '../../../core/leaderless/leaderless-settings.ts';
import { majoritySizeOf } from '../../../core/replication/quorum.ts';
import { idAndRevisionOf } from '../input/id-and-revision.ts';
import { checkDocumentIsJson } from '../input/json-checks.ts';
import { extractUrlCredentials, refuseMisplacedOptions } from '../input/options.ts';
import { excludeFromProxies } from '../reactive-proxies.ts';
import { JsonHttpClient } from '../requests/json-http-client.ts';
import { timerMsMax } from '../requests/waiting.ts';
import type { ClientOptions, Stored, Written } from '../types/client-types.ts';
import { ClientReplicaSet, type ReplicaCallFailure } from './client-replica-set.ts';
import { type DocumentToWrite, ReplicaHttpClient, type ReplicaLeafDocument } from './replica-http-client.ts';
import { readFromReplicas } from './replica-read.ts';
import { type ClientQuorumWriteResult, writeToReplicas } from './replica-write.ts';

export interface ClientQuorumSettings {
  /** The number of replicas that must answer a read; default a majority. */
  readonly r?: number;
  /** The number of replicas that must have a write on disk; default a majority. */
  readonly w?: number;
  /** Default `async`. */
  readonly readRepair?: LeaderlessSettings['readRepair'];
  /** A replica that has not answered after this time counts as failed; default 5,000. */
  readonly timeoutMs?: number;
  /** Called for each replica that fails, even when the request succeeds. */
  readonly onFault?: (fault: ReplicaCallFailure) => void;
}

export interface ClientQuorumReadResult<Body> {
  /** The winner; undefined when there is none or it is deleted. */
  readonly document: (Body & Stored) | undefined;
  /** Documents that were written concurrently with the winner and are not merged yet, best first. */
  readonly siblings: readonly (Body & Stored)[];
  /** The replicas that answered: R of them or more. */
  readonly from: readonly string[];
  /** The replicas that lacked a revision. It is being sent to them; with blocking repair they have it already. */
  readonly repaired: readonly string[];
}

type JsonOptions = Pick<ClientOptions, 'exactNumbers' | 'strictJson'>;

const timeoutMsDefault = 5_000;

/**
 * The N replicas of leaderless databases, by names of your choice. It opens no connection before the first call.
 * @example const carts = connectReplicas({ n1: url1, n2: url2, n3: url3 }).database('carts', { r: 2, w: 2 });
 */
export function connectReplicas(
  urls: Readonly<Record<string, string>>,
  options: Pick<ClientOptions, 'credentials' | 'exactNumbers' | 'fetch' | 'headers' | 'strictJson' | 'token'> = {},
): ReplicasClient {
  refuseMisplacedOptions(options, 'credentials token exactNumbers strictJson fetch headers');
  const [bare, signed] = extractUrlCredentials(Object.values(urls), options);
  if (bare.length === 0) throw new RangeError('There must be a replica.');
  // A document that is read from one replica may be written to another one, so its numbers must stay exact.
  const exact = { ...signed, exactNumbers: true };
  const requests = new Map(Object.keys(urls).map((name, at) => [name, new JsonHttpClient(bare[at]!, exact)]));
  return new ReplicasClient(requests, signed);
}

/** The owners of leaderless databases, as {@link connectReplicas} gives them. */
class ReplicasClient {
  readonly #requests: ReadonlyMap<string, JsonHttpClient>;
  readonly #json: JsonOptions;

  /** Use {@link connectReplicas}. */
  constructor(requests: ReadonlyMap<string, JsonHttpClient>, json: JsonOptions) {
    excludeFromProxies(this);
    this.#requests = requests;
    this.#json = json;
  }

  /**
   * The database with this name. It must be leaderless, and these nodes must be its owners.
   * @example const carts = replicas.database<Cart>('carts', { r: 2, w: 2 });
   */
  database<Body extends object = Record<string, unknown>>(
    name: string,
    settings: ClientQuorumSettings = {},
  ): ReplicatedDatabase<Body> {
    refuseMisplacedOptions(settings, 'r w readRepair timeoutMs onFault');
    const { onFault = () => undefined } = settings;
    const timeoutMs = Math.min(settings.timeoutMs ?? timeoutMsDefault, timerMsMax);
    const replicas = [...this.#requests].map(
      ([replica, requests]) => new ReplicaHttpClient({ name: replica, requests, database: name, timeoutMs }),
    );
    const replicaSet = new ClientReplicaSet({ replicas, timeoutMs, onFault });
    return new ReplicatedDatabase<Body>(replicaSet, settings, this.#json);
  }
}

/** A leaderless database whose quorums and read repair this client runs. It keeps no hints for an owner that misses a write. */
class ReplicatedDatabase<Body extends object> {
  readonly #replicaSet: ClientReplicaSet;
  readonly #json: JsonOptions;
  readonly #settings: Required<Pick<ClientQuorumSettings, 'r' | 'w' | 'readRepair'>>;

  /** Use {@link ReplicasClient.database}. */
  constructor(replicaSet: ClientReplicaSet, { r, w, readRepair = 'async' }: ClientQuorumSettings, json: JsonOptions) {
    excludeFromProxies(this);
    this.#replicaSet = replicaSet;
    this.#json = json;
    const majority = majoritySizeOf(replicaSet.names.length);
    this.#settings = { r: r ?? majority, w: w ?? majority, readRepair };
    this.#checkQuorum('r', this.#settings.r);
    this.#checkQuorum('w', this.#settings.w);
  }

  /**
   * Writes a new document, or a new revision of the one that `_rev` names. A new document gets a sibling with the same content if the
   * first owner is late, and only one of the asked owners knows that the id was once deleted.
   * @throws RequestError 409 `conflict`, when a replica has a newer revision
   * @throws QuorumError when fewer than W replicas have the write
   * @example await carts.put({ _id: 'anna', items: ['bread'] }, { w: 3 });
   */
  put(document: Body & DocumentToWrite, options: { readonly w?: number } = {}): Promise<ClientQuorumWriteResult> {
    return this.#write(document, this.#requestedQuorum('w', options));
  }

  /**
   * Deletes a revision: the winner, or a sibling that is no longer needed. @throws the errors of {@link put}
   * @example await carts.remove(sibling);
   */
  remove(document: Stored | Written, options: { readonly w?: number } = {}): Promise<ClientQuorumWriteResult> {
    const deletion = { ...idAndRevisionOf(document), _deleted: true };
    return this.#write(deletion, this.#requestedQuorum('w', options));
  }

  /**
   * The newest revision that R replicas know. @throws QuorumError `unreached` when fewer than R answer
   * @example const { document, siblings } = await carts.get('anna');
   */
  async get(id: string, options: { readonly r?: number } = {}): Promise<ClientQuorumReadResult<Body>> {
    const { readRepair } = this.#settings;
    const readOptions = { r: this.#requestedQuorum('r', options), readRepair };
    const { leaves, from, repaired } = await readFromReplicas(this.#replicaSet, id, readOptions);
    const [winner, ...siblings] = leaves.filter(({ deleted }) => !deleted);
    return {
      document: winner && this.#toPublicDocument(winner),
      siblings: siblings.map((sibling) => this.#toPublicDocument(sibling)),
      from,
      repaired,
    };
  }

  /**
   * Resolves when the work behind answered calls is over: writes beyond W, and repairs.
   * @example await carts.settled();
   */
  settled(): Promise<void> {
    return this.#replicaSet.settled();
  }

  async #write(edit: DocumentToWrite, w: number): Promise<ClientQuorumWriteResult> {
    checkDocumentIsJson(edit, this.#json);
    return writeToReplicas(this.#replicaSet, edit, w);
  }

  #requestedQuorum(name: 'r' | 'w', options: Pick<ClientQuorumSettings, 'r' | 'w'>): number {
    refuseMisplacedOptions(options, name);
    return this.#checkQuorum(name, options[name] ?? this.#settings[name]);
  }

  #checkQuorum(name: 'r' | 'w', count: number): number {
    const n = this.#replicaSet.names.length;
    if (Number.isSafeInteger(count) && count >= 1 && count <= n) return count;
    throw new RangeError(`${name} must be a whole number from 1 to ${n}.`);
  }

  #toPublicDocument({ document }: ReplicaLeafDocument): Body & Stored {
    const { _revisions, _stamp, ...fields } = document;
    return (this.#json.exactNumbers === true ? fields : exactNumbersToDoubles(fields)) as Body & Stored;
  }
}
