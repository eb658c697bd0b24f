/** The pull of a browser replica's sync loop: requests `_sync` from a node, and stores the streamed documents. */

import type { SyncCheckpointLine, SyncedDocument, SyncResponseFirstLine } from '../../../core/sync/synced-document.ts';
import { hasHttpStatus } from '../../client/client-errors.ts';
import { readResponseLines } from '../../client/requests/response-lines.ts';
import { databaseCreationBody } from '../../client/strategies/database-creation-body.ts';
import { awaitsAnswerById, recordsFieldVersions } from '../core/document-entry.ts';
import type { DeviceSyncMetadata } from '../core/pages.ts';
import { fieldRulesFromPull, replicaChangeFromPull } from '../core/pulled-batch.ts';
import { hasUnofferedEdits } from '../core/unruled-edits.ts';
import { readOfferState } from '../storage/unrecorded-offers.ts';
import type { BatchReceiver } from './batch-receiver.ts';
import type { DeviceSyncContext } from './sync-link.ts';

export interface PullProgress {
  /** No pull has come to its end since the tab was opened, the connection broke, or another node answered. */
  isResumed: boolean;
  readonly batches?: BatchReceiver | undefined;
  /** The node's reason why the device has to ask again; see SyncResponseFirstLine. */
  lag?: string | undefined;
  /** How far the pull has come: a node has begun to answer, or the replica has a new position. */
  reached?: 'answer' | 'progress';
  /** The latest checkpoint of the answer. */
  last?: SyncCheckpointLine;
}

interface PullRequest {
  readonly askedMs: number;
  readonly ids: readonly string[];
  readonly position: string | undefined;
}

const idsMax = 1_000;
/** A browser takes its time for each transaction, so the lines of several checkpoints are stored together. */
const storedLength = 390_000;
/** On a slow line the pull stores this often, so that waiting calls see its progress. */
const storeIntervalMs = 1_000;

/** Gives whether there is more to pull now. @param onAnswer is called before anything of an answer is stored */
export async function pullDocumentsIntoDevice(
  link: DeviceSyncContext,
  progress: PullProgress,
  onAnswer: () => void,
): Promise<boolean> {
  const { create, nodes, path, replica, selector, signal } = link;
  // A browser would log the 404 of a new database. Another device may have created it, and then it syncs without a leader.
  if (!replica.pages.facts.position)
    await link.createIfNew?.().catch((error) => {
      if (!hasHttpStatus(error, 429, 503)) throw error;
    });
  const doubted = replica
    .pending()
    .filter((entry) => entry.isStale || awaitsAnswerById(entry))
    .sort((a, b) => Number(awaitsAnswerById(b)) - Number(awaitsAnswerById(a)))
    .map(({ id }) => id);
  const { lookups = [], position } = replica.pages.facts;
  const ids = [...new Set([...lookups, ...doubted])].slice(0, idsMax);
  const body = {
    user: replica.options.user,
    position,
    selector,
    ids,
    fine: true,
    partial: true,
    fields: true,
    deltas: true,
  };
  const askedMs = Date.now();
  // Another person's session would be denied before the node reads the body.
  const user = link.createIfNew && body.user;
  try {
    const end = await nodes.send(`${path}/_sync`, { body, signal, user }, (chunks) => {
      onAnswer();
      return store(link, progress, { ...body, askedMs }, readResponseLines(chunks));
    });
    return end === 'more' || (!progress.lag && replica.pending().some(awaitsAnswerById));
  } catch (error) {
    // A creation that broke off has left a closed database.
    if (hasHttpStatus(error, 403, 404) && (await link.createIfNew?.())) return true;
    if (!create || !hasHttpStatus(error, 404)) throw error;
    await createMissingDatabase(link, error);
    return pullDocumentsIntoDevice({ ...link, create: undefined }, progress, onAnswer);
  }
}

async function createMissingDatabase(link: DeviceSyncContext, notFound: unknown): Promise<void> {
  const { create = {}, nodes, path, replica, signal } = link;
  await nodes.json(path, { method: 'PUT', body: databaseCreationBody(create) ?? {}, signal }).catch((cause) => {
    // A person who is signed in and may not create databases learns that this one is missing.
    if (!hasHttpStatus(cause, 412))
      throw replica.options.user !== undefined && hasHttpStatus(cause, 401) ? notFound : cause;
  });
}

async function store(
  { createIfNew, nodes, replica, selectors, signal }: DeviceSyncContext,
  progress: PullProgress,
  { askedMs, ids, position }: PullRequest,
  lines: AsyncIterable<string>,
): Promise<SyncCheckpointLine['end']> {
  let opening: (SyncResponseFirstLine & Pick<DeviceSyncMetadata, 'clockOffsetMs'>) | undefined;
  let checkpoint: SyncCheckpointLine | undefined;
  let end: SyncCheckpointLine['end'];
  let [asked, checkpointedCount, length] = [ids.length, 0, 0];
  let storedMs = Date.now();
  const arrived: SyncedDocument[] = [];
  /** A call waits for a document that the device lacks, and the rest of this answer may be long. */
  const hasNewLookup = () => ids.length < idsMax && replica.pages.facts.lookups?.some((id) => !ids.includes(id));

  /** Stores the documents before the last checkpoint. False when another tab has pulled or emptied the replica meanwhile. */
  async function storeUpToCheckpoint(): Promise<boolean> {
    const pulled = { ...opening!, ...checkpoint!, ...progress, asked, documents: arrived.splice(0, checkpointedCount) };
    let fits = false;
    opening = { ...opening!, anew: false, rewound: false, doubted: false };
    [checkpoint, asked, length] = [undefined, asked - checkpointedCount, 0];
    const offers = recordsFieldVersions(replica.writeContext(pulled)) && (await readOfferState(replica));
    await replica.change((pages) => {
      // Once such an edit has met the node's documents, it cannot be made again, and may lose counts.
      if (offers === 'unknown' && pulled.fields && replica.pending().some(hasUnofferedEdits))
        throw new Error('The sync waits until a page of the app has opened this database once.');
      fits = pages.facts.position === position && !signal.aborted;
      return fits
        ? replicaChangeFromPull(
            pages,
            { ...pulled, isShared: Boolean(createIfNew), mayRedo: offers === 'recorded', selectors },
            replica.writeContext(pulled),
          )
        : undefined;
    }, 'relaxed');
    ({ position } = pulled);
    progress.reached = 'progress';
    storedMs = Date.now();
    return fits;
  }

  try {
    for await (const text of lines) {
      if (text === '') continue;
      const line: SyncResponseFirstLine | SyncedDocument | SyncCheckpointLine = JSON.parse(text);
      length += text.length;
      if ('id' in line) arrived.push(line);
      else if ('instance' in line) {
        if (await progress.batches?.rejects(line, progress.isResumed)) return 'more';
        opening = { ...line, ...fieldRulesFromPull(replica.pages.facts, line, [askedMs, Date.now()]) };
        progress.reached = 'answer';
        progress.lag = line.lag;
        nodes.deltasUrl = line.deltas ? nodes.url : undefined;
        nodes.appVersionMin = line.appVersionMin ?? 0;
        replica.hasFieldsAtNode = Boolean(line.fields);
        await replica.loadRule(line.rule);
        // Unsent edits wait for the rules, so these are applied ahead of documents that may find no room.
        const waiting = replica.pending().filter((entry) => !replica.pages.facts.fields || hasUnofferedEdits(entry));
        if (line.fields && waiting.length > 0) {
          checkpoint = { position: position! };
          if (!(await storeUpToCheckpoint())) return 'more';
        }
        replica.hasAppliedRules = true;
      } else {
        [checkpoint, checkpointedCount] = [line, arrived.length];
        const isDue = line.end || length >= storedLength || Date.now() - storedMs >= storeIntervalMs;
        if (isDue && (!(await storeUpToCheckpoint()) || (!line.end && hasNewLookup()))) return 'more';
        ({ end } = line);
        progress.last = line;
      }
    }
  } finally {
    if (checkpoint) await storeUpToCheckpoint();
  }
  if (end === undefined) throw new SyntaxError('the answer broke off');
  return end;
}
