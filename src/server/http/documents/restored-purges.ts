/**
 * Reads the purges of a backup for the handler of `_restore`. Every PouchDB compares all its documents after a restore, so the new
 * database has to know which of them it must refuse.
 */

import { hlcTimeMsMax } from '../../../core/document/hlc-stamp.ts';
import { failure } from '../../../core/errors/errors.ts';
import type { ReplicatedPurge } from '../../../storage/database/model.ts';
import { parseRevisionParameter } from '../../operations/incoming-document.ts';
import { requireJsonObject } from '../../operations/json-arguments.ts';

/** The result names all revisions as ancestors, because it removes no leaf from this database; see sync/removed-documents.ts. */
export function parseRestoredPurge(value: unknown): ReplicatedPurge {
  const { ancestors, id, revisions, timeMs } = requireJsonObject(value, 'A purge must be an object.');
  const isTime = typeof timeMs === 'number' && Number.isInteger(timeMs) && timeMs >= 0 && timeMs < hlcTimeMsMax;
  if (typeof id !== 'string' || !isTime || !Array.isArray(revisions) || !Array.isArray(ancestors))
    throw failure('bad_request', 'The purge is not as a backup has it.');
  const named = [...revisions, ...ancestors].map((each) => parseRevisionParameter(String(each)));
  return { id, revisions: [], ancestors: named, timeMs };
}
