/**
 * Resolves the document conflicts of one replica in the background, under every replication strategy: those that no
 * write has resolved, and all stored ones when another policy comes into force (conflict-policy.ts). `Database`
 * notifies it of each commit. A strategy supplies only how a resolving revision is written, and whether this node may
 * write (`rework` and `decidesHere` in writing/write-path.ts).
 *
 * Every replica does this without asking the others. document/merge/conflict-resolution.ts explains why all reach the same result, and why that
 * ends. A conflict that the rule cannot resolve, or whose merge a validation function refuses, stays until the document changes. A document that changes during its resolution is
 * dropped here, because the write that changed it resolves it or brings it here again.
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import type {
  ConflictResolution,
  ConflictResolverName,
  ResolvableLeaf,
} from '../../../core/document/merge/conflict-resolution.ts';
import { resolverOfDocument } from '../../../core/document/merge/document-resolver.ts';
import { mergeByLastWriteWins, resolveByLastWriteWins } from '../../../core/document/merge/last-write-wins.ts';
import type { DocumentHistoryReader } from '../../../core/document/merge/traced-field-versions.ts';
import { TercetError } from '../../../core/errors/errors.ts';
import { BackgroundTask, type NextTaskRun } from '../../../core/runtime/background-task.ts';
import { runInTimeSlices, type Tenant, yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import { liveLeafRevisionsOf } from '../../../core/sync/synced-document.ts';
import { isDamagedDataError } from '../../store/damaged-values.ts';
import { databaseKeyKinds, sequenceOrBucketOfStoreKey, successorKey } from '../../store/keys.ts';
import { refusalOfResolution } from '../admission/merge-validation.ts';
import type { ServerDatabaseContext } from '../context.ts';
import type { Database } from '../database.ts';
import { type DocumentHead, decodeChangesFeedRecord } from '../storage/records.ts';
import { readRevisionBodyInBatch } from '../writing/edited-revision.ts';
import type { CommitReadyWriteBatch, WriteBatch } from '../writing/write-batch.ts';
import type { DatabaseWritePath } from '../writing/write-path.ts';
import { documentHistoryInWriteBatch } from './batch-field-versions.ts';
import type { ConflictPolicyChooser, ConflictResolutionPolicy } from './conflict-policy.ts';
import { readAllConflictSides, readLeafSetsToTryMerging, withLazyLeafRevisionBody } from './conflict-sides.ts';
import { scheduleHistoryJob, weightOfMergeInput } from './history-jobs.ts';
import { isMergeBudgetError, mainThreadMergeJobWeightMax } from './merge-queue.ts';
import { buildConflictMergeInput, type ConflictMergeRequest, mergeConflictSides } from './merge-sides.ts';
import { isStaleMergeWorthStoring, storeConflictResolution } from './store-resolution.ts';

/** Revisions that belong together may need several batches. A revision that joins all sides should see all of them. */
const arrivalMs = 200;
/**
 * While people type, nodes merge different sides of a text, and then each other's merges. A node that falls behind makes ever more
 * of them, and each one lengthens the state. So a node rests after a round, for a multiple of the time that its merges took. The
 * devices of the people merge meanwhile.
 */
const restPerWork = 20;
const restMsMax = 1_000;
/** A node may owe this much rest, so a single conflict is resolved at once. */
const owedMsMax = 100;
/** After a failure of the whole run, and of a single document. */
const backoff = { firstMs: 1_000, maxMs: 60_000 };
const documentRetry: NextTaskRun = { afterMs: 10_000 };

/** The progress under one policy. Another policy may resolve other conflicts, so it gets a new pass. */
interface Pass {
  readonly policy: ConflictResolutionPolicy;
  /** A batch that writes a design document merges nothing, even if that document has no function. So a new pass follows it. */
  readonly designChanges: number;
  /** The lists of conflict-list.ts that the pass reads, each with the sequence through which it has read. */
  readonly lists: Map<typeof databaseKeyKinds.conflict | typeof databaseKeyKinds.contested, number>;
  /** The commits that have added to the lists since they were read. Without any, a write costs no search. */
  unreadCommits: number;
  /** The sides of each document whose merge has exceeded its budget. */
  readonly givenUp: Map<string, readonly RevisionId[]>;
}

/** The sets of leaves that the rule has still to try, and the document from which they were read. */
interface Choices {
  readonly head: DocumentHead;
  readonly choices: readonly (readonly ResolvableLeaf[])[];
}

export class BackgroundConflictResolver extends BackgroundTask {
  readonly #context: ServerDatabaseContext;
  readonly #database: Database;
  readonly #policySelector: ConflictPolicyChooser;
  readonly #writePath: DatabaseWritePath;
  readonly #tenant: Tenant;
  /** The documents that a batch has put off, or whose resolution was interrupted or has failed. */
  readonly #deferred = new Set<string>();
  /** Undefined while conflicts stay. */
  #pass: Pass | undefined;
  /** The time at which the node has rested for all its merges of texts. */
  #restedAtMs = 0;

  constructor(
    context: ServerDatabaseContext,
    database: Database,
    policySelector: ConflictPolicyChooser,
    writePath: DatabaseWritePath,
  ) {
    super({
      clock: context.clock,
      run: () => this.#run(),
      onFailure: (cause) => this.#report('resolving conflicts', cause),
      backoff,
    });
    this.#context = context;
    this.#database = database;
    this.#policySelector = policySelector;
    this.#writePath = writePath;
    this.#tenant = `database:${context.name}`;
  }

  /** Begins a run if there is work. Call this after each commit, and when the policy or the leader may have changed. */
  update(committed?: CommitReadyWriteBatch): void {
    const [before, policy, { designChanges }] = [this.#pass, this.#policySelector.inForce(), this.#database];
    if (policy !== before?.policy || designChanges !== before?.designChanges)
      this.#pass = policy && this.#beginPass(policy, designChanges);
    for (const id of committed?.putOff ?? []) this.#deferred.add(id);
    const pass = this.#pass;
    if (pass === undefined) return;
    if (committed?.hasListedConflict === true && pass.policy.inWrite !== 'all') pass.unreadCommits += 1;
    // A document that has failed is not tried again for every write.
    const hasNewWork = committed === undefined || pass !== before || Boolean(committed.putOff?.size);
    if (this.#mustReadLists(pass) || (hasNewWork && this.#deferred.size > 0)) this.wake();
  }

  /** Where all writes resolve, a stored deletion may be older than the rule, and must not remove its document. */
  #beginPass(policy: ConflictResolutionPolicy, designChanges: number): Pass {
    const lists: Pass['lists'] = new Map([[databaseKeyKinds.conflict, 0]]);
    if (policy.inWrite !== 'all') lists.set(databaseKeyKinds.contested, 0);
    // Contested documents are not counted.
    const unreadCommits = lists.has(databaseKeyKinds.contested) || this.#database.openConflicts() !== 0 ? 1 : 0;
    return { policy, designChanges, lists, unreadCommits, givenUp: new Map() };
  }

  #mustReadLists(pass: Pass): boolean {
    return pass.unreadCommits > 0 && this.#database.hasConflictList;
  }

  /** The policy and the leader can change during every wait. */
  #mayContinue(pass: Pass): boolean {
    const isCurrent = pass === this.#pass && pass.policy === this.#policySelector.inForce();
    return isCurrent && !this.isClosed && this.#writePath.decidesHere?.() !== false;
  }

  async #run(): Promise<NextTaskRun | undefined> {
    const pass = this.#pass;
    if (pass === undefined || !(this.#deferred.size > 0 || this.#mustReadLists(pass))) return undefined;
    if (pass.policy.joinsAllSides) await this.pause(arrivalMs);
    // The design document that has begun this pass may still hold its lock, which forbids merges.
    await this.#writePath.whenCommitted?.([]);
    if (!this.#mayContinue(pass)) return undefined;
    for (const id of [...this.#deferred]) if (!(await this.#visit(id, pass))) return undefined;
    if (this.#mustReadLists(pass)) await this.#visitListed(pass);
    const restMs = this.#restedAtMs - this.#context.clock.monotonic() - owedMsMax;
    if (restMs > 0) await this.pause(restMs);
    return this.#deferred.size > 0 ? documentRetry : undefined;
  }

  async #visitListed(pass: Pass): Promise<void> {
    const [{ keys, store }, { unreadCommits }] = [this.#context, pass];
    for (const [list, readThrough] of pass.lists) {
      const unread = keys.range(list, successorKey(keys.ofNumber(list, readThrough)));
      for await (const entries of store.scan(unread, { keysOnly: true })) {
        for (const { key } of entries) {
          // Undefined when the document has changed since.
          const change = store.get(keys.ofNumber(databaseKeyKinds.sequence, sequenceOrBucketOfStoreKey(key)));
          if (change !== undefined && !(await this.#visit(decodeChangesFeedRecord(change).id, pass))) return;
          pass.lists.set(list, sequenceOrBucketOfStoreKey(key));
        }
      }
    }
    pass.unreadCommits -= unreadCommits;
  }

  /** Returns whether the run may go on. */
  async #visit(id: string, pass: Pass): Promise<boolean> {
    await yieldIfTimeSliceOver(this.#tenant);
    this.#deferred.delete(id);
    try {
      if (this.#mayContinue(pass)) await this.#resolve(id, pass);
      if (!this.#mayContinue(pass)) this.#deferred.add(id);
    } catch (error) {
      this.#deferred.add(id);
      // A database that refuses one write refuses the next one too. Damage and defects concern only their document.
      if (error instanceof TercetError && !isDamagedDataError(error)) throw error;
      this.#report(`resolving the conflict of ${JSON.stringify(id)}`, error);
    }
    return this.#mayContinue(pass);
  }

  async #resolve(id: string, pass: Pass): Promise<void> {
    const head = this.#database.preview((batch) => batch.head(id));
    if (head === undefined || isGivenUp(pass, head) || this.#policySelector.lacksFieldRulesOf(head)) return;
    try {
      if (pass.policy.isOnlyForSharedTexts && !this.#holdsSharedText(head)) return;
      const left = pass.policy.joinsAllSides
        ? await this.#readInSlices(head, pass.policy.rule)
        : await this.#write(id, pass, (batch, now) => this.#tryInBatch(batch, now, pass.policy));
      if (left !== undefined) await this.#tryOutsideBatch(left, pass);
    } catch (error) {
      if (!isMergeBudgetError(error)) throw error;
      pass.givenUp.set(id, liveLeafRevisionsOf(head.graph));
      this.#report(`merging the sides of the document ${JSON.stringify(id)}`, error);
    }
  }

  #holdsSharedText(head: DocumentHead): boolean {
    const [sides = []] = this.#database.preview((batch) => readLeafSetsToTryMerging(batch, head, 'merge'));
    return resolverOfDocument('keep', sides) === 'text';
  }

  /** All sides together may be too much to read at once. */
  async #readInSlices(head: DocumentHead, rule: ConflictResolverName): Promise<Choices> {
    const read = (revision: RevisionId) =>
      this.#database.preview((batch) => readRevisionBodyInBatch(batch, head, revision));
    const leaves = await runInTimeSlices(this.#tenant, readAllConflictSides(head, rule, read));
    return { head, choices: leaves.length > 1 ? [leaves] : [] };
  }

  /** A tiny merge is made within a batch, where no write can overtake it. */
  #tryInBatch(
    batch: WriteBatch,
    head: DocumentHead,
    { functions, rule }: ConflictResolutionPolicy,
  ): Choices | undefined {
    const [begunMs, settings] = [performance.now(), this.#database.applySettings()];
    const choices = readLeafSetsToTryMerging(batch, head, rule);
    const [leaves] = choices;
    if (leaves === undefined) return undefined;
    if (functions !== undefined) return { head, choices };
    const result =
      rule === 'last-write-wins'
        ? resolveByLastWriteWins(leaves, settings.digest, batch.graphForLastWriteWins(head))
        : mergeIfTiny(documentHistoryInWriteBatch(batch, head, settings.digest), { leaves, rule, needed: [] });
    const hasChanged = result !== undefined && storeConflictResolution(batch, head.id, result, settings);
    if (resolverOfDocument(rule, leaves) === 'text') this.#oweRest(begunMs);
    return hasChanged ? undefined : { head, choices: result === undefined ? choices : choices.slice(1) };
  }

  /** Tries one choice after the other, until the document has changed. */
  async #tryOutsideBatch({ choices, head }: Choices, pass: Pass): Promise<void> {
    const { functions, joinsAllSides, rule } = pass.policy;
    for (const leaves of choices) {
      if (!this.#mayContinue(pass)) return;
      const merge =
        rule === 'last-write-wins' ? undefined : await this.#merge(head, { leaves, rule, joinsAllSides, needed: [] });
      const { validator } = this.#database.admission;
      if (
        merge &&
        functions &&
        (await refusalOfResolution(validator, merge, { id: head.id, functions, sides: leaves }))
      )
        continue;
      if (!this.#mayContinue(pass)) return;
      const isUnchanged = await this.#write(head.id, pass, (batch, now) => {
        const isSame = leavesOf(now) === leavesOf(head);
        if (!isSame && !(merge && isStaleMergeWorthStoring(now, merge))) return false;
        const settings = this.#database.applySettings();
        const lazyLeaves = () => leaves.map((leaf) => withLazyLeafRevisionBody(batch, now, leaf));
        const result = merge ?? mergeByLastWriteWins(lazyLeaves(), settings.digest, batch.graphForLastWriteWins(now));
        return !storeConflictResolution(batch, head.id, result, settings) && isSame;
      });
      if (isUnchanged !== true) return;
    }
  }

  /** Merges in a thread, unless the job is tiny. @throws TercetError for which `isMergeBudgetError` holds */
  async #merge(head: DocumentHead, request: ConflictMergeRequest): Promise<ConflictResolution> {
    let begunMs = 0;
    const onBegin = () => {
      begunMs = performance.now();
    };
    const options = { signal: this.signal, onBegin };
    const result = await scheduleHistoryJob(this.#database, head, 'mergeConflictSides', request, options);
    if (resolverOfDocument(request.rule, request.leaves) === 'text') this.#oweRest(begunMs);
    return result;
  }

  /** Runs work that adds revisions to a document. Undefined when the document is gone, or the batch may not resolve conflicts. */
  async #write<Result>(id: string, pass: Pass, work: (batch: WriteBatch, head: DocumentHead) => Result) {
    let result: Result | undefined;
    const inBatch = (batch: WriteBatch) => {
      const head = batch.policy === pass.policy ? batch.head(id) : undefined;
      // The write of a design document forbids merges. If it is refused, no commit and no new pass follow.
      if (batch.policy !== pass.policy) this.#deferred.add(id);
      result = head && !batch.lacksFieldRulesOf(head) ? work(batch, head) : undefined;
    };
    const database = this.#database;
    await database.gate.pass(() => this.#writePath.rework?.(id, inBatch) ?? database.submitPastGate(inBatch));
    return result;
  }

  /** The work is measured in real time, because the processor does it whatever the node's clock says. */
  #oweRest(begunMs: number): void {
    const nowMs = this.#context.clock.monotonic();
    const restedAtMs = Math.max(this.#restedAtMs, nowMs) + restPerWork * (performance.now() - begunMs);
    this.#restedAtMs = Math.min(restedAtMs, nowMs + restMsMax);
  }

  #report(work: string, cause: unknown): void {
    if (!this.isClosed) this.#context.onBackgroundFailure(work, cause);
  }
}

/** An edit of one side hardly makes a merge easier. Fewer sides may, and a conflict with only new sides is another one. */
function isGivenUp({ givenUp }: Pass, head: DocumentHead): boolean {
  const tried = givenUp.get(head.id);
  if (tried === undefined) return false;
  const live = new Set(liveLeafRevisionsOf(head.graph));
  if (live.size >= tried.length && tried.some((revision) => live.has(revision))) return true;
  givenUp.delete(head.id);
  return false;
}

function mergeIfTiny(history: DocumentHistoryReader, request: ConflictMergeRequest): ConflictResolution | undefined {
  const sides = buildConflictMergeInput(history, request);
  if (sides === undefined || weightOfMergeInput(sides) > mainThreadMergeJobWeightMax) return undefined;
  const result = mergeConflictSides(sides);
  if (result.kind !== 'needs') return result;
  return mergeIfTiny(history, { ...request, needed: [...request.needed, ...result.revisions] });
}

function leavesOf({ graph }: DocumentHead): string {
  return graph.leaves.map(({ revision }) => revision).join();
}
