/** The public types of the client library, shared with the browser device: options, documents, queries, conflicts. */

import type { FieldRules } from '../../../core/document/merge/field-rules.ts';
import type { LeaderlessSettings } from '../../../core/leaderless/leaderless-settings.ts';
import type { TokenSource } from '../requests/tokens.ts';

export type { Patch } from './patch-types.ts';
export type { Selector } from './selector-types.ts';

declare const kind: unique symbol;

/** The id of a document. Any text fits, but a revision does not. */
export type Id = string & { readonly [kind]?: 'id' };
/** A revision. Any text fits, but an id does not. */
export type Rev = string & { readonly [kind]?: 'rev' };

/** The part of a config file's definition that clients and devices use. */
interface UpgradeDefinition {
  /** Counts where a call of `database` names none. */
  readonly upgrade?: ((document: never) => unknown) | undefined;
  /** These two tell whether nodes know the fields that `upgrade` moves. */
  readonly fields?: object | undefined;
  readonly resolver?: string | undefined;
}

/** An app and its version, usually the export of its config file. Each database gets the `upgrade` that this declares for it. */
export interface AppVersion {
  /** Up to 32 of a-z, 0-9, _ and -, with a letter first. */
  readonly name: string;
  /** A whole number from 1. */
  readonly version: number;
  readonly templates?: Readonly<Record<string, UpgradeDefinition>> | undefined;
  readonly databases?: Readonly<Record<string, UpgradeDefinition>> | undefined;
  readonly perUser?: UpgradeDefinition | undefined;
  /** The start of the names of the databases that `perUser` declares. Default `userdb-`. */
  readonly perUserPrefix?: string | undefined;
}

/** The options of `connect`. */
export interface ClientOptions {
  /** Requests name this app, so that nodes can retire its old versions by the setting `app_version_min`. */
  readonly app?: AppVersion | undefined;
  /** A name and password for Basic authentication. They may stand in an address instead. */
  readonly credentials?: { readonly name: string; readonly password: string };
  /** Signs in through an identity provider, in place of `credentials` and cookies. */
  readonly token?: TokenSource;
  /** Headers that are sent with every request. */
  readonly headers?: Readonly<Record<string, string>>;
  /**
   * JavaScript rounds `12345678901234567890`, so reading a document and writing it back would change such a number.
   * With this option it is read as an `ExactNumber` and written back unchanged. Default false.
   */
  readonly exactNumbers?: boolean;
  /** Replaces the global `fetch`. Feeds share a connection, so give a caller's identity by `token`, and not here. */
  readonly fetch?: typeof fetch;
  /**
   * Recommended. `get` throws in a database that does not exist, `all` and `changes` leave out design documents, and a
   * leaderless write that reaches too few replicas throws. Default false.
   */
  readonly strict?: boolean;
  /**
   * Recommended. A call refuses a value that would change its meaning as JSON, such as `undefined` in a selector, or an invalid Date.
   * Default false: the call goes on, and the console gets one warning for each field.
   */
  readonly strictJson?: boolean;
  /**
   * Whether concurrent calls of `get`, `put` and `add` may be batched. Default true, except with `fetch` and neither `token` nor
   * `credentials`, because that function may sign each caller in.
   */
  readonly together?: boolean;
  /** Whether a client in Node may make its calls over a WebSocket, which is faster. Default true. With `fetch` it never does. */
  readonly socket?: boolean;
  /** The deadline of calls that name none. Default 30,000, and a second more for each 16 KB that a call sends. */
  readonly deadlineMs?: number;
  /** The `session` of another client. This client then sees everything that the other one saw. */
  readonly session?: string | undefined;
  /** Called for each request that fails through a node or the network, even when its call or feed goes on. */
  readonly onFault?: (error: unknown) => void;
}

/** A schema of Zod, Valibot, ArkType or another library that follows Standard Schema. `Body` is the type that it takes. */
export interface Schema<Body> {
  readonly '~standard': {
    /** Gets a document without the fields that begin with an underscore. Only the `issues` of the result are used. */
    readonly validate: (value: unknown) => SchemaResult | Promise<SchemaResult>;
    readonly types?: { readonly input: Body } | undefined;
  };
}

export type SchemaResult =
  { readonly value: unknown; readonly issues?: undefined } | { readonly issues: readonly SchemaIssue[] };

export interface SchemaIssue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

export interface SchemaOptions<Body> {
  /** Gives documents their type, and checks each write. It sees no field that begins with `_`, and changes nothing. */
  readonly schema?: Schema<Body> | undefined;
}

/** The options of a client's `database`. */
export interface ClientDatabaseOptions<Body> extends SchemaOptions<Body> {
  /** Brings a document of an older shape into today's when it is read. A write stores only the program's own changes. It must have no side effects. */
  readonly upgrade?: ((document: Doc<Body>) => Doc<Body>) | undefined;
  /** The fields that `upgrade` never adds, changes or removes. A node sees stored values, so selectors, sorts and patches may name only these. */
  readonly stableFields?: readonly NoInfer<Body extends unknown ? keyof Body & string : never>[] | undefined;
}

/** The options that every call takes. */
export interface Call {
  /** Ends a feed, and makes any other call reject with the signal's reason. An aborted write may still happen. */
  readonly signal?: AbortSignal | undefined;
  /** The call ends within this time. Lists, feeds and downloads apply it to each wait for a sign of life. */
  readonly deadlineMs?: number | undefined;
}

/** The fields that every stored document has beside its own. */
export interface Stored {
  readonly _id: Id;
  readonly _rev: Rev;
}

export interface Attachment {
  readonly content_type: string;
  /** In bytes. */
  readonly length: number;
  readonly digest: string;
}

/** A document as it is read. */
export type Doc<Body> = Body &
  Stored & {
    readonly _attachments?: Readonly<Record<string, Attachment>>;
    /** With `conflicts: true`: the other revisions that are not deleted. */
    readonly _conflicts?: readonly Rev[];
  };

/** A document as it is written. */
export type New<Body> = Body & {
  readonly _id?: Id;
  /** The revision that this one replaces. */
  readonly _rev?: Rev | undefined;
  /** The attachments to keep, as they were read. A write without this field removes all attachments. */
  readonly _attachments?: unknown;
  readonly _deleted?: boolean;
};

export interface Deletion extends Stored {
  readonly _deleted: true;
}

export interface Written {
  readonly id: Id;
  readonly rev: Rev;
}

/** The outcome for one document of a bulk write: its new revision, or an error. */
export type BulkOutcome = Written | { readonly id: Id; readonly error: string; readonly reason: string };

type Ack = 'async' | 'semi-sync' | 'sync';

export interface WriteOptions extends Call {
  /**
   * A key for this write alone, up to 255 printable ASCII characters. The client chooses one for its own repeats. Give one to
   * repeat the call yourself, even from another process: the write is done once. CouchDB ignores it.
   * `update` and `transact` know a repeat by its key and its documents, whatever it would write. All users of the database share these keys.
   */
  readonly idempotencyKey?: string;
  /** Single-leader: when the write is acknowledged. */
  readonly ack?: Ack;
  /** Leaderless: the number of replicas that must have the write. With fewer, the call throws a `QuorumError`. */
  readonly w?: number;
}

export type FindOptions = Call & Pick<ReadOptions, 'consistency'>;

export interface ReadOptions extends Call {
  readonly rev?: Rev;
  /** Adds `_conflicts`: the other revisions that are not deleted. */
  readonly conflicts?: boolean;
  /** `eventual` takes whatever the node has, in every strategy. The others are levels of single-leader databases. */
  readonly consistency?: 'linearizable' | 'session' | 'eventual';
  /** Leaderless: the number of replicas that must answer. */
  readonly r?: number;
}

export interface ListOptions extends Call {
  readonly startKey?: string;
  readonly endKey?: string;
  readonly inclusiveEnd?: boolean;
  readonly descending?: boolean;
  readonly skip?: number;
  readonly limit?: number;
  /** Whether design documents come too. Default true, and false for a `strict` client. */
  readonly designs?: boolean;
}

export interface ChangesOptions extends Call, Pick<ListOptions, 'designs' | 'limit'> {
  /** A `seq` of an earlier change, `'now'`, or nothing for the beginning. */
  readonly since?: string | undefined;
  /** Waits for later changes, through restarts of nodes and faults of the network. */
  readonly live?: boolean;
  /** A name under which the database keeps the feed's position. A stored position goes before `since`. */
  readonly checkpoint?: string;
  /** False leaves `document` out, which saves traffic. True adds `doc`. */
  readonly includeDocuments?: boolean;
  /** Only documents that match this Mango selector. */
  readonly selector?: object;
}

export interface Change<Body> {
  /** The position of the feed after this change: give it as `since` to continue from there. */
  readonly seq: string;
  readonly id: Id;
  readonly deleted?: boolean;
  readonly changes: readonly { readonly rev: Rev }[];
  /** Undefined for a deletion. */
  readonly document?: Doc<Body> | undefined;
  /** With `includeDocuments`: the document, or the tombstone of a deletion. */
  readonly doc?: Body & Stored;
}

/** A field of the document, or a path that begins with one, such as `author.name`. */
export type Field<Body> = '_id' | (Body extends unknown ? `${keyof Body & string}${'' | `.${string}`}` : never);

/** What `find`, `live` and `useLive` search for. A query that you keep has only its fields checked; `satisfies Selector<Body>` checks values too. */
export interface Query<Body> {
  /** A Mango selector, such as `{ year: { $gt: 1800 } }`. Default: all documents. */
  readonly selector?: { readonly [Name in Field<Body> | `$${string}`]?: unknown };
  /** A node needs an index of these fields. A device makes one. Without `sort`, the order is undefined. */
  readonly sort?: readonly (Field<Body> | { readonly [Name in Field<Body>]?: 'asc' | 'desc' })[];
  /** Default: all documents for a loop, and 200 for a page. */
  readonly limit?: number;
  /** The `next` of the page before. */
  readonly after?: string | undefined;
  /** Adds `_conflicts` to the documents that have any. A live query then also gives a result when only these change. */
  readonly conflicts?: boolean | undefined;
}

export interface LiveOptions extends Call {
  /** A device marks its results with `isLoading`, and gives a result when only that changes. A client's results are always whole. */
  readonly includeLoading?: boolean | undefined;
}

export type LiveResult<Body> = readonly Doc<Body>[] & {
  /** With `includeLoading`: the device's first sync may still bring further documents. */
  readonly isLoading?: boolean;
};

export interface Page<Body> {
  readonly documents: readonly Doc<Body>[];
  /** Undefined on the last page, which may be empty. */
  readonly next: string | undefined;
}

export interface Found<Body> extends AsyncIterable<Doc<Body>> {
  /**
   * One page of the result.
   * @example const { documents, next } = await books.find({ limit: 20, after }).page();
   */
  page(): Promise<Page<Body>>;
}

/** The reads and writes of `transact`. Await every `get`: a transaction whose function returns during a read writes nothing. */
export interface Transaction<Body> {
  /**
   * Reads a document, or the transaction's own write of it. The transaction holds only if the document stays as it was.
   * @example const lamp = await tx.get('lamp');
   */
  get(id: Id): Promise<Doc<Body> | undefined>;
  /**
   * Writes a document at the end. Without `_rev` it replaces the revision that the transaction read, or is new.
   * @example tx.put({ ...lamp, left: lamp.left - 1 });
   */
  put(document: New<Body> & { readonly _id: Id }): void;
  /**
   * Writes a new document at the end, and gives its id.
   * @example const id = tx.add({ item: 'lamp' });
   */
  add(document: Body): Id;
  /**
   * Deletes a document at the end. Of a conflict it deletes only this side.
   * @example tx.remove(lamp);
   */
  remove(document: Stored | Written): void;
}

export interface Side<Body> {
  readonly document: Doc<Body>;
  readonly rev: Rev;
  /** Where, by whom and when (ISO 8601) the side was written, as far as the node knows. */
  readonly node?: string;
  readonly user?: string;
  readonly time?: string;
}

/** Empty for a missing field. A long value has only its number of characters. */
interface FieldValue {
  readonly value?: unknown;
  readonly characters?: number;
}

/** A document with concurrent edits, as `conflicts` lists it and `settle` takes it. */
export interface Conflict<Body> {
  readonly id: Id;
  /** The first side is the winner, which readers see. */
  readonly sides: readonly Side<Body>[];
  /** The document from which the sides come, if the node has it. */
  readonly ancestor: Doc<Body> | undefined;
  readonly differences: readonly {
    readonly field: string;
    readonly ancestor: FieldValue;
    readonly sides: readonly FieldValue[];
  }[];
  /** The reason for which a validation function refuses the merge of the sides. Only the client tells it, not a device. */
  readonly mergeRefused?: string;
}

export interface Transfer extends Call {
  /** Ends at the total, and starts again when a transfer is repeated. An upload from a page reports only its start and its end. */
  readonly onProgress?: (bytes: number, total: number) => void;
}

interface NamesAndRoles {
  readonly names?: readonly string[];
  readonly roles?: readonly string[];
}

export interface Access {
  /** They read and write documents. Empty lists leave the database to admins; `'everybody'` and `{}` open it. */
  readonly members: NamesAndRoles | 'everybody';
  /** They also change indexes and access. */
  readonly admins?: NamesAndRoles;
}

/** The settings of docs/reference/http-api.md, in camel case. */
export type Settings = {
  /** How each field merges, such as `{ votes: 'counter', '*': 'latest' }`. It implies the resolver `merge`. `null` removes the rules. */
  readonly fields?: FieldRules | null;
} & (
  | {
      readonly strategy?: 'single-leader';
      readonly ack?: Ack;
      readonly followers?: number | 'majority';
      readonly onTimeout?: 'fail' | 'degrade' | 'block';
      readonly ackTimeoutMs?: number;
      readonly resolver?: 'keep' | 'last-write-wins' | 'merge' | 'text';
    }
  | { readonly strategy: 'multi-leader'; readonly resolver?: 'keep' | 'last-write-wins' | 'merge' | 'text' }
  | ({ readonly strategy: 'leaderless' } & Partial<LeaderlessSettings>)
);
