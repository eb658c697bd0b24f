/** A device's `seed`: stores an app's default documents for the ids that nobody has used. */

import { invalidCallError } from '../../client/client-errors.ts';
import { checkCallOptions } from '../../client/input/options.ts';
import type { Call, New } from '../../client/types/client-types.ts';
import { blindCut, type DeviceDocumentEntry } from '../core/document-entry.ts';
import { applyDeviceEdit } from '../core/edits.ts';
import { checkBodyInView, type DeviceDatabaseView } from './database-views.ts';
import { waitForDocument } from './first-sync.ts';
import { missingAttachmentError } from './input-checks.ts';
import type { OpenedDeviceDatabase } from './open-device-database.ts';
import { type IncomingDocumentWrite, parseDocumentWrite, storeAttachmentContents } from './writes.ts';

export async function seedDeviceDatabase<Body>(
  database: OpenedDeviceDatabase<Body>,
  view: DeviceDatabaseView,
  documents: readonly New<object>[],
  call: Call,
): Promise<void> {
  checkCallOptions(call);
  if (!Array.isArray(documents)) throw invalidCallError('seed takes an array of documents.');
  const defaults = documents.map((document) => checkDefault(parseDocumentWrite(document, database.strictness)));
  if (new Set(defaults.map(({ id }) => id)).size < defaults.length)
    throw invalidCallError('Each default needs an _id of its own.');
  const store = database.writer();
  for (const { body } of defaults) await checkBodyInView(view, body);
  await Promise.all(defaults.map(({ id }) => waitForDocument(database, view, id, call)));
  await store(async (replica) => {
    const missing = defaults.filter(({ id }) => isUnused(replica.pages.entry(id), database));
    if (missing.length === 0) return;
    const stubs = await Promise.all(missing.map((each) => storeAttachmentContents(replica, each)));
    await replica.change((pages, context) => ({
      entries: missing.flatMap(({ body, id }, at) => {
        const entry = pages.entry(id);
        const edit = { parents: [], body, attachments: stubs[at], yields: 'default' } as const;
        return isUnused(entry, database) ? applyDeviceEdit({ ...entry, cut: blindCut }, edit, context).entry : [];
      }),
    }));
  });
}

function checkDefault(incoming: IncomingDocumentWrite): IncomingDocumentWrite {
  if (incoming.isNew || incoming.base || incoming.deleted)
    throw invalidCallError('A default needs an _id, and has no _rev and no _deleted.');
  const stub = incoming.attachments.find(([, { data }]) => !data);
  if (stub) throw missingAttachmentError(stub[0]);
  return incoming;
}

function isUnused<Body>(entry: DeviceDocumentEntry, { link }: OpenedDeviceDatabase<Body>): boolean {
  const { history, isGoneAtNode, refused, sequence } = entry;
  const hasLeftSelector = link.selector !== undefined && sequence !== undefined && !isGoneAtNode;
  // A default that a node has refused would be refused at each start of the app.
  return !history && !hasLeftSelector && !refused?.length;
}
