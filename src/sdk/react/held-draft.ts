/**
 * The one draft that all components of a page share for a document, for `useDraft` and `useSharedText`. With a draft each, a
 * component that mounts again would miss the keystrokes that its predecessor is still saving.
 *
 * 1. Changes that come before the device has read the document wait, and then apply to it. They do not wait for a first sync,
 *    because only the memory has them.
 * 2. The draft closes when no component holds it and all its changes are saved.
 * 3. A failure that no component can show becomes an unhandled rejection.
 */

import type { Id } from '../client/client.ts';
import { checkSpreadIsJson } from '../client/input/json-checks.ts';
import type { DeviceDatabase, Draft } from '../device/ports/device-types.ts';
import { type DataSource, scopeOf } from './data-source.ts';

type DraftDatabase<Body extends object> = Pick<DeviceDatabase<Body>, 'draft' | 'key' | 'subscribe' | 'sync'> &
  DataSource;

export interface DraftState<Body> extends Pick<Draft<Body>, 'error' | 'isSaved' | 'value'> {
  readonly isLoading: boolean;
}

const heldDrafts = new Map<string, HeldDraft<object>>();

/** The returned function throws when the present person has gone. Edits of nobody go to the person who signs in. */
export function personCheckOf(database: DataSource): () => void {
  const { user } = database;
  return () => {
    if (user !== undefined && user !== database.user)
      throw new Error('The change is not saved, because its person is not signed in any more.');
  };
}

/** The caller must `hold` or `change` the result at once. */
export function heldDraftOf<Body extends object>(database: DraftDatabase<Body>, id: Id): HeldDraft<Body> {
  const key = scopeOf(database) + id;
  if (!heldDrafts.has(key)) heldDrafts.set(key, new HeldDraft(database, id, () => heldDrafts.delete(key)) as never);
  return heldDrafts.get(key) as never;
}

class HeldDraft<Body extends object> {
  /** Undefined until the device has read the document. */
  draft: Draft<Body> | undefined;
  readonly #database: DraftDatabase<Body>;
  readonly #id: Id;
  readonly #holders = new Set<() => void>();
  readonly #opening: Promise<void>;
  #forget: (() => void) | undefined;
  #early: Partial<Body> | undefined;
  #isReady = false;
  #readyError: Error | undefined;
  #failure: Error | undefined;
  #refusal: Error | undefined;

  constructor(database: DraftDatabase<Body>, id: Id, forget: () => void) {
    this.#database = database;
    this.#id = id;
    this.#forget = forget;
    this.#opening = this.#open(database)
      .catch((error) => {
        this.#failure = error;
      })
      .then(() => this.#notify());
  }

  get state(): DraftState<Body> {
    const early = this.#early && ({ ...this.#early, _id: this.#id } as Draft<Body>['value']);
    return {
      value: this.draft?.value ?? early,
      isLoading: !this.#failure && (!this.draft || (!this.draft.value && !this.#isReady)),
      isSaved: !early && (this.draft?.isSaved ?? true),
      error: this.#failure ?? this.draft?.error ?? this.#readyError ?? this.#presentRefusal(),
    };
  }

  /** Calls the listener now and after each change of the draft or the sync, until the signal ends. */
  hold(listener: () => void, signal: AbortSignal): void {
    this.#holders.add(listener);
    const unsubscribe = this.#database.subscribe(listener);
    signal.addEventListener('abort', () => {
      unsubscribe();
      this.#holders.delete(listener);
      void this.#saveIfUnheld();
    });
    listener();
  }

  change(fields: Partial<Body>): void {
    if (this.draft) {
      this.draft.change(fields);
      this.#failure = undefined;
    } else if (this.#failure) throw this.#failure;
    else {
      // The draft checks only the copy, which shows no trace of an instance's getters.
      checkSpreadIsJson(fields, this.#database.strictness ?? {});
      this.#early = { ...this.#early, ...fields };
    }
    this.#notify();
    if (this.#holders.size === 0) void this.#saveIfUnheld();
  }

  /** A draft goes on showing a refused edit, and takes no edits of others meanwhile. An equal reason gives the same object. */
  #presentRefusal(): Error | undefined {
    const { reason, refused, state } = this.#database.sync;
    const shown = (this.draft?.value as { _rev?: string } | undefined)?._rev;
    const own = refused.find(({ id, rev }) => id === this.#id && rev === shown);
    const message = own ? own.reason : state === 'denied' ? reason : undefined;
    if (message !== this.#refusal?.message) this.#refusal = message === undefined ? undefined : new Error(message);
    return this.#refusal;
  }

  async #open(database: DraftDatabase<Body>): Promise<void> {
    const checkPerson = personCheckOf(database);
    // `opened` is no part of the public type. Unlike `ready`, it does not wait for a first sync.
    const draft: Draft<Body> & { readonly opened?: Promise<void> } = database.draft(this.#id);
    await (draft.opened ?? draft.ready).catch(async (error) => {
      await draft.close();
      throw error;
    });
    draft.subscribe(() => this.#notify());
    this.draft = draft;
    void draft.ready
      .catch((error) => {
        this.#readyError = error;
      })
      .then(() => {
        this.#isReady = true;
        this.#notify();
      });
    if (!this.#early) return;
    checkPerson();
    const early = this.#early;
    this.#early = undefined;
    draft.change(early);
  }

  /** After a failure the draft keeps its changes and tries again, and the next component finds them there. */
  async #saveIfUnheld(): Promise<void> {
    const hasEarlyChanges = this.#early !== undefined;
    await this.#opening;
    if (this.#holders.size > 0) return;
    await this.draft?.flush();
    this.#notify();
    if (hasEarlyChanges && this.#failure) throw this.#failure;
  }

  #notify(): void {
    for (const listener of [...this.#holders]) listener();
    const isIdle = this.draft ? this.draft.isSaved : this.#failure;
    if (this.#holders.size > 0 || !isIdle || !this.#forget) return;
    this.#forget();
    this.#forget = undefined;
    void this.draft?.close();
  }
}
