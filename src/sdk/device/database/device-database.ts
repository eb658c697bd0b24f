/** Builds the object that an app gets from a browser device's `database()`: sync status, drafts and refused edits. */

import { parseRevision, type RevisionId } from '../../../core/document/graph/revision.ts';
import { parseRevisionHistory } from '../../../core/sync/synced-document.ts';
import { invalidCallError } from '../../client/client-errors.ts';
import { checkSpreadIsJson, type JsonStrictness } from '../../client/input/json-checks.ts';
import { checkCallOptions, refuseMisplacedOptions } from '../../client/input/options.ts';
import { unwrapProxy } from '../../client/reactive-proxies.ts';
import { abortableSleep } from '../../client/requests/waiting.ts';
import type { Call } from '../../client/types/client-types.ts';
import {
  findDescendantLeaf,
  findRevisionInDeviceEntry,
  hasUnsentRevisions,
  refusedVersionsOf,
} from '../core/document-entry.ts';
import { discardUnsentRevisions, dismissRefusedEdit } from '../core/push-offers.ts';
import { retryRefusedEdit, retryWithoutMissingAttachments } from '../core/retry-refused.ts';
import { browserGlobals } from '../ports/browser.ts';
import type { DeviceDatabase, SyncStatus } from '../ports/device-types.ts';
import type { DeviceSyncContext } from '../sync/sync-link.ts';
import { followDeviceConflicts } from './conflicts.ts';
import { checkBodyInView, type DeviceDatabaseView } from './database-views.ts';
import { seedDeviceDatabase } from './defaults.ts';
import { createDeviceDocumentCalls } from './document-calls.ts';
import { DocumentDraft } from './draft.ts';
import { deviceDeadlineMsDefault, waitForDocument, waitForFirstSync } from './first-sync.ts';
import { importPouchDbRevisions } from './foreign-revisions.ts';
import {
  checkDeviceDocumentId,
  checkRefusedEditArgument,
  documentNotFoundError,
  missingAttachmentError,
  validateAndSerializeDocument,
} from './input-checks.ts';
import { type DeviceWriteRunner, type OpenedDeviceDatabase, signedOutError } from './open-device-database.ts';
import type { DatabaseSharingCalls } from './sharing.ts';
import { fetchWritePermission } from './write-permission.ts';

/** `tercet/react` reads these. They are no part of the public type. */
interface DatabaseFactsForHooks {
  /** The owner of the replica, so that no hook shows the documents of the former person. */
  readonly user: string | undefined;
  /** Presence reads the nodes from it, and a shared text the rule. */
  link(): DeviceSyncContext;
  readonly strictness: JsonStrictness;
}

export function createDeviceDatabase<Body extends object>(
  database: OpenedDeviceDatabase<Body>,
  view: DeviceDatabaseView,
): DeviceDatabase<Body> & DatabaseFactsForHooks {
  const presentStatus = () => ({
    ...database.status(),
    isFilled: database.isFilled(view),
    isLoading: !database.isClosed && database.isLoading(view),
  });
  let status = presentStatus();
  let hasRequestedPersistence = false;
  let lastCheck: unknown;
  database.subscribe(() => {
    const next = presentStatus();
    if (!isSame(next, status)) status = next;
    // Some browsers ask the person, so this waits until there is something to lose.
    if (next.unsent === 0 || hasRequestedPersistence) return;
    hasRequestedPersistence = true;
    browserGlobals.navigator?.storage?.persist?.().catch(database.link.replica.options.onFault);
  });

  const flush = () => Promise.all(database.flush());

  /** The replica, with the saves of open drafts and the writes of other tabs. */
  async function upToDate() {
    await flush();
    const replica = await database.loaded();
    await replica.catchUp();
    return replica;
  }

  async function until(holds: () => boolean, call: Call = {}): Promise<void> {
    checkCallOptions(call);
    const { deadlineMs = deviceDeadlineMsDefault, signal } = call;
    const endMs = Date.now() + deadlineMs;
    const { replica } = database.link;
    await upToDate();
    let hasHeld = false;
    const isReplaced = () => replica !== database.link.replica;
    const isOver = () => {
      hasHeld ||= !isReplaced() && holds();
      return hasHeld || isReplaced() || database.isClosed;
    };
    let stop = () => {};
    const listen = (wake: () => void) => {
      stop = database.subscribe(() => isOver() && wake());
    };
    if (!isOver()) await abortableSleep(deadlineMs, signal, listen).finally(() => stop());
    if (hasHeld) return;
    if (!isReplaced()) throw database.syncError();
    // Edits of nobody go to the person who signs in. Those of a person wait for that person.
    if (replica.options.user !== undefined && replica.pending().some(hasUnsentRevisions))
      throw signedOutError('unknown');
    return until(holds, { signal, deadlineMs: endMs - Date.now() });
  }

  /** `put` and `save` await their schema even if there is none. This write waits as long, so that it does not overtake them. */
  const storeInCallOrder: DeviceWriteRunner = (write) => {
    const store = database.writer();
    return Promise.resolve(write).then(store);
  };

  function sharingCalls(): DatabaseSharingCalls {
    database.checkNotDisposed();
    return database.sharing().callsOf(database as OpenedDeviceDatabase<unknown>);
  }

  return {
    ...createDeviceDocumentCalls(database, view),
    invite: async (options) => sharingCalls().invite(options),
    withdraw: async (id, call) => sharingCalls().withdraw(id, call),
    people: async (call) => sharingCalls().people(call),
    setRight: async (person, right, call) => sharingCalls().setRight(person, right, call),
    setTitle: async (title, call) => sharingCalls().setTitle(title, call),
    leave: async (call) => sharingCalls().leave(call),
    async move(id, target, call = {}) {
      checkDeviceDocumentId(id);
      await waitForDocument(database, view, id, call);
      return sharingCalls().move(id, target, call);
    },

    get name() {
      return database.name;
    },
    link: () => database.link,
    strictness: { strictJson: database.strictness.strictJson ?? false },
    get user() {
      return database.link.replica.options.user;
    },
    get sync() {
      return status;
    },
    subscribe(listener) {
      let lastNotified = status;
      return database.subscribe(() => {
        if (lastNotified === status) return;
        lastNotified = status;
        listener();
      });
    },
    async ready(call = {}) {
      checkCallOptions(call);
      await waitForFirstSync(database, view, call);
    },
    sent: (call) => until(() => status.unsent === 0, call),
    synced: (call) => until(() => status.state === 'synced', call),
    liveConflicts: (call = {}) => followDeviceConflicts(database, call, view.selector),

    async mayWrite(document) {
      database.checkNotDisposed();
      return fetchWritePermission(database.link, document);
    },

    seed: (documents, call = {}) => seedDeviceDatabase(database, view, documents, call),

    async adopt(revisions, options) {
      database.checkNotDisposed();
      refuseMisplacedOptions(options, 'unsent');
      await storeInCallOrder((replica) =>
        importPouchDbRevisions(replica, revisions, options?.unsent ?? true, database.strictness),
      );
    },

    draft(id) {
      checkDeviceDocumentId(id);
      return new DocumentDraft(database, id, view);
    },

    async save(seen, fields) {
      const { _id: id } = seen;
      checkDeviceDocumentId(id);
      if (seen._rev !== undefined && !parseRevision(seen._rev)) throw invalidCallError('Invalid rev format');
      checkSpreadIsJson(fields, database.strictness);
      const read = database.reads.get(unwrapProxy(seen));
      // A program may write the revision of its last save into the document.
      const shown = read?.rev === seen._rev ? read : undefined;
      const saving = {
        id,
        rev: seen._rev as RevisionId,
        seen: validateAndSerializeDocument(seen),
        wanted: validateAndSerializeDocument({ ...seen, ...fields }, database.strictness),
        named: Object.keys({ ...fields }),
        shown,
        reader: shown && unwrapProxy(seen),
      };
      const store = database.writer();
      const checking = checkBodyInView(view, saving.wanted);
      // An asynchronous schema must not change the order of the saves.
      if (checking) lastCheck = Promise.allSettled([lastCheck, checking]).then(() => checking);
      await (checking && lastCheck);
      const files = Object.keys({ ...seen._attachments });
      const { entry, rev } = await store((replica) =>
        replica.save(saving, ({ history, sides }, made) => {
          if (!made && !history && saving.named.length === 0) throw documentNotFoundError(id);
          const lost = files.find((name) => !made?.attachments?.some((stub) => stub.name === name));
          if (made && history && sides === 0 && lost) throw missingAttachmentError(lost);
        }),
      );
      const side = findDescendantLeaf(entry, rev);
      return side ? database.documentOf(id, side) : seen;
    },

    async dismiss(refused) {
      database.checkNotDisposed();
      const { id, rev } = checkRefusedEditArgument(refused);
      await storeInCallOrder((replica) =>
        replica.changeEntry(id, (entry) => ({ entry: dismissRefusedEdit(entry, rev) })),
      );
    },

    async retry(refused, options?: { readonly withoutMissingAttachments?: boolean }) {
      database.checkNotDisposed();
      const { id, rev } = checkRefusedEditArgument(refused);
      const retry = options?.withoutMissingAttachments ? retryWithoutMissingAttachments : retryRefusedEdit;
      await storeInCallOrder((replica) =>
        replica.changeEntry(id, (entry, context) => ({ entry: retry(entry, rev as RevisionId, context) })),
      );
    },

    async refusedAttachment(refused, name) {
      const { id, rev } = checkRefusedEditArgument(refused);
      const { files, pages } = await upToDate();
      const version = refusedVersionsOf(pages.entry(id)).find((each) => each.rev === rev);
      const stub = version?.attachments?.find((each) => each.name === name);
      return stub && (await files.get(stub.blob))?.slice(0, undefined, stub.contentType);
    },

    async unsentEdits() {
      return (await upToDate())
        .pending()
        .filter(hasUnsentRevisions)
        .map((entry) => {
          const { deleted, revision: rev } = parseRevisionHistory(entry.history).leaves[0]!;
          return database.documentOrTombstoneOf(entry.id, {
            rev,
            body: '{}',
            ...findRevisionInDeviceEntry(entry, rev),
            deleted,
          });
        });
    },

    async discard(id) {
      checkDeviceDocumentId(id);
      const store = database.writer();
      await flush();
      await store((replica) =>
        replica.change((pages) =>
          hasUnsentRevisions(pages.entry(id)) ? { entries: [discardUnsentRevisions(pages.entry(id))] } : undefined,
        ),
      );
    },

    async close() {
      await flush().finally(() => database.dispose());
    },
    forget: () => database.forget(),
  };
}

/** After a restore there may be very many refused versions, which are not turned into text for this. */
function isSame<Body>({ refused, ...rest }: SyncStatus<Body>, other: SyncStatus<Body>): boolean {
  return (
    JSON.stringify([rest, refused.length]) ===
      JSON.stringify([{ ...other, refused: undefined }, other.refused.length]) &&
    refused.every((each, at) => each === other.refused[at])
  );
}
