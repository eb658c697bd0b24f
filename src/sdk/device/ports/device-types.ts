/** The public types of `tercet/device`, the offline replica for browser apps: options, calls, drafts, sync status. */

import type {
  Call,
  ClientOptions,
  Conflict,
  Doc,
  Id,
  New,
  Rev,
  SchemaOptions,
  Settings,
  SharedDatabase,
} from '../../client/client.ts';
import type { TokenSource } from '../../client/requests/tokens.ts';
import type { SelectorWithUntypedValues } from '../../client/types/selector-types.ts';
import type { ClientCallsOnDevice } from './client-calls.ts';
import type { DeviceStorage } from './storage.ts';

/** The URLs of the nodes. A function is asked again whenever none of them answers. */
export type Addresses = string | readonly string[] | (() => Promise<readonly string[]>);

/** The options of `openDevice`. */
export interface DeviceOptions
  extends Pick<ClientOptions, 'app' | 'credentials' | 'fetch' | 'headers' | 'onFault' | 'strictJson'> {
  /**
   * Gives the person's token from an identity provider, in place of passwords and cookies. The device uses it from `signIn()` until
   * `signOut()`. Reads and writes need none.
   */
  readonly token?: TokenSource;
  /** Tells the devices of one origin apart. Default `tercet`. */
  readonly name?: string;
  /** Whose replica this is. Default: the person who last signed in here, or nobody. */
  readonly user?: string;
  /** The name beside this device's edits while nobody is signed in. Nodes do not check it. */
  readonly author?: () => string | undefined;
  /** Default: the browser's. */
  readonly storage?: DeviceStorage;
}

/** The options of a device's `database`. */
export interface DatabaseOptions<Body> extends SchemaOptions<Body> {
  /**
   * Lists, queries and conflicts show only the documents that match this Mango selector. The device forgets others once their edits
   * are sent, unless another call or tab has opened them. Nodes match the stored values: if `upgrade` changes one, name both.
   */
  readonly selector?: SelectorWithUntypedValues<NoInfer<Body>>;
  /** `all` fetches attachments in the background. By default they come when they are asked for. */
  readonly attachments?: 'all';
  /** Creates the database with these settings when the nodes lack it, if the person may. */
  readonly create?: Settings | undefined;
  /** The rule by which this device merges its edits with others. Default: that of the database. */
  readonly resolver?: 'merge' | 'text';
  /** Brings a document of an older shape into today's when it is read. The next save stores the result. It must have no side effects. */
  readonly upgrade?: ((document: Doc<Body>) => Doc<Body>) | undefined;
}

export interface Watched {
  /** Calls the listener after each change, until the returned function is called. */
  subscribe(listener: () => void): () => void;
}

/** The replicas of one browser, as `openDevice` gives them. Listeners are called when `user` changes, also in another tab. */
export interface Device extends Watched {
  /** Differs between devices, for caches and lists of dependencies. */
  readonly key: string;
  /** The owner of the replica. The name stays while the device is offline, and when the login expires. */
  readonly user: string | undefined;
  /** `hasEnded` is true once the sync of any tab has found that the nodes refuse the login of `user`. Edits go on, and wait for `signIn`. */
  readonly login: Watched & { readonly hasEnded: boolean };
  /**
   * Opens a database and keeps it in sync. Equal options give the same object. Another `selector` or `schema` gives another view of
   * the same replica, and a call without a schema keeps an earlier one. The other options hold for all views, and `close` closes them all.
   * @throws RequestError 400 when `attachments`, `create`, `resolver` or `upgrade` differs from that of an earlier call
   */
  database<Body extends object = Record<string, unknown>>(
    name: string,
    options?: DatabaseOptions<Body>,
  ): DeviceDatabase<Body>;
  /**
   * Signs in, and goes on with the sync. Another name opens another replica, which open databases and live queries then show.
   * Unsent edits that were made while nobody was signed in become this person's.
   * @throws RequestError 401 for a wrong name or password, or `no_cookie` if nothing can keep the login; NoAnswerError
   */
  signIn(name: string, password: string): Promise<void>;
  /**
   * Signs in the person of the option `token`. It needs a node, so call it only while `user` is undefined, or for another person.
   * @throws RequestError 401 without a good token; NoAnswerError
   */
  signIn(): Promise<void>;
  /** Ends the login, also offline, and removes the person's documents. Unsent and refused edits wait for the next `signIn`. */
  signOut(): Promise<void>;
  /** Creates a user at nodes with `--sign-up on`, and signs in. @throws ConflictError when the name is taken */
  signUp(name: string, password: string): Promise<void>;
  /** This device stays signed in, and the person's other devices need `signIn`. @throws RequestError 401 for a wrong password */
  changePassword(name: string, password: string, newPassword: string): Promise<void>;
  /**
   * Sets a new password by a code of the client's `createResetCode`, or by a link with the code behind `#`, and signs its user in.
   * That ends the person's other logins. Unsent edits stay, on all devices.
   * @throws RequestError 403 for a code that is wrong, used or ended; NoAnswerError
   */
  resetPassword(code: string, newPassword: string): Promise<void>;
  /** Deletes the user, and signs out. The name stays taken. @throws RequestError 401 for a wrong password */
  deleteAccount(name: string, password: string): Promise<void>;
  /** For the person of the option `token`: leaves all shared databases, and signs out. The app deletes the account at the provider. */
  deleteAccount(): Promise<void>;
  /**
   * The name of a new shared database, which the person manages. It works offline, and the nodes create the database from their template
   * later. The same `id` gives the same database on all the person's devices, so `newDatabase('notes', 'main')` is a private one.
   * While nobody is signed in, the database stays on the device. At the sign-in it becomes that person's, under another name.
   * @example const list = tercet.database<Item>(tercet.newDatabase('list'));
   */
  newDatabase(template: string, id?: string): string;
  /**
   * Takes an invitation by its code, or by a link with the code behind `#`. Gives the name of the database.
   * @throws RequestError 403 for a code that is wrong, used or ended; NoAnswerError
   */
  join(code: string, options?: Call): Promise<string>;
  /**
   * The person's shared databases, of one template or of all, now and after each change. The device remembers them for offline starts.
   * @example for await (const lists of tercet.shared('list')) render(lists);
   */
  shared(template?: string, options?: Call): AsyncIterable<readonly SharedDatabase[]>;
  /** Deletes a database for everybody, and on this device with its unsent edits. @throws RequestError 403; NoAnswerError */
  deleteDatabase(name: string, options?: Call): Promise<void>;
  /**
   * Sends any other request as the person, to the next node if one cannot be reached. A write that may have arrived is not sent again.
   * It gives a response of any status. Only `init.signal` ends the wait for a silent node.
   * @throws NoAnswerError
   * @example await tercet.request('/wiki/_design/a/_view/b')
   */
  request(path: string, init?: RequestInit): Promise<Response>;
  /**
   * Saves open drafts and ends the sync. Later writes are stored, and wait for the next `openDevice`.
   * @throws StorageFullError or StorageLostError, after closing, when the changes of a draft are stored nowhere
   */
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
  /** The device's storage is full. */
  | 'full'
  /** The app is outdated, or else this tab has lost its storage, and writes reject with `StorageLostError`. */
  | 'needs-reload';

/** An unsent edit that has failed for a reason that may pass. The device tries it again, and other edits do not wait for it. */
export interface Delayed {
  readonly id: Id;
  /** A node's `error`, such as `quota_exceeded` for a full database, `proxy` for a proxy's limit, or else the name of the error, such as `NoAnswerError`. */
  readonly error: string;
  readonly reason: string;
}

/**
 * An edit that a node refused, or with the error `lost` a version that the node does not have any more, as after a restore. Readers
 * see the node's version, and this one stays here.
 */
export interface Refused<Body> {
  readonly id: Id;
  readonly rev: Rev;
  readonly document: Doc<Body> & { readonly _deleted?: true };
  readonly error: string;
  readonly reason: string;
  /** Only of a deletion: the unsent edit that it has deleted. A `retry` of this edit sends it in place of the deletion. */
  readonly deletedEdit?: Refused<Body>;
}

/** It is the same in all tabs that have the same selector. Each change makes a new object. */
export interface SyncStatus<Body> {
  readonly state: SyncState;
  /** The cause of `offline`, `signed-out`, `denied`, `full` or `needs-reload`, or of a `syncing` that is held up. */
  readonly reason: string | undefined;
  /** Whether the nodes have retired this version of the option `app`. Edits are stored, and stay unsent until a later version opens the replica. */
  readonly isOutdated: boolean;
  /** The URL of the node that answered last. */
  readonly node: string | undefined;
  /** Whether the first sync has ended, now or at an earlier visit. A wider selector has a first sync of its own. */
  readonly isFilled: boolean;
  /**
   * Whether a first sync, also that of a wider selector, can still bring documents. Until then a missing document may exist.
   * It is false while the device is offline, signed out, denied, outdated or closed, and for a database with a new random name.
   */
  readonly isLoading: boolean;
  /** The number of documents with edits that no node has. */
  readonly unsent: number;
  readonly delayed: readonly Delayed[];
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
  /** Resolves when the device has read the document. It waits for a first sync as `get` does. */
  readonly ready: Promise<void>;
  /** Whether all changes are in the replica. */
  readonly isSaved: boolean;
  /** The reason why the last save failed. The draft keeps its changes and tries again. */
  readonly error: Error | undefined;
  /** Sets fields of `value` at once; undefined removes one. The first change of a missing document creates it. */
  change(fields: Partial<Body>): void;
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
  readonly _attachments?: Readonly<Record<string, { readonly content_type: string; readonly data: Blob | string }>>;
}

/**
 * The client's database, on this device. `live` has no limit of 1,000 and keeps the objects of unchanged documents, and design documents
 * are left out. A query scans until the device has built its index, in memory. Listeners are called when `sync` changes.
 */
export interface DeviceDatabase<Body extends object> extends ClientCallsOnDevice<Body>, Watched {
  /** The status of this database's sync. */
  readonly sync: SyncStatus<Body>;
  /**
   * Waits while `sync.isLoading`. It also resolves at the deadline, and when the first sync has stored nothing for five seconds.
   * @throws RequestError 400 `closed` when the database or the device is closed during the wait
   * @example await notes.ready(); const first = await notes.find({}).page();
   */
  ready(options?: Call): Promise<void>;
  /**
   * Waits until a node has taken or refused all edits.
   * @throws at the deadline: a RequestError for a denial, a retired version or a delayed edit, StorageFullError, or else NoAnswerError. It throws at
   * once when the database is closed, or when the person signs out with unsent edits.
   */
  sent(options?: Call): Promise<void>;
  /** Waits until `sync.state` is `synced`. It throws as {@link sent} does. */
  synced(options?: Call): Promise<void>;
  /**
   * Changes fields of the revision that the person saw, even when another one has arrived since. The database's rule merges the two,
   * or they stand in a conflict. Gives the resulting document, or this side of the conflict.
   * @example await events.save(shownInDialog, { title });
   */
  save(seen: Doc<Body>, fields: Partial<Body>): Promise<Doc<Body>>;
  /**
   * Stores defaults and samples for the ids that nobody has used. They count as nobody's edit: they replace no value, add to no
   * counter, and bring no deleted document back. So an app may call this at each start, also offline. It waits as `get` does.
   * @example await household.seed([{ _id: 'settings', currency: 'EUR' }]);
   */
  seed(documents: readonly (New<Body> & { readonly _id: Id })[], options?: Call): Promise<void>;
  /**
   * Opens a document for a person who types into it. Close the draft when the person leaves the document.
   * @example const draft = memos.draft(id); field.oninput = () => draft.change({ text: field.value });
   */
  draft(id: Id): Draft<Body>;
  /** All open conflicts, now and after each change of them. */
  liveConflicts(options?: Call): AsyncIterable<readonly Conflict<Body>[]>;
  /**
   * Asks a node whether it would take this document from this person; nothing is written. Offline, the answer is the last one
   * for this database, and at first yes.
   */
  mayWrite(document: Body & { readonly _id?: Id }): Promise<Permission>;
  /** The documents with edits that no node has, as readers see them. */
  unsentEdits(): Promise<readonly (Doc<Body> & { readonly _deleted?: true })[]>;
  /** Takes back the unsent edits of a document. An edit that is on its way to a node may still arrive. */
  discard(id: Id): Promise<void>;
  /**
   * Saves open drafts, and ends the sync and the live queries in this tab. Further calls of this object and changes of its drafts fail
   * with the error `closed`. The documents stay, and `database` opens them again.
   */
  close(): Promise<void>;
  /**
   * Closes the database and removes this person's replica from the device, with its unsent and refused edits. Another tab that has it
   * open syncs it again, if the person may still read it.
   */
  forget(): Promise<void>;
  /**
   * Moves a document with its attachments to another database of this device, and leaves its history behind. It needs a node: the
   * original is deleted only when a node has taken the copy. After a failure the call may be repeated.
   * @throws ConflictError when the target has another document of this id, or when this one has a conflict
   * @example await mine.move(id, family);
   */
  move(id: Id, target: Pick<DeviceDatabase<Body>, 'key' | 'name' | 'sync'>, options?: Call): Promise<void>;
  /** Forgets a refused edit. */
  dismiss(refused: Refused<Body>): Promise<void>;
  /** With `withoutMissingAttachments`, an edit that has got `missing_stub` deletes the files for which it waits. */
  retry(refused: Refused<Body>, options: { readonly withoutMissingAttachments?: boolean }): Promise<void>;
  /** Sends a refused edit again. A lost version goes as the same revision, if this person may write it. */
  retry(refused: Refused<Body>): Promise<void>;
  /** A file of a refused edit. Undefined when this device does not have its content. */
  refusedAttachment(refused: Refused<Body>, name: string): Promise<Blob | undefined>;
  /** Takes over revisions of another replica with their history, by default as unsent. A repeat changes nothing. */
  adopt(revisions: readonly ForeignRevision[], options?: { readonly unsent?: boolean }): Promise<void>;
}
