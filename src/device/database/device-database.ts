/** The calls that only a device has. shapes.ts describes them. */

import { hasStatus, isPassing, refusal } from '../../client/client-errors.ts';
import { callTakes, takeOnly } from '../../client/options.ts';
import type { Call } from '../../client/shapes.ts';
import { pause } from '../../client/waiting.ts';
import { parseRevision, type Revision } from '../../document/graph/revision.ts';
import { readHistory } from '../../document/synced-document.ts';
import { isUnsent, sideAfter, versionIn } from '../core/entry.ts';
import { dismissed, withoutUnsent } from '../core/offers.ts';
import { browser } from '../ports/browser.ts';
import type { DeviceDatabase, Permission, SyncStatus } from '../ports/shapes.ts';
import type { Link } from '../sync/link.ts';
import { deadlineMsDefault, documentCalls } from './document-calls.ts';
import { OpenDraft } from './draft.ts';
import { checkedBody, checkedRefused, checkId } from './input.ts';
import { type OpenDatabase, signedOut } from './open-database.ts';
import type { SharingCalls } from './sharing.ts';

/** A person waits for this answer before typing. */
const permissionMs = 3_000;

export function deviceDatabase<Body extends object>(database: OpenDatabase<Body>): DeviceDatabase<Body> {
  let status = database.status();
  let hasAsked = false;
  database.subscribe(() => {
    const next = database.status();
    if (!isSame(next, status)) status = next;
    // Some browsers ask the person, so this waits until there is something to lose.
    if (next.unsent === 0 || hasAsked) return;
    hasAsked = true;
    browser.navigator?.storage?.persist?.().catch(database.link.replica.options.onFault);
  });

  const flush = () => Promise.all([...database.flushes].map((flush) => flush()));

  /** The replica, with the saves of open drafts and the writes of other tabs. */
  async function upToDate() {
    await flush();
    const replica = await database.loaded();
    await replica.catchUp();
    return replica;
  }

  async function until(holds: () => boolean, call: Call = {}): Promise<void> {
    callTakes(call);
    const { deadlineMs = deadlineMsDefault, signal } = call;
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
    if (!isOver()) await pause(deadlineMs, signal, listen).finally(() => stop());
    if (hasHeld) return;
    if (!isReplaced()) throw database.obstacle();
    // Edits of nobody go to the person who signs in. Those of a person wait for that person.
    if (replica.options.user !== undefined && replica.open().some(isUnsent)) throw signedOut('unknown');
    return until(holds, { signal, deadlineMs: endMs - Date.now() });
  }

  /** A call whose code comes on demand. */
  function later<Name extends keyof SharingCalls>(name: Name): SharingCalls[Name] {
    return (async (...given: never[]) => {
      database.checkNotLeft();
      const call: (...given: never[]) => unknown = (await database.sharing()).callsOf(database as never)[name];
      return call(...given);
    }) as never;
  }

  return {
    ...documentCalls(database),
    invite: later('invite'),
    withdraw: later('withdraw'),
    people: later('people'),
    setRight: later('setRight'),
    leave: later('leave'),
    move: later('move'),
    get name() {
      return database.name;
    },
    get sync() {
      return status;
    },
    subscribe(listener) {
      let told = status;
      return database.subscribe(() => {
        if (told === status) return;
        told = status;
        listener();
      });
    },
    sent: (call) => until(() => status.unsent === 0, call),
    synced: (call) => until(() => status.state === 'synced', call),
    async *liveConflicts(call = {}) {
      yield* (await database.onDemand()).followConflicts(database, call);
    },

    async mayWrite(document) {
      database.checkNotLeft();
      return askPermission(database.link, document);
    },

    async adopt(revisions, options) {
      takeOnly(options, 'unsent');
      const store = database.writer();
      const { adoptAll } = await database.onDemand();
      await store((replica) => adoptAll(replica, revisions, options?.unsent ?? true));
    },

    draft(id) {
      checkId(id);
      return new OpenDraft(database, id);
    },

    async save(seen, members) {
      const { _id: id } = seen;
      checkId(id);
      if (seen._rev !== undefined && !parseRevision(seen._rev)) throw refusal('Invalid rev format');
      const saving = {
        id,
        rev: seen._rev as Revision,
        seen: checkedBody(seen),
        wanted: checkedBody({ ...seen, ...members }),
      };
      const store = database.writer();
      await database.check(saving.wanted);
      const { entry, rev } = await store((replica) => replica.save(saving));
      return database.documentOf(id, sideAfter(entry, rev)!);
    },

    async dismiss(refused) {
      const { id, rev } = checkedRefused(refused);
      await database.writer()((replica) => replica.changeEntry(id, (entry) => ({ entry: dismissed(entry, rev) })));
    },

    async retry(refused) {
      const { id, rev } = checkedRefused(refused);
      const store = database.writer();
      const { retried } = await database.onDemand();
      await store((replica) =>
        replica.changeEntry(id, (entry, writing) => ({ entry: retried(entry, rev as Revision, writing) })),
      );
    },

    async unsentEdits() {
      return (await upToDate())
        .open()
        .filter(isUnsent)
        .map((entry) => {
          const { deleted, revision: rev } = readHistory(entry.history).leaves[0]!;
          return database.shownWithDeletion(entry.id, { rev, body: '{}', ...versionIn(entry, rev), deleted });
        });
    },

    async discard(id) {
      checkId(id);
      const store = database.writer();
      await flush();
      await store((replica) =>
        replica.change((pages) =>
          isUnsent(pages.entry(id)) ? { entries: [withoutUnsent(pages.entry(id))] } : undefined,
        ),
      );
    },

    async close() {
      await flush().finally(() => database.leave());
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

async function askPermission({ nodes, path, replica }: Link, doc: object): Promise<Permission> {
  const { storage, user } = replica.options;
  const key = `refusal ${replica.space}`;
  let reason = storage.notes.get(key);
  try {
    const body = { user, doc: { ...doc, _attachments: undefined } };
    ({ reason } = await nodes.json<{ reason?: string }>(`${path}/_may_write`, {
      body,
      silenceMs: permissionMs,
    }));
  } catch (error) {
    if (hasStatus(error, 403)) ({ reason } = error);
    // Edits can wait for a network, for a sign-in, and for the database.
    else if (!isPassing(error) && ![401, 404].some((status) => hasStatus(error, status))) throw error;
  }
  storage.notes.set(key, reason);
  return reason === undefined ? { allowed: true } : { allowed: false, reason };
}
