/** The calls that only a device has. shapes.ts describes them. */

import { hasStatus, isPassing, NoAnswerError, refusal } from '../../client/client-errors.ts';
import type { Call } from '../../client/shapes.ts';
import { pause } from '../../client/waiting.ts';
import { parseRevision, type Revision } from '../../document/graph/revision.ts';
import { edit } from '../core/edits.ts';
import { type Entry, sideAfter } from '../core/entry.ts';
import { merged } from '../core/merges.ts';
import { save } from '../core/saves.ts';
import { browser } from '../ports/browser.ts';
import type { DeviceDatabase, Permission } from '../ports/shapes.ts';
import type { Link } from '../sync/link.ts';
import { followConflicts } from './conflicts.ts';
import { deadlineMsDefault, documentCalls } from './document-calls.ts';
import { OpenDraft } from './draft.ts';
import { checkedBody, checkId } from './input.ts';
import type { OpenDatabase } from './open-database.ts';
import { adoptAll } from './writes.ts';

/** A person waits for this answer before typing. */
const permissionMs = 3_000;

export function deviceDatabase<Body extends object>(database: OpenDatabase<Body>): DeviceDatabase<Body> {
  let status = database.status();
  let hasAsked = false;
  database.subscribe(() => {
    const next = database.status();
    if (JSON.stringify(next) !== JSON.stringify(status)) status = next;
    // Some browsers ask the person, so this waits until there is something to lose.
    if (next.unsent === 0 || hasAsked) return;
    hasAsked = true;
    browser.navigator?.storage?.persist?.().catch(database.link.replica.options.onFault);
  });

  async function until(
    holds: () => boolean,
    { deadlineMs = deadlineMsDefault, signal }: Call = {},
  ): Promise<void> {
    await Promise.all([...database.flushes].map((flush) => flush()));
    await (await database.loaded()).catchUp();
    let hasHeld = holds();
    let stop = () => {};
    const listen = (wake: () => void) => {
      stop = database.subscribe(() => {
        hasHeld ||= holds();
        if (hasHeld || database.isClosed) wake();
      });
    };
    if (!hasHeld) await pause(deadlineMs, signal, listen).finally(() => stop());
    if (!hasHeld) throw new NoAnswerError(status.reason, 'unknown');
  }

  return {
    ...documentCalls(database),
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
    liveConflicts: (call = {}) => followConflicts(database, call),
    mayWrite: (document) => askPermission(database.link, document),
    adopt: async (revisions, { unsent = true } = {}) => adoptAll(await database.loaded(), revisions, unsent),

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
      const { entry, rev } = await (await database.loaded()).changeEntry(id, (before, writing) =>
        save(before, saving, writing),
      );
      return database.documentOf(id, sideAfter(entry, rev)!);
    },

    async dismiss({ id, rev }) {
      await (await database.loaded()).changeEntry(id, (entry) => ({ entry: withoutRefused(entry, rev) }));
    },

    async retry({ id, rev }) {
      await (await database.loaded()).changeEntry(id, (entry, writing) => {
        const refused = entry.refused?.find((each) => each.rev === rev);
        if (!refused) return { entry };
        const again = edit(
          withoutRefused(entry, rev),
          { ...refused, parents: refused.base ? [refused.base] : [] },
          writing,
        );
        return { entry: merged(again.entry, writing) };
      });
    },
  };
}

function withoutRefused(entry: Entry, rev: string): Entry {
  return { ...entry, refused: entry.refused?.filter((each) => each.rev !== rev) };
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
