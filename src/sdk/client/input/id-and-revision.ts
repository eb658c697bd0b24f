/** Takes id and revision from a document or a write's result, for `remove` and `attach` of the client and device. */

import { invalidCallError } from '../client-errors.ts';
import type { Stored, Written } from '../types/client-types.ts';

/**
 * A document may have fields `id` and `rev` of its own. They count only where they name a revision of that very
 * document, as in `{ ...document, ...written }`.
 */
export function idAndRevisionOf(named: Stored | Written): Stored {
  if (Object(named) !== named) throw invalidCallError('This call takes a document, not an id.');
  const { id, rev, _id = id, _rev } = named as Stored & Written;
  return { _id, _rev: _id === id && (!_rev || /^\d+-\w{32}$/.test(rev)) ? rev : _rev };
}
