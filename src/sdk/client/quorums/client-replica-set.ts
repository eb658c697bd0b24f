/** Tracks the replicas' latencies and running work for the leaderless quorum reads and writes that a client runs. */

import {
  type DocumentWithRevisionPath,
  hasTallies,
  type ReplicaHttpClient,
  type ReplicaLeafDocument,
} from './replica-http-client.ts';

/** The weight of earlier answers in a replica's usual time; the latest answer has the rest. */
const smoothingFactor = 0.7;
/** An answer is late after its replica's usual time multiplied by this. */
const lateFactor = 4;
const hedgeDelay = { msMin: 20, msMax: 250 };

/** A failure of one replica. The request may have succeeded all the same. */
export interface ReplicaCallFailure {
  readonly replica: string;
  readonly during: 'write' | 'read' | 'repair';
  readonly error: unknown;
}

export interface ClientReplicaSetOptions {
  readonly replicas: readonly ReplicaHttpClient[];
  readonly timeoutMs: number;
  readonly onFault: (fault: ReplicaCallFailure) => void;
}

export class ClientReplicaSet {
  readonly #replicas: ReadonlyMap<string, ReplicaHttpClient>;
  readonly #options: ClientReplicaSetOptions;
  /** The quickest replica is asked first, and when one is late, the next one is asked too. */
  readonly #usualMs = new Map<string, number>();
  readonly #background = new Set<Promise<void>>();

  constructor(options: ClientReplicaSetOptions) {
    this.#options = options;
    this.#replicas = new Map(options.replicas.map((replica) => [replica.name, replica]));
  }

  get names(): readonly string[] {
    return [...this.#replicas.keys()];
  }

  replica(name: string): ReplicaHttpClient {
    return this.#replicas.get(name)!;
  }

  /** The document with the contents of its attachments, which a read of leaves lacks, so that it can be sent on. */
  whole({ document, from }: ReplicaLeafDocument): Promise<DocumentWithRevisionPath> | DocumentWithRevisionPath {
    if (document._attachments === undefined && !hasTallies(document)) return document;
    return this.replica(from).revision(document._id, document._rev);
  }

  /** The quickest first. Replicas that were never asked come before them, so that their time becomes known. */
  inOrder(): readonly ReplicaHttpClient[] {
    const usual = ({ name }: ReplicaHttpClient) => this.#usualMs.get(name) ?? 0;
    return [...this.#replicas.values()].sort((a, b) => usual(a) - usual(b));
  }

  /** The time after which the answer of this replica is late. */
  patienceMs(name: string): number {
    const usual = this.#usualMs.get(name) ?? hedgeDelay.msMax;
    return Math.min(hedgeDelay.msMax, Math.max(hedgeDelay.msMin, usual * lateFactor));
  }

  /** Measures how long the replica takes to answer. After a failure it is asked last, until others take as long. */
  async timed<Answer>(name: string, answering: Promise<Answer>): Promise<Answer> {
    const startedAt = performance.now();
    try {
      const answer = await answering;
      const elapsedMs = performance.now() - startedAt;
      const usualMs = (this.#usualMs.get(name) ?? elapsedMs) * smoothingFactor + elapsedMs * (1 - smoothingFactor);
      const { kind } = (answer ?? {}) as { kind?: unknown };
      this.#usualMs.set(name, kind === 'refused' || kind === 'unknown' ? this.#options.timeoutMs : usualMs);
      return answer;
    } catch (error) {
      this.#usualMs.set(name, this.#options.timeoutMs);
      throw error;
    }
  }

  tellFault(fault: ReplicaCallFailure): void {
    this.#options.onFault(fault);
  }

  /** Runs work that continues after the caller has its answer. The work must not reject. */
  begin(work: Promise<void>): void {
    this.#background.add(work);
    void work.finally(() => this.#background.delete(work));
  }

  /** Resolves when no work is running. */
  async settled(): Promise<void> {
    while (this.#background.size > 0) await Promise.all(this.#background);
  }
}
