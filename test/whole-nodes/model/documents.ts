/**
 * What one database may contain, given the writes that people tried.
 *
 * Each edit keeps what its writer read, and adds a token of its own: a field, an attachment or a word such as `t17`. So a revision shows
 * which writes it contains, whatever merged it:
 *
 *     {t1} ──▶ {t1, t2} ──▶ deletion t4, which saw t1 and t2
 *          └─▶ {t1, t3}      t3 must stay. t2 may go, and {t1, t2} must not come back
 *
 * 1. An acknowledged edit is in a live leaf, unless a deletion that saw it may have happened.
 * 2. No revision ever shows a refused edit.
 * 3. No live leaf consists only of edits that an acknowledged deletion saw.
 * 4. An edit that a batch has shown is durable, so it counts as acknowledged.
 */

import { BrokenPromise, type Excuse } from './broken-promise.ts';

export interface Revision {
  readonly _id: string;
  readonly _rev?: string;
  readonly _attachments?: Readonly<Record<string, object>>;
  readonly [field: string]: unknown;
}

export interface Write {
  readonly token: string;
  readonly id: string;
  /** A `change` leaves no token in its document, and card.ts judges it. */
  readonly kind: 'edit' | 'deletion' | 'change';
  /** The tokens of the revision that the writer had read. */
  readonly seen: ReadonlySet<string>;
  /** `open`: the write may happen or not. */
  outcome: 'open' | 'acknowledged' | 'refused';
  readonly beganAtMs: number;
  /** When the outcome became known. */
  endedAtMs: number;
  /** The latest time at which a device's edit may count as made. */
  madeByMs?: number;
  /** A device merges the conflicts in which it has an edit. */
  isOfDevice?: boolean;
  /** Why the write may be lost, although it was acknowledged. */
  excuse?: Excuse | undefined;
}

/** As in `PUT /{db}/_replication`. */
export interface Replication {
  readonly strategy: 'single-leader' | 'multi-leader' | 'leaderless';
  readonly resolver: string;
  readonly ack?: string;
  readonly fields?: Readonly<Record<string, string>>;
}

export interface Ledger {
  readonly nowMs: () => number;
  readonly newToken: () => string;
  readonly count: (excuse: Excuse) => void;
}

export const clocksDifferMsMax = 1_000;

export function tokensOf({ _attachments = {}, text = '', ...fields }: Revision): string[] {
  const words = [...Object.keys(fields), ...Object.keys(_attachments), ...String(text).split(' ')];
  return words.filter((word) => /^t\d+$/.test(word));
}

export class Documents {
  /** All settings that the database has had, or may have got by a switch. */
  readonly replications: Replication[];
  /** The events that may have brought a purged revision back. */
  readonly oldRevisionsComeFrom = new Set<'restore' | 'set-back'>();
  readonly #name: string;
  readonly #ledger: Ledger;
  readonly #writes = new Map<string, Write>();
  readonly #shown = new Set<string>();
  readonly #shownInBatches = new Set<string>();
  /** The losses that are going on. They also excuse writes that begin meanwhile. */
  readonly #losses = new Set<(write: Write) => void>();

  constructor(name: string, replication: Replication, ledger: Ledger) {
    this.#name = name;
    this.replications = [replication];
    this.#ledger = ledger;
  }

  /** Whether a write may have been acknowledged while only one disk had it. */
  get trustsOneDisk(): boolean {
    return this.replications.some(({ ack, strategy }) => strategy === 'multi-leader' || ack === 'async');
  }

  begin(kind: Write['kind'], read: Revision): Write {
    const token = this.#ledger.newToken();
    const seen = new Set(tokensOf(read));
    const write: Write = {
      token,
      id: read._id,
      kind,
      seen,
      outcome: 'open',
      beganAtMs: this.#ledger.nowMs(),
      endedAtMs: Infinity,
    };
    this.#writes.set(token, write);
    for (const excuse of this.#losses) excuse(write);
    return write;
  }

  end(write: Write, outcome: Write['outcome']): void {
    if (write.outcome !== 'open' || outcome === 'open') return;
    write.outcome = outcome;
    write.endedAtMs = this.#ledger.nowMs();
    this.#checkRefused(write);
  }

  /** Excuses the loss of the chosen writes, also of those that begin until the returned function is called. */
  mayLose(excuse: Excuse, isChosen: (write: Write) => boolean): () => void {
    const excuseIfChosen = (write: Write) => {
      if (isChosen(write)) write.excuse ??= excuse;
    };
    this.#writes.forEach(excuseIfChosen);
    this.#losses.add(excuseIfChosen);
    return () => this.#losses.delete(excuseIfChosen);
  }

  /** Checks a revision that a node has shown. */
  see(revision: Revision): void {
    const tokens = tokensOf(revision);
    for (const [place, token] of tokens.entries()) {
      const write = this.#writes.get(token);
      if (write?.id !== revision._id || tokens.indexOf(token) !== place)
        throw new BrokenPromise(
          'contents stay as written',
          `${this.#name}/${revision._id} has ${token} twice, or nobody wrote it there: ${tokens}`,
        );
      this.#shown.add(token);
      this.#checkRefused(write);
    }
  }

  seeInBatch(revision: Revision): void {
    this.see(revision);
    for (const token of tokensOf(revision)) this.#shownInBatches.add(token);
  }

  /** Rule 4. It waits for the end of a run, because a refusal of such an edit must still break rule 2. */
  acknowledgeBatches(): void {
    for (const token of this.#shownInBatches) this.end(this.#writes.get(token)!, 'acknowledged');
  }

  /** Whether only a node can have joined the edits of a revision that {@link see} has passed. Live editors join their texts. */
  isMergedByNode(revision: Revision): boolean {
    const tokens = tokensOf(revision);
    const explains = ({ isOfDevice, seen, token }: Write) =>
      isOfDevice || tokens.every((each) => each === token || seen.has(each));
    if (tokens.length < 2 || revision.text !== undefined) return false;
    return !tokens.some((token) => explains(this.#writes.get(token)!));
  }

  /**
   * Checks the live leaves of the database.
   * @param sinceMs the leaves were read after this moment, so later writes may be missing
   * @param id the leaves are those of this document alone
   */
  judge(leaves: readonly Revision[], sinceMs = Infinity, id?: string): void {
    for (const leaf of leaves) this.see(leaf);
    const possible = [...this.#writes.values()].filter(
      ({ kind, outcome }) => kind !== 'change' && outcome !== 'refused',
    );
    for (const write of possible) {
      if (write.outcome !== 'acknowledged' || write.endedAtMs >= sinceMs || write.id !== (id ?? write.id)) continue;
      const others = possible.filter((other) => other.id === write.id);
      const live = leaves.filter(({ _id }) => _id === write.id).map(tokensOf);
      if (write.kind === 'deletion') this.#judgeDeletion(write, others, live);
      else this.#judgeEdit(write, others, live);
    }
  }

  #judgeEdit(edit: Write, others: readonly Write[], live: readonly string[][]): void {
    const { id, token } = edit;
    if (live.some((tokens) => tokens.includes(token))) return;
    if (others.some(({ kind, seen }) => kind === 'deletion' && seen.has(token))) return;
    const rivals = others.filter((other) => areConcurrent(other, edit));
    const hasLaterRival = rivals.some(({ endedAtMs }) => endedAtMs + clocksDifferMsMax >= edit.beganAtMs);
    const isOverruled = this.replications.some(
      ({ ack, resolver }) =>
        (resolver === 'last-write-wins' && hasLaterRival) || (ack === 'async' && rivals.length > 0),
    );
    const excuse = isOverruled ? 'a concurrent write won' : edit.excuse;
    if (excuse !== undefined) return this.#ledger.count(excuse);
    const detail = `${this.#name}/${id} lacks ${token}, and has ${JSON.stringify(live)}`;
    throw new BrokenPromise('acknowledged writes stay', detail);
  }

  #judgeDeletion(deletion: Write, others: readonly Write[], live: readonly string[][]): void {
    const { id, seen, token } = deletion;
    if (!live.some((tokens) => tokens.every((each) => seen.has(each)))) return;
    const resolves = this.replications.some(({ resolver }) => !['keep', 'siblings'].includes(resolver));
    const hadConflict = others.some((one) => others.some((other) => areConcurrent(one, other)));
    const isMerged = resolves && hadConflict;
    const excuse = deletion.excuse ?? (isMerged ? 'a merge outlived the deletion' : undefined);
    if (excuse !== undefined) return this.#ledger.count(excuse);
    const detail = `${this.#name}/${id} has ${JSON.stringify(live)}, although ${token} deleted ${[...seen]}`;
    throw new BrokenPromise('deleted revisions stay deleted', detail);
  }

  #checkRefused({ id, outcome, token }: Write): void {
    if (outcome === 'refused' && this.#shown.has(token))
      throw new BrokenPromise('refused writes do not appear', `${this.#name}/${id} has shown ${token}`);
  }
}

function areConcurrent(one: Write, other: Write): boolean {
  return one !== other && !one.seen.has(other.token) && !other.seen.has(one.token);
}
