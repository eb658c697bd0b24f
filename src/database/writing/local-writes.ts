/** Writes directly into this node's store, one turn after the other. */

import type { Revision } from '../../document/graph/revision.ts';
import { parseRevision } from '../../document/graph/revision.ts';
import { TercetError } from '../../errors/errors.ts';
import type { DatabaseKeys } from '../../store/keys.ts';
import { keyKinds } from '../../store/keys.ts';
import type { Store } from '../../store/store.ts';
import { idsToMerge, mergeArrived, togetherWhileRoom } from '../conflicts/siblings.ts';
import type { Database } from '../database.ts';
import { applyLocal } from '../local-documents.ts';
import type { BlobReference, DocumentEdit, EditOutcome, PurgeOutcome, ReplicatedRevision } from '../model.ts';
import type { DatabaseSettings } from '../settings.ts';
import { decodeSettings, encodeSettings } from '../settings.ts';
import type { BlobContent } from '../storage/blobs.ts';
import { forgetPurges, recordPurge } from '../storage/purge-records.ts';
import type { ApplySettings } from './apply.ts';
import { applyEdits, applyPurge, applyTogether } from './apply.ts';
import type { Turn } from './turn.ts';
import { costOf, inTurns } from './turn-cost.ts';
import type { LocalWrite, WriteOptions, Writes } from './writes.ts';

/** The parts of the database that writes within a turn need. */
export interface InTurnContext {
  readonly keys: DatabaseKeys;
  readonly store: Store;
  readonly settings: () => ApplySettings & DatabaseSettings;
}

export class LocalWrites implements Writes {
  readonly #database: Database;

  constructor(database: Database) {
    this.#database = database;
  }

  edit(edits: readonly DocumentEdit[]): Promise<EditOutcome[]> {
    return this.#inParts(edits, (turn, part) => applyEdits(turn, part, this.#database.applySettings()));
  }

  insert(revisions: readonly ReplicatedRevision[]): Promise<EditOutcome[]> {
    return this.#inParts(revisions, (turn, part) => {
      const settings = this.#database.applySettings();
      const outcomes = applyTogether(turn, part, settings);
      for (const id of idsToMerge(turn, outcomes)) mergeArrived(turn, id, settings);
      return outcomes;
    });
  }

  purge(request: ReadonlyMap<string, readonly string[]>): Promise<PurgeOutcome> {
    return this.#database.submitPastGate((turn) => purgeInTurn(turn, request, this.#database.inTurn));
  }

  writeLocal(write: LocalWrite): Promise<string> {
    return this.#database.submitPastGate((turn) => applyLocal(turn, this.#database.inTurn, write));
  }

  async changeSettings(change: Partial<DatabaseSettings>): Promise<void> {
    await this.#database.submitPastGate((turn) => changeSettingsInTurn(turn, change, this.#database.inTurn));
  }

  storeBlob(content: BlobContent, bytesMax: number, { room }: WriteOptions): Promise<BlobReference> {
    return this.#database.blobs.store(content, bytesMax, room);
  }

  flush(): Promise<void> {
    return this.#database.submitPastGate(() => undefined);
  }

  /** When the disk refuses only some turns, their writes fail one by one, because a single error could not report both. */
  async #inParts<Write extends AnyWrite>(
    writes: readonly Write[],
    apply: (turn: Turn, part: Iterable<Write>) => EditOutcome[],
  ): Promise<EditOutcome[]> {
    let refusal: TercetError | undefined;
    let isAnyStored = false;
    const outcomes = await inTurns(writes, async (rest) => {
      let taken = rest.length;
      try {
        const stored = await this.#database.submitPastGate((turn) => {
          const made = apply(
            turn,
            togetherWhileRoom(turn, paidByBytes(turn, rest), ({ id }) => id),
          );
          taken = made.length;
          return made;
        });
        isAnyStored = true;
        return stored;
      } catch (error) {
        if (!(error instanceof TercetError)) throw error;
        refusal ??= error;
        return rest.slice(0, taken).map(({ id }): EditOutcome => ({ kind: 'failed', id, error }));
      }
    });
    if (refusal !== undefined && !isAnyStored) throw refusal;
    return outcomes;
  }
}

type AnyWrite = Pick<DocumentEdit, 'body' | 'id'>;

/** No entry of a log and no frame bounds the bytes of these writes, so the turn has to. */
function* paidByBytes<Write extends AnyWrite>(turn: Turn, writes: readonly Write[]): Generator<Write> {
  for (const write of writes) {
    yield write;
    turn.spend(write.body.length * costOf.byte);
  }
}

export function purgeInTurn(
  turn: Turn,
  request: ReadonlyMap<string, readonly string[]>,
  context: InTurnContext,
): PurgeOutcome {
  const purged = new Map<string, readonly Revision[]>();
  for (const [id, texts] of request) {
    const wanted = texts.map((text) => parseRevision(text)).filter((revision) => revision !== undefined);
    const revisions = applyPurge(turn, id, wanted);
    purged.set(id, revisions);
    if (revisions.length === 0) continue;
    recordPurge(turn, context.keys, { id, revisions }, context.settings().purgedInfosLimit);
  }
  return purged;
}

export function changeSettingsInTurn(
  turn: Turn,
  change: Partial<DatabaseSettings>,
  { keys, store }: InTurnContext,
): void {
  const key = keys.single(keyKinds.settings);
  const pending = turn.added(key);
  const current = pending?.kind === 'put' ? pending.value : store.get(key);
  const before = decodeSettings(current);
  const now = { ...before, ...change };
  turn.add({ kind: 'put', key, value: encodeSettings(now) });
  forgetPurges(turn, keys, { before: before.purgedInfosLimit, now: now.purgedInfosLimit });
}
