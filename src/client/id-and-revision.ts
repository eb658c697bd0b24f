import type { Stored, Written } from './client-types.ts';

/**
 * Id and revision of a document, or of the result of a write. A document may have members `id` and `rev` of its own. They count only
 * where they name a revision of that very document, as in `{ ...document, ...written }`.
 */
export function idAndRevisionOf(named: Stored | Written): Stored {
  const { id, rev, _id = id, _rev } = named as Stored & Written;
  return { _id, _rev: _id === id && (!_rev || /^\d+-\w{32}$/.test(rev)) ? rev : _rev };
}
