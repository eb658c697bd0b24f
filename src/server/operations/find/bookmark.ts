/**
 * Encodes and decodes the bookmark by which clients page through the results of a Mango query (`_find`). It names the
 * last row, not its number, so the next page continues after that row whatever was written or deleted in between.
 */

import { failure } from '../../../core/errors/errors.ts';
import { formatValueForError } from './request-fields.ts';

export interface PaginationBookmark {
  /** The id of the last document on the page. */
  readonly id: string;
  /** Its row, if an index was read. Undefined: documents were read by id. */
  readonly row?: { readonly design: string; readonly name: string; readonly key: readonly unknown[] };
  /** Whether the page had ids by code units. In an index that concerns only the field `_id`. */
  readonly hasIdOrder?: boolean;
}

/** Follows the JSON of a bookmark with `hasIdOrder`. Releases before 0.6.0 ignore white space, and would refuse a further part. */
const idOrderSuffix = ' ';

export function encodePaginationBookmark({ hasIdOrder, id, row }: PaginationBookmark): string {
  const parts = row === undefined ? [id] : [id, row.design, row.name, row.key];
  return Buffer.from(JSON.stringify(parts) + (hasIdOrder ? idOrderSuffix : '')).toString('base64url');
}

/** `nil` is the bookmark of a first page without results. @throws TercetError `invalid_bookmark` */
export function decodePaginationBookmark(value: unknown): PaginationBookmark | undefined {
  if (value === null || value === '' || value === 'nil') return undefined;
  const text = typeof value === 'string' ? Buffer.from(value, 'base64url').toString() : '';
  const parts = partsOf(text);
  const [id, design, name, key] = parts;
  const hasIdOrder = text.endsWith(idOrderSuffix);
  if (typeof id === 'string' && parts.length === 1) return { id, hasIdOrder };
  const isRow = typeof design === 'string' && typeof name === 'string' && Array.isArray(key);
  if (typeof id !== 'string' || !isRow || parts.length !== 4) {
    throw failure('invalid_bookmark', `Invalid bookmark value: ${formatValueForError(value)}`);
  }
  return { id, row: { design, name, key }, hasIdOrder };
}

function partsOf(text: string): readonly unknown[] {
  try {
    const parts: unknown = JSON.parse(text);
    return Array.isArray(parts) ? parts : [];
  } catch {
    // Any other value does not come from this node.
    return [];
  }
}
