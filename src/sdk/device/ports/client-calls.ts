/**
 * The types of the HTTP client's database calls as the browser's offline replica (`DeviceDatabase`) offers them. Calls
 * and options that need a node are deprecated here, so that editors strike them through and linters find them. They
 * stay in the type, because a program may hand a device to a function that takes the client's calls.
 */

import type { Database } from '../../client/client.ts';
import type {
  Access,
  BulkOutcome,
  Call,
  Conflict,
  Deletion,
  Doc,
  Id,
  New,
  Patch,
  ReadOptions,
  Rev,
  Stored,
  Transaction,
  Transfer,
  WriteOptions,
  Written,
} from '../../client/types/client-types.ts';

interface LocalRead extends ReadOptions {
  /** @deprecated A device refuses it: use `tercet/client`. */
  readonly consistency?: NonNullable<ReadOptions['consistency']>;
  /** @deprecated A device refuses it: use `tercet/client`. */
  readonly r?: number;
}

interface LocalWrite extends WriteOptions {
  /** @deprecated A device refuses it: use `tercet/client`. */
  readonly ack?: NonNullable<WriteOptions['ack']>;
  /** @deprecated A device refuses it: use `tercet/client`. */
  readonly idempotencyKey?: string;
  /** @deprecated A device refuses it: use `tercet/client`. */
  readonly w?: number;
}

export interface ClientCallsOnDevice<Body extends object> extends Pick<Database<Body>, keyof Database<Body>> {
  /**
   * The document as this device has it, with its unsent edits. Undefined when there is none or it is deleted. While a first
   * sync can still bring the document, the call waits for it, at most as long as `ready`. So do `update`, `patch` and `attachment`.
   * @example const note = await notes.get('hello');
   */
  get(id: Id, options?: LocalRead): Promise<Doc<Body> | undefined>;
  /**
   * Writes a new document, or a new revision of the one that `_rev` names. It resolves when the device has stored the write, and does
   * not wait for a node. An edit that a node refuses later appears in `sync.refused`.
   * @throws ConflictError when another write came first on this device
   * @example const { rev } = await notes.put({ _id: 'hello', text: 'first' });
   */
  put(document: New<Body> & { readonly _id: Id }, options?: LocalWrite): Promise<Written>;
  /**
   * Writes a new document under an id that the device makes, so it works offline.
   * @example const { id } = await orders.add({ item: 'bread' });
   */
  add(document: Body, options?: LocalWrite): Promise<Written>;
  /**
   * Deletes a document, with all sides of its conflict that the device has. A losing side is deleted alone. So is the winner once the
   * program has read of other sides, unless `document` is the very object of a later plain `get` or of a query.
   * @throws ConflictError when the device has a newer revision
   * @example await notes.remove(note);
   */
  remove(document: Stored | Written, options?: LocalWrite): Promise<Written>;
  /**
   * Stores many writes on the device at once. Each succeeds or fails alone; the outcomes are in the order of the documents.
   * @example const outcomes = await notes.bulk([{ text: 'new' }, { _id, _rev, _deleted: true }]);
   */
  bulk(documents: readonly (New<Body> | Deletion)[], options?: LocalWrite): Promise<readonly BulkOutcome[]>;
  /**
   * Reads a document on this device, changes it and writes it, and gives the result. When another write comes between, it begins again,
   * so `change` may run several times. When `change` returns undefined or the same document, nothing is written. Attachments stay.
   * @example await notes.update('hello', (now) => now && { ...now, text: 'second' });
   */
  update(
    id: Id,
    change: (now: Doc<Body> | undefined) => Body | undefined | Promise<Body | undefined>,
    options?: LocalWrite,
  ): Promise<Doc<Body> | undefined>;
  /**
   * Changes fields of a document on this device. The result syncs like any edit, so the increments of several devices add up only in
   * a field with the rule `counter`.
   * @throws RequestError 404 when the device has no such document, 400 `wrong_type` when a field does not fit its change
   * @example await notes.patch('hello', { set: { text: 'second' }, increment: { edits: 1 } });
   */
  patch(id: Id, patch: Patch<Body>, options?: LocalWrite): Promise<Written>;
  /**
   * Replaces all sides of a conflict by one of them, or by a merged document. One with only your own fields keeps the attachments.
   * It does not wait until a node has the result.
   * @throws ConflictError when the device has a side that `conflict` does not show, or the choice would drop the person's latest write
   * @example await notes.settle(conflict, { keep: conflict.sides[1].rev });
   */
  settle(
    conflict: Conflict<Body>,
    choice: { readonly keep: Rev } | { readonly merged: Body },
    options?: LocalWrite,
  ): Promise<Written>;
  /**
   * Adds a file to a document, or replaces it. `type` is its media type; the default is that of the blob. `onProgress` is called once,
   * when the device has stored the file. The sync sends the file later.
   * @example await notes.attach({ id, rev }, 'photo.jpg', file);
   */
  attach(
    document: Stored | Written,
    name: string,
    content: Blob | Uint8Array,
    options?: Transfer & LocalWrite & { readonly type?: string },
  ): Promise<Written>;
  /** @deprecated A device refuses it: use `tercet/client`. */
  transact<Result>(work: (tx: Transaction<Body>) => Promise<Result> | Result, options?: LocalWrite): Promise<Result>;
  /** @deprecated A device refuses it: use `tercet/client`. */
  setAccess(rights: Access, options?: Call): Promise<void>;
}
