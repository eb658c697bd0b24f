/**
 * Reads, writes and checks the checkpoints at both ends for a `ReplicationJob`, and so notices an end that has gone back.
 *
 * An end that was created again, or restored to an earlier checkpoint, does not have the last checkpoint. A target that was restored
 * to a time after it still has it, and lacks only the latest writes. So the target is asked for samples of the writes since then.
 * Both losses end the attempt, and the next one goes back to the checkpoint that the ends share.
 *
 * A job that only tries the missing documents of a completed replication writes no checkpoint, because a later replication between the same
 * ends would lose its own to it. That job only checks that the target's checkpoint has not gone back.
 */

import { generationOf, type RevisionId } from '../../core/document/graph/revision.ts';
import { looksLikeDerivedTombstone } from '../../core/document/graph/tree-projection.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import { sleepUnlessAborted } from '../../core/runtime/sleep.ts';
import type { ReplicationCheckpointIds } from './checkpoint-id.ts';
import { checkpointForTarget, type ReplicationCheckpoint } from './core/checkpoint.ts';
import type { ReplicationEndpoints } from './create-endpoints.ts';
import {
  classifyReplicationError,
  type ReplicationCheckpointStore,
  type ReplicationEndpoint,
  ReplicationEndpointError,
  type ReplicationTargetWriteReport,
  type RevisionInTransit,
} from './replication-endpoint.ts';

/**
 * A loss that happens so often in a row is a habit of the server, and beginning anew would never end. Some servers forget checkpoints,
 * or have others on each node behind one address. Some targets purge the documents that they get.
 */
const lossesInRowMax = 3;
const samplesPerWrite = 10;
const samplesMax = 5_000;
/** Another node behind the target's address may show a write only after a moment. */
const lagMs = 1_000;

export interface ReplicationJobCheckpointsOptions {
  /** The id of the `_local` documents. It changes with the source's filter function. */
  readonly checkpointIds: (source: ReplicationEndpoint, signal: AbortSignal) => Promise<ReplicationCheckpointIds>;
  readonly clock: Clock;
}

export class ReplicationJobCheckpoints {
  readonly #options: ReplicationJobCheckpointsOptions;
  readonly #isContinuous: boolean;
  /** The id under which the present attempt has read its checkpoints. */
  #id = '';
  /** Revisions that the target has taken in this attempt and has not confirmed yet, by the ids of their documents. */
  #samples = new Map<string, RevisionId>();
  readonly #lossesInRow = { ofCheckpoint: 0, ofWrites: 0 };

  /** When the target's present checkpoint was written. Undefined: it has none, or has just lost one. */
  targetTimeMs: number | undefined;

  constructor(options: ReplicationJobCheckpointsOptions, isContinuous: boolean) {
    this.#options = options;
    this.#isContinuous = isContinuous;
  }

  /** Begins an attempt. */
  async read({ checkpoints, source, target }: ReplicationEndpoints, signal: AbortSignal) {
    const { former, id } = await this.#options.checkpointIds(source, signal);
    signal.throwIfAborted();
    this.#id = id;
    this.#samples = new Map();
    const read = (from: ReplicationEndpoints['checkpoints'], name: string) =>
      Promise.all([from.source.readCheckpoint(name, signal), from.target.readCheckpoint(name, signal)]);
    let found = await read(checkpoints, id);
    for (const name of found.every((each) => each === undefined) ? former : []) {
      found = await read({ source, target }, name);
      if (!found.includes(undefined)) break;
    }
    this.targetTimeMs = timeMsOf(found[1]);
    return { source: found[0], target: found[1] };
  }

  /** @throws a fatal error that {@link isCheckpointChangedError} knows, when the target has no checkpoint of this time or a later one */
  async verifyTargetSince(timeMs: number, endpoints: ReplicationEndpoints, signal: AbortSignal): Promise<void> {
    const isKept = async () => (timeMsOf((await this.read(endpoints, signal)).target) ?? 0) >= timeMs;
    if (await isKept()) return;
    await sleepUnlessAborted(this.#options.clock, lagMs, signal);
    // A target that is deleted, or out of reach, is not a new one.
    await endpoints.target.open(signal);
    if (await isKept()) return;
    const reason = `${endpoints.target.displayName} has lost the checkpoint of the completed replication`;
    throw new ReplicationEndpointError('fatal', 'checkpoint_changed', reason);
  }

  recordWrite(documents: readonly RevisionInTransit[], { failed, refused }: ReplicationTargetWriteReport): void {
    const skipped = new Set([...refused, ...failed].map(({ id }) => id));
    for (const [index, { id, revision }] of documents.entries()) {
      // A target may ask again for the tombstone of a merged branch although it has taken it.
      if (skipped.has(id) || looksLikeDerivedTombstone(revision)) continue;
      const sample = this.#samples.get(id);
      // The target may forget the older revisions of a busy document, so a sample follows its document.
      const isWanted =
        sample === undefined
          ? index >= documents.length - samplesPerWrite && this.#samples.size < samplesMax
          : generationOf(revision) > generationOf(sample);
      if (isWanted) this.#samples.set(id, revision);
    }
  }

  /** @throws an error that {@link isCheckpointChangedError} knows, when an end or the filter has changed */
  async verify(endpoints: ReplicationEndpoints, signal: AbortSignal): Promise<void> {
    for (const store of storesOf(endpoints)) await store.verifyCheckpoint(this.#id, signal);
    await this.#verifyFilter(endpoints, signal);
  }

  /** The target comes first. After a crash in between it is ahead, and the next comparison uses the lower entry. */
  async write(
    endpoints: ReplicationEndpoints,
    { checkpoint, isFirst }: { readonly checkpoint: ReplicationCheckpoint; readonly isFirst: boolean },
    signal: AbortSignal,
  ): Promise<void> {
    const [onTarget, onSource] = storesOf(endpoints);
    const id = this.#id;
    await this.#verifyFilter(endpoints, signal);
    signal.throwIfAborted();
    // A later write may be missing in a backup that has this checkpoint, so its sample stays for the next one.
    const asked = [...this.#samples];
    let loss = await lossOf(onTarget.writeCheckpoint(id, checkpointForTarget(checkpoint), signal));
    this.targetTimeMs = loss === undefined ? timeMsOf(checkpoint) : undefined;
    // The question comes after the new checkpoint, which a later restore would remove.
    if (!isFirst) await this.#verifyWrites(endpoints.target, { asked, isCheckpointLost: loss !== undefined }, signal);
    loss ??= await lossOf(
      onSource?.writeCheckpoint(id, checkpoint, signal).catch((error: unknown) => {
        if (!isReadOnlySource(error, isFirst)) throw error;
      }),
    );
    if (loss === undefined) {
      if (!isFirst) this.#lossesInRow.ofCheckpoint = 0;
    } else if (++this.#lossesInRow.ofCheckpoint < lossesInRowMax || this.#isContinuous) {
      throw loss;
    }
  }

  /** A target that keeps its checkpoint and drops a revision every time does so on purpose. */
  async #verifyWrites(
    target: ReplicationEndpoint,
    {
      asked,
      isCheckpointLost,
    }: { readonly asked: readonly [string, RevisionId][]; readonly isCheckpointLost: boolean },
    signal: AbortSignal,
  ): Promise<void> {
    const samples = this.#samples;
    const lacking = async (among: typeof asked) => {
      if (among.length === 0) return among;
      const found = await target.missingRevisions(new Map(among.map(([id, revision]) => [id, [revision]])), signal);
      return among.filter(([id, revision]) => found.get(id)?.includes(revision) && samples.get(id) === revision);
    };
    const late = await lacking(asked);
    if (late.length > 0) await sleepUnlessAborted(this.#options.clock, lagMs, signal);
    const isLost = (await lacking(late)).length > 0;
    signal.throwIfAborted();
    for (const [id, revision] of asked) if (samples.get(id) === revision) samples.delete(id);
    this.#lossesInRow.ofWrites = isLost ? this.#lossesInRow.ofWrites + 1 : 0;
    const isHabit = this.#lossesInRow.ofWrites >= lossesInRowMax;
    if (!isLost || (isHabit && !isCheckpointLost)) return;
    const reason = `${target.displayName} loses documents that this replication has written`;
    throw new ReplicationEndpointError(isHabit ? 'fatal' : 'transient', 'checkpoint_changed', reason);
  }

  /** Another filter function may want changes that this attempt has passed over. The next attempt reads them. */
  async #verifyFilter({ source }: ReplicationEndpoints, signal: AbortSignal): Promise<void> {
    if ((await this.#options.checkpointIds(source, signal)).id === this.#id) return;
    const reason = `the filter in ${source.displayName} has changed`;
    throw new ReplicationEndpointError('transient', 'checkpoint_changed', reason);
  }
}

export function isCheckpointChangedError(error: unknown): error is ReplicationEndpointError {
  return error instanceof ReplicationEndpointError && error.error === 'checkpoint_changed';
}

function timeMsOf(checkpoint: ReplicationCheckpoint | undefined): number | undefined {
  return Date.parse(checkpoint?.history[0]?.end_time ?? '') || undefined;
}

/** The error by which a write tells that the checkpoint before it is gone. Other errors are thrown. */
async function lossOf(writing: Promise<void> | undefined): Promise<ReplicationEndpointError | undefined> {
  try {
    await writing;
    return undefined;
  } catch (error) {
    if (isCheckpointChangedError(error)) return error;
    throw error;
  }
}

/** The target's store, and the source's. A database that is replicated into itself has only one checkpoint. */
function storesOf({
  checkpoints,
  source,
  target,
}: ReplicationEndpoints): readonly [ReplicationCheckpointStore, ...ReplicationCheckpointStore[]] {
  return source.identity === target.identity ? [checkpoints.target] : [checkpoints.target, checkpoints.source];
}

/**
 * A source that takes no checkpoint can still be copied. Each attempt then compares everything, which also finds missing documents.
 * The first checkpoint comes before all documents, so even a full disk at the source must not stop it.
 */
function isReadOnlySource(error: unknown, isFirst: boolean): boolean {
  const { error: name, isDefect } = classifyReplicationError(error);
  if (name === 'forbidden' || name === 'unauthorized') return true;
  return isFirst && !isDefect && name !== 'checkpoint_changed' && name !== 'unreachable';
}
