/** A browser device's `move`: copies a document to another database, and deletes it once a node has the copy. */

import { attachmentKeyOf } from '../../../core/document/attachment-values.ts';
import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { parseStoredJson } from '../../../core/document/json/stored-json.ts';
import type { SyncedRevision } from '../../../core/sync/synced-document.ts';
import { invalidCallError, RequestError } from '../../client/client-errors.ts';
import { checkCallOptions } from '../../client/input/options.ts';
import type { Call } from '../../client/types/client-types.ts';
import { deviceEntryLiveLeaves } from '../core/document-entry.ts';
import { canonicalDocumentBodyOf } from '../core/edits.ts';
import { canUpgrade, upgraded } from '../core/upgraded-parents.ts';
import { loadTextMergeRule } from '../storage/device-replica.ts';
import { loadAttachmentContent } from '../sync/attachment-contents.ts';
import { checkBodyInView } from './database-views.ts';
import { checkDeviceDocumentId, documentNotFoundError, updateConflictError } from './input-checks.ts';
import type { DeviceComponents, OpenedDeviceDatabase } from './open-device-database.ts';
import { type IncomingDocumentWrite, writeDeviceDocuments } from './writes.ts';

interface Move {
  readonly id: string;
  readonly from: OpenedDeviceDatabase<unknown>;
  /** What `database` has given the program. */
  readonly target: unknown;
  readonly opened: DeviceComponents['opened'];
}

export async function moveDocumentToDatabase({ from, id, opened, target }: Move, call: Call): Promise<void> {
  checkDeviceDocumentId(id);
  checkCallOptions(call);
  const to = [...opened].find(({ views }) => views.some((each) => each.calls === target));
  const view = to?.views.find((each) => each.calls === target);
  const calls = view?.calls;
  if (!to || !calls || to === from) throw invalidCallError('The target must be another open database of this device.');
  const [storeCopy, storeDeletion] = [to.writer(), from.writer()];
  const [source, replica] = [await from.loaded(), await to.loaded()];
  // The target may have this id at the nodes.
  await calls.synced(call);
  const context = source.writeContext();
  const shown = (version: SyncedRevision) =>
    canUpgrade(id, [version], context) ? upgraded(id, version, context) : version;
  // The original goes only when a node has taken the copy, so no failure loses both.
  for (let copied: RevisionId | undefined; ;) {
    await Promise.all(from.flush());
    const [original, ...others] = deviceEntryLiveLeaves(source.pages.entry(id));
    if (!original) throw documentNotFoundError(id);
    if (others.length > 0) throw updateConflictError(`Resolve the conflict of "${id}" first.`);
    const [present] = deviceEntryLiveLeaves(replica.pages.entry(id));
    // An equal document is the copy of a move that broke off.
    if (present && (await contentFingerprint(shown(present))) === (await contentFingerprint(shown(original))))
      copied = present.rev;
    else {
      const body = await presentBody(shown(original));
      await checkBodyInView(view, body);
      const attachments: IncomingDocumentWrite['attachments'][number][] = [];
      for (const stub of original.attachments ?? []) {
        const data = await loadAttachmentContent(from.link, id, stub, call);
        attachments.push([stub.name, { content_type: stub.contentType, data }]);
      }
      const [written] = await storeCopy(() =>
        writeDeviceDocuments(replica, [{ id, base: copied, body, deleted: false, attachments, isCopy: true }]),
      );
      if ('failure' in written!) throw updateConflictError(`The target has another "${id}".`);
      copied = written!.rev as RevisionId;
    }
    await calls.sent(call);
    const refused = calls.sync.refused.find((each) => each.id === id && each.rev === copied);
    if (refused) {
      await calls.dismiss(refused);
      throw new RequestError(403, refused.error, refused.reason, 'did_not_happen');
    }
    // A sign-out or a removal may have emptied the target meanwhile.
    if (to.link.replica !== replica || replica.pages.entry(id).sides === 0)
      throw updateConflictError(`The target has lost the copy of "${id}".`);
    await Promise.all(from.flush());
    const deletion = { id, base: original.rev, body: '{}', deleted: true, attachments: [] };
    // It fails if the original has changed meanwhile, and the next round copies that change.
    if ('rev' in (await storeDeletion(() => writeDeviceDocuments(source, [deletion])))[0]!) return;
  }
}

/** The CRDT state of a shared text has all deleted words, which the readers of the target must not see. */
async function presentBody({ body }: SyncedRevision): Promise<string> {
  const fields = parseStoredJson(body);
  if (typeof fields.text !== 'string') return body;
  const texts = typeof fields.yjs === 'string' ? (await loadTextMergeRule()).textMergeFunctions : undefined;
  return canonicalDocumentBodyOf({ ...fields, yjs: texts?.yjsStateForCopy(fields) });
}

async function contentFingerprint(version: SyncedRevision): Promise<string> {
  const files = version.attachments?.map(attachmentKeyOf) ?? [];
  return JSON.stringify([await presentBody(version), files.sort()]);
}
