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
 *
 * An excuse covers one write, and needs evidence about that write. A missing token is no evidence that two writes were concurrent,
 * because the writer after a loss misses a token too. So the model also asks contact.ts what each writer must have known.
 */

import { BrokenPromise, type Excuse } from './broken-promise.ts';
import { type Contact, copyMsMax } from './contact.ts';
import { SettingsHistory } from './settings.ts';

export interface Revision {
  readonly _id: string;
  readonly _rev?: string;
  readonly _attachments?: Readonly<Record<string, object>>;
  readonly [field: string]: unknown;
}

/** As a read with `revs=true` gives it. */
export interface LeafWithHistory extends Revision {
  readonly _rev: string;
  readonly _revisions: { readonly start: number; readonly ids: readonly string[] };
}

export interface Write {
  readonly token: string;
  readonly id: string;
  /** A `change` leaves no token in its document, so its step judges it, as by card.ts or task.ts. */
  readonly kind: 'edit' | 'deletion' | 'change';
  /** The revision that the writer had read, and its tokens. */
  readonly read: Revision;
  readonly seen: ReadonlySet<string>;
  /** The writer's replica had all writes that were acknowledged before this moment. */
  readonly knownUntilMs: number;
  /** The write has met no settings that were replaced before this moment. */
  readonly settingsSinceMs: number;
  /** `open`: the write may happen or not. */
  outcome: 'open' | 'acknowledged' | 'refused';
  readonly beganAtMs: number;
  /** When the outcome became known. */
  endedAtMs: number;
  /** The latest time at which a device's edit may count as made. */
  madeByMs?: number;
  /** A device merges the conflicts in which it has an edit. */
  isOfDevice?: boolean;
  /** PouchDB does not say whether it deletes a document or a side. */
  isOfPouchDb?: boolean;
  /** The deletion is a `remove`, which also ends the sides that lose. */
  endsAllSides?: boolean;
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
  readonly contact: Contact;
  readonly nowMs: () => number;
  readonly newToken: () => string;
  readonly count: (excuse: Excuse) => void;
}

export const clocksDifferMsMax = 1_000;
export const tombstoneHorizonMs = 30 * 86_400_000;

const trustsOneDisk = ({ ack, strategy }: Replication) => strategy === 'multi-leader' || ack === 'async';
const discards = ({ resolver }: Replication) => resolver === 'last-write-wins';
const merges = ({ resolver }: Replication) => resolver === 'merge' || resolver === 'text';
const resolves = (replication: Replication) => discards(replication) || merges(replication);

export function tokensOf({ _attachments = {}, text = '', ...fields }: Revision): string[] {
  const words = [...Object.keys(fields), ...Object.keys(_attachments), ...String(text).split(' ')];
  return words.filter((word) => /^t\d+$/.test(word));
}

/** Only an edit leaves a token, by which a revision shows it. */
export function mayContain(revision: Revision, { id, kind, token }: Write): boolean {
  return revision._id === id && (kind !== 'edit' || tokensOf(revision).includes(token));
}

/** The leaf's revision, and then its ancestors. */
export function historyOf({ _revisions: { ids, start } }: LeafWithHistory): string[] {
  return ids.map((digest, back) => `${start - back}-${digest}`);
}

/** A purge takes the edits in a leaf, and the deletions of its ancestors. */
function isPurgedWith(leaves: readonly LeafWithHistory[], { id, kind, read, token }: Write): boolean {
  const has = (leaf: LeafWithHistory) =>
    kind === 'deletion' ? historyOf(leaf).includes(read._rev!, 1) : tokensOf(leaf).includes(token);
  return leaves.some((leaf) => leaf._id === id && has(leaf));
}

export class Documents {
  readonly settings: SettingsHistory;
  readonly hasFields: boolean;
  /** The events that may have brought a purged revision back. */
  readonly oldRevisionsComeFrom = new Set<'restore' | 'set-back'>();
  readonly #name: string;
  readonly #ledger: Ledger;
  readonly #writes = new Map<string, Write>();
  readonly #shown = new Set<string>();
  readonly #shownInBatches = new Set<string>();
  /** The losses that are going on. They also excuse writes that begin meanwhile. */
  readonly #losses = new Set<(write: Write) => void>();
  /** The leaves of each purge that has no answer yet. Their documents are judged later. */
  readonly #purging = new Set<readonly LeafWithHistory[]>();

  constructor(name: string, replication: Replication, ledger: Ledger) {
    this.#name = name;
    this.settings = new SettingsHistory(replication, ledger.nowMs);
    this.hasFields = replication.fields !== undefined;
    this.#ledger = ledger;
  }

  get isLinearizable(): boolean {
    return this.settings.between(0).every(({ ack, strategy }) => strategy === 'single-leader' && ack !== 'async');
  }

  /** A read at a node shows the writes that were acknowledged before this moment. */
  get shownUntilMs(): number {
    return this.isLinearizable ? this.#ledger.nowMs() : this.#ledger.contact.shownUntilMs;
  }

  /** @param knownUntilMs the default fits a writer who has just read at a node */
  begin(kind: Write['kind'], read: Revision, knownUntilMs = this.#ledger.contact.shownUntilMs): Write {
    const token = this.#ledger.newToken();
    const seen = new Set(tokensOf(read));
    const write: Write = {
      token,
      id: read._id,
      kind,
      read,
      seen,
      knownUntilMs,
      settingsSinceMs: this.#ledger.contact.settingsKnownUntilMs,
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

  /** @returns a function that takes the leaves which may be gone, according to the answer */
  beginPurge(leaves: readonly LeafWithHistory[]): (purged: readonly LeafWithHistory[]) => void {
    this.#purging.add(leaves);
    return (purged) => {
      this.#purging.delete(leaves);
      this.mayLose('the document was purged', (write) => isPurgedWith(purged, write))();
    };
  }

  /** A disk is gone, which may have had the only copy of the chosen writes. */
  loseDisk(excuse: Excuse, isChosen: (write: Write) => boolean): void {
    this.mayLose(excuse, (write) => isChosen(write) && this.#settingsOf(write).some(trustsOneDisk))();
    // A write without an answer may have been on one disk only, in every strategy.
    for (const write of this.#writes.values()) if (isChosen(write)) this.#shownInBatches.delete(write.token);
  }

  /** Excuses the edits in this revision. Leaderless replicas may hold it back only if they have forgotten a deletion of its document. */
  seeInQuarantine(revision: Revision): void {
    this.checkQuarantined(revision);
    this.mayLose('the edit waits in quarantine', (write) => write.kind !== 'deletion' && mayContain(revision, write))();
  }

  /** Whether leaderless replicas may have forgotten a deletion of the document. */
  hasOldDeletion(_id: string): boolean {
    const horizonMs = this.#ledger.nowMs() - tombstoneHorizonMs;
    const mayBeForgotten = ({ beganAtMs, id, kind, outcome }: Write) =>
      id === _id && kind !== 'edit' && outcome !== 'refused' && beganAtMs < horizonMs;
    return [...this.#writes.values()].some(mayBeForgotten);
  }

  checkQuarantined({ _id, _rev }: Revision): void {
    if (this.hasOldDeletion(_id)) return;
    const detail = `${this.#name}/${_id} ${_rev} is in quarantine, although no deletion of it is old`;
    throw new BrokenPromise('acknowledged writes stay', detail);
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
      if ([...this.#purging].flat().some(({ _id }) => _id === write.id)) continue;
      const others = possible.filter((other) => other.id === write.id);
      const live = leaves.filter(({ _id }) => _id === write.id);
      if (write.kind === 'deletion') this.#judgeDeletion(write, others, live);
      else this.#judgeEdit(write, others, live.map(tokensOf), sinceMs);
    }
  }

  #judgeEdit(edit: Write, others: readonly Write[], live: readonly string[][], sinceMs: number): void {
    const { id, token } = edit;
    const stayedOrWasDeleted = (write: Write) =>
      live.flat().includes(write.token) ||
      others.some(({ kind, seen }) => kind === 'deletion' && seen.has(write.token));
    if (stayedOrWasDeleted(edit)) return;
    const winners = others.filter(
      (each) => each.kind === 'deletion' || stayedOrWasDeleted(each) || each.excuse !== undefined,
    );
    // A rule discards whole revisions, so it cannot keep a later edit without the edits that this one saw.
    const hasLiveSuccessor = live.flat().some((each) => this.#writes.get(each)!.seen.has(token));
    const isOverruled =
      !hasLiveSuccessor && winners.some((rival) => areConcurrent(edit, rival, others) && this.mayOverrule(rival, edit));
    const excuse = isOverruled ? 'a concurrent write won' : edit.excuse;
    if (excuse !== undefined) return this.#ledger.count(excuse);
    if (this.#mayBeLate(edit) && this.#ledger.contact.handedBackAtMs >= sinceMs)
      return this.#ledger.count('the former leader had not returned');
    const detail = `${this.#name}/${id} lacks ${token}, and has ${JSON.stringify(live)}`;
    throw new BrokenPromise('acknowledged writes stay', detail);
  }

  /** Whether the settings let a write discard a concurrent one. */
  mayOverrule(rival: Write, write: Write): boolean {
    const mayBeLater = (rival.madeByMs ?? rival.endedAtMs) + clocksDifferMsMax >= write.beganAtMs;
    if (mayBeLater && this.#settingsOfConflict(write, rival).some(discards)) return true;
    // With `fields`, a late write is merged.
    return this.#mayBeLate(write) && !this.hasFields;
  }

  /** Whether a leader may have failed with the only copy of this write, which it hands over when it returns. */
  #mayBeLate(write: Write): boolean {
    const isAsync = this.#settingsOf(write).some(({ ack }) => ack === 'async');
    return isAsync && this.#ledger.contact.wasDisturbed(write.beganAtMs, write.endedAtMs + copyMsMax);
  }

  /** The settings under which a node may have acknowledged the write. */
  #settingsOf({ endedAtMs, settingsSinceMs }: Write): Replication[] {
    return this.settings.between(settingsSinceMs, endedAtMs);
  }

  /** A conflict begins with its second write, and may stay open for any later rule. */
  #settingsOfConflict(one: Write, other: Write): Replication[] {
    return this.settings.between(Math.max(one.settingsSinceMs, other.settingsSinceMs));
  }

  #judgeDeletion(deletion: Write, others: readonly Write[], live: readonly Revision[]): void {
    const { id, seen, token } = deletion;
    for (const leaf of live.filter((each) => tokensOf(each).every((edit) => seen.has(edit)))) {
      const origin = this.#originOf(leaf, deletion, others);
      if (origin === 'other side') continue;
      const excuse = origin === 'concurrent merge' ? 'a merge outlived the deletion' : deletion.excuse;
      const detail = `${this.#name}/${id} has ${leaf._rev} with ${tokensOf(leaf)}, although ${token} deleted ${[...seen]}`;
      if (excuse === undefined) throw new BrokenPromise('deleted revisions stay deleted', detail);
      this.#ledger.count(excuse);
    }
  }

  /** Explains a live leaf whose edits a deletion saw. */
  #originOf(leaf: Revision, deletion: Write, others: readonly Write[]): 'other side' | 'concurrent merge' | 'returned' {
    const wasReplaced = pastOf(deletion, others).some(({ read }) => read._rev === leaf._rev);
    if (wasReplaced) return 'returned';
    const edits = others.filter(({ token }) => tokensOf(leaf).includes(token));
    const conflicts = edits.flatMap((edit) =>
      others.filter((rival) => areConcurrent(edit, rival, others)).map((rival) => [edit, rival] as const),
    );
    const settings = conflicts.flatMap((conflict) => this.#settingsOfConflict(...conflict));
    if (!settings.some(resolves)) return 'returned';
    // The sides of a merged document have the same tokens, and differ in a field that several people change.
    const differs = ['a', 'b', 'n'].some((field) => leaf[field] !== deletion.read[field]);
    if (differs && settings.some(merges) && !deletion.endsAllSides) return 'other side';
    if (!deletion.isOfPouchDb && [...settings, ...this.#settingsOf(deletion)].every(merges)) return 'returned';
    // A switch may bring a rule that merges old conflicts.
    const isRuleNew = this.settings.newSince(deletion.knownUntilMs).some(resolves);
    const isRecent = isRuleNew || conflicts.flat().some((write) => !mustKnow(deletion, write));
    return isRecent ? 'concurrent merge' : 'returned';
  }

  #checkRefused({ id, outcome, token }: Write): void {
    if (outcome === 'refused' && this.#shown.has(token))
      throw new BrokenPromise('refused writes do not appear', `${this.#name}/${id} has shown ${token}`);
  }
}

/** A write that has an excuse may have been away for a while. */
export function mustKnow(writer: Write, earlier: Write): boolean {
  return earlier.endedAtMs < writer.knownUntilMs && earlier.excuse === undefined;
}

/** The write, and the edits that it saw. */
function pastOf(write: Write, all: readonly Write[]): Write[] {
  return all.filter((each) => each === write || write.seen.has(each.token));
}

/** Whether the writes lie on two branches, which parted because two writers could not know of each other. */
function areConcurrent(one: Write, other: Write, all: readonly Write[]): boolean {
  const [left, right] = [pastOf(one, all), pastOf(other, all)];
  if (left.includes(other) || right.includes(one)) return false;
  const onlyLeft = left.filter((write) => !right.includes(write));
  const onlyRight = right.filter((write) => !left.includes(write));
  return onlyLeft.some((first) => onlyRight.some((second) => !mustKnow(first, second) && !mustKnow(second, first)));
}
