/** The types that programs give to a device and get from it. Documents, queries and conflicts are those of the client. */

import type { Call, ClientOptions, Conflict, Database, Doc, Id, Rev, Settings } from '../../client/client.ts';
import type { DeviceStorage } from './storage.ts';

/** The URLs of the nodes. A function is asked again whenever none of them answers. */
export type Addresses = string | readonly string[] | (() => Promise<readonly string[]>);

export interface DeviceOptions extends Pick<ClientOptions, 'credentials' | 'fetch' | 'headers' | 'onFault'> {
  /** Tells the devices of one origin apart. Default `tercet`. */
  readonly name?: string;
  /** Whose replica this is. Default: the person who last signed in here, or nobody. */
  readonly user?: string;
  /** The name beside this device's edits while nobody is signed in. Nodes do not check it. */
  readonly author?: () => string | undefined;
  /** Default: the browser's. */
  readonly storage?: DeviceStorage;
}

export interface DatabaseOptions<Body> {
  /** The device gets only the documents that match this Mango selector. */
  readonly selector?: object;
  /** `all` fetches attachments in the background. By default they come when they are asked for. */
  readonly attachments?: 'all';
  /** Creates the database with these settings when the nodes lack it, if the person may. */
  readonly create?: Settings | undefined;
  /** The rule by which this device merges its edits with others. Default: that of the database. */
  readonly resolver?: 'merge' | 'text';
  /** Brings a document of an older shape into today's when it is read. Nothing is written. */
  readonly upgrade?: (document: Doc<Body>) => Doc<Body>;
}

export interface Watched {
  /** Calls the listener after each change, until the returned function is called. */
  subscribe(listener: () => void): () => void;
}

/** Listeners hear when `user` changes, also in another tab. */
export interface Device extends Watched {
  /** The owner of the replica. The name stays while the device is offline, and when the session expires. */
  readonly user: string | undefined;
  /** Opens a database and keeps it in sync. The same name gives the same object, with the options of the first call. */
  database<Body extends object = Record<string, unknown>>(
    name: string,
    options?: DatabaseOptions<Body>,
  ): DeviceDatabase<Body>;
  /**
   * Gets a session, and goes on with the sync. Another name opens another replica, which open databases and live queries then show.
   * Unsent edits that were made while nobody was signed in become this person's.
   * @throws RequestError 401 for a wrong name or password; NoAnswerError
   */
  signIn(name: string, password: string): Promise<void>;
  /** Ends the session, also offline, and removes the person's documents. Unsent and refused edits wait for the next `signIn`. */
  signOut(): Promise<void>;
  /**
   * Sends any other request as the person, to the next node if one cannot be reached. A write that may have arrived is not sent again.
   * @throws NoAnswerError
   * @example await tercet.request('/wiki/_design/a/_view/b')
   */
  request(path: string, init?: RequestInit): Promise<Response>;
  /** Saves open drafts and ends the sync. */
  close(): Promise<void>;
}

export type SyncState =
  | 'connecting'
  | 'syncing'
  | 'synced'
  | 'offline'
  /** The node wants to know who asks. Edits wait for `signIn`. */
  | 'signed-out'
  /** The node does not let this person in, lacks the database, or refuses the selector. */
  | 'denied'
  /** The device has no room. */
  | 'full';

/** An edit that a node refused. Readers see the node's version again, and the edit stays here. */
export interface Refused<Body> {
  readonly id: Id;
  readonly rev: Rev;
  readonly document: Doc<Body> & { readonly _deleted?: true };
  readonly error: string;
  readonly reason: string;
}

/** It is the same in all tabs. Each change makes a new object. */
export interface SyncStatus<Body> {
  readonly state: SyncState;
  /** The cause of `offline`, `signed-out`, `denied` or `full`. */
  readonly reason: string | undefined;
  /** The URL of the node that answered last. */
  readonly node: string | undefined;
  /** Whether the first sync has ended, now or at an earlier visit. */
  readonly isFilled: boolean;
  /** The number of documents with edits that no node has. */
  readonly unsent: number;
  readonly refused: readonly Refused<Body>[];
}

export type Permission = { readonly allowed: true } | { readonly allowed: false; readonly reason: string };

/**
 * A document that a person edits. It saves while the person types, and outlives a closed tab. Edits from elsewhere are merged by
 * the database's rule. When the rule cannot merge them, the draft keeps showing this person's side of the conflict.
 */
export interface Draft<Body> extends Watched {
  /** The document with all changes. Undefined until `ready`, and while there is no such document. Each change makes a new object. */
  readonly value: (Body & { readonly _id: Id }) | undefined;
  readonly ready: Promise<void>;
  /** Whether all changes are in the replica. */
  readonly isSaved: boolean;
  /** The reason why the last save failed. The draft keeps its changes and tries again. */
  readonly error: Error | undefined;
  /** Sets members of `value` at once; undefined removes one. The first change of a missing document creates it. */
  change(members: Partial<Body>): void;
  /** Saves now. */
  flush(): Promise<void>;
  /** Saves, and stops following the document. */
  close(): Promise<void>;
}

/** A revision as PouchDB gives it with `revs: true`. Attachments have `data`: a Blob, or base64. */
export interface ForeignRevision {
  readonly _id: string;
  readonly _rev: string;
  readonly _revisions?: { readonly start: number; readonly ids: readonly string[] };
  readonly _deleted?: boolean;
  readonly _attachments?: Readonly<
    Record<string, { readonly content_type: string; readonly data: Blob | string }>
  >;
}

/**
 * The client's database, on this device. `live` has no limit of 1,000 and keeps the objects of unchanged documents, `sort` needs no
 * index, and design documents are left out. Listeners hear when `sync` changes.
 */
export interface DeviceDatabase<Body extends object>
  extends Pick<Database<Body>, keyof Database<Body>>,
    Watched {
  readonly sync: SyncStatus<Body>;
  /** Waits until a node has taken or refused all edits. @throws NoAnswerError at the deadline */
  sent(options?: Call): Promise<void>;
  /** Waits until `sync.state` is `synced`. @throws NoAnswerError at the deadline */
  synced(options?: Call): Promise<void>;
  /**
   * Changes members of the revision that the person saw, even when another one has arrived since. The database's rule merges the two,
   * or they stand in a conflict. Gives the resulting document, or this side of the conflict.
   * @example await events.save(shownInDialog, { title });
   */
  save(seen: Doc<Body>, members: Partial<Body>): Promise<Doc<Body>>;
  /** @example const draft = memos.draft(id); field.oninput = () => draft.change({ text: field.value }); */
  draft(id: Id): Draft<Body>;
  /** All open conflicts, now and after each change of them. */
  liveConflicts(options?: Call): AsyncIterable<readonly Conflict<Body>[]>;
  /**
   * Asks a node whether it would take this document from this person; nothing is written. Offline, the answer is the last one
   * for this database, and at first yes.
   */
  mayWrite(document: Body & { readonly _id?: Id }): Promise<Permission>;
  /** Forgets a refused edit. */
  dismiss(refused: Refused<Body>): Promise<void>;
  /** Sends a refused edit again. */
  retry(refused: Refused<Body>): Promise<void>;
  /** Takes over revisions of another replica with their history, by default as unsent. A repeat changes nothing. */
  adopt(revisions: readonly ForeignRevision[], options?: { readonly unsent?: boolean }): Promise<void>;
}
