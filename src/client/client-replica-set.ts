/** Tracks the replicas' latencies and running work for the leaderless quorum reads and writes that a client runs. */

import type { DocumentWithHistory, ReplicaHttpClient, ReplicaLeafDocument } from './replica-http-client.ts';

/** The weight of earlier answers in a replica's usual time; the latest answer has the rest. */
const smoothingFactor = 0.7;
/** An answer is late after its replica's usual time multiplied by this. */
const lateFactor = 4;
const hedgeDelay = { msMin: 20, msMax: 250 };

/** A failure of one replica. The request may have succeeded all the same. */
export interface ReplicaFault {
  readonly replica: string;
  readonly during: 'write' | 'read' | 'repair';
  readonly error: unknown;
}

export interface ClientReplicaSetOptions {
  readonly replicas: readonly ReplicaHttpClient[];
  readonly timeoutMs: number;
  readonly onFault: (fault: ReplicaFault) => void;
}

export class ClientReplicaSet {
  readonly #replicas: ReadonlyMap<string, ReplicaHttpClient>;
  readonly #options: ClientReplicaSetOptions;
  readonly #latencies = new ReplicaLatencies();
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

  /**
   * The document in a form that can be sent on. A read shows attachments without their contents, so the revision is
   * read again.
   */
  whole({ document, from }: ReplicaLeafDocument): Promise<DocumentWithHistory> | DocumentWithHistory {
    if (document._attachments === undefined) return document;
    return this.replica(from).revision(document._id, document._rev);
  }

  /** The replicas, the quickest first. */
  inOrder(): readonly ReplicaHttpClient[] {
    return this.#latencies.inOrder(this.names).map((name) => this.replica(name));
  }

  patienceMs(name: string): number {
    return this.#latencies.hedgeDelayMs(name);
  }

  /** Measures how long the replica takes to answer. An answer that reports a failure counts as a failure. */
  async timed<Answer>(name: string, answering: Promise<Answer>): Promise<Answer> {
    const startedAt = performance.now();
    const hasFailed = (kind: unknown) => kind === 'refused' || kind === 'unknown';
    try {
      const answer = await answering;
      if (hasFailed((answer as { kind?: unknown } | undefined)?.kind))
        this.#latencies.failed(name, this.#options.timeoutMs);
      else this.#latencies.answered(name, performance.now() - startedAt);
      return answer;
    } catch (error) {
      this.#latencies.failed(name, this.#options.timeoutMs);
      throw error;
    }
  }

  tellFault(fault: ReplicaFault): void {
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

/** How quickly replicas answer. The quickest is asked first, and when one is late, the next one is asked too. */
class ReplicaLatencies {
  readonly #usualMs = new Map<string, number>();

  answered(name: string, elapsedMs: number): void {
    const before = this.#usualMs.get(name) ?? elapsedMs;
    this.#usualMs.set(name, before * smoothingFactor + elapsedMs * (1 - smoothingFactor));
  }

  /** After a failure the replica is asked last, until others take as long. */
  failed(name: string, timeoutMs: number): void {
    this.#usualMs.set(name, timeoutMs);
  }

  /** The quickest first. Replicas that were never asked come before them, so that their time becomes known. */
  inOrder(names: readonly string[]): readonly string[] {
    const usual = (name: string) => this.#usualMs.get(name) ?? 0;
    return names.toSorted((a, b) => usual(a) - usual(b));
  }

  hedgeDelayMs(name: string): number {
    const usual = this.#usualMs.get(name) ?? hedgeDelay.msMax;
    return Math.min(hedgeDelay.msMax, Math.max(hedgeDelay.msMin, usual * lateFactor));
  }
}
