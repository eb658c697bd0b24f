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
  ReadOptions,
  Rev,
  Stored,
  Transaction,
  Transfer,
  WriteOptions,
  Written,
} from '../../client/client-types.ts';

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
  get(id: Id, options?: LocalRead): Promise<Doc<Body> | undefined>;
  put(document: New<Body> & { readonly _id: Id }, options?: LocalWrite): Promise<Written>;
  add(document: Body, options?: LocalWrite): Promise<Written>;
  remove(document: Stored | Written, options?: LocalWrite): Promise<Written>;
  bulk(documents: readonly (New<Body> | Deletion)[], options?: LocalWrite): Promise<readonly BulkOutcome[]>;
  update(
    id: Id,
    change: (now: Doc<Body> | undefined) => Body | undefined | Promise<Body | undefined>,
    options?: LocalWrite,
  ): Promise<Doc<Body> | undefined>;
  settle(
    conflict: Conflict<Body>,
    choice: { readonly keep: Rev } | { readonly merged: Body },
    options?: LocalWrite,
  ): Promise<Written>;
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
