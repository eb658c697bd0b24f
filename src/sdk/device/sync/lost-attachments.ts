/**
 * Recovers a browser replica's push that a node has refused with `missing_stub`, for pushing.ts. The edit keeps an attachment
 * whose content the device does not have, and that the node lacks for one of three reasons:
 *
 * - The node has replaced and swept it. Nobody has that content, so the edit goes on with its successor, or without it.
 * - The node was restored, or lags behind. The attachment may come back, and an edit without it would then count as its deletion.
 * - The person has attached it here, and the storage has lost it. It is a part of the edit, which only the app may give up.
 */

import type { AttachmentStub } from '../../../core/document/document.ts';
import { generationOf, type RevisionId } from '../../../core/document/graph/revision.ts';
import { parseRevisionHistory } from '../../../core/sync/synced-document.ts';
import { undefinedIfNotFound } from '../../client/client-errors.ts';
import { readAttachmentDownload } from '../../client/documents/attachment-transfers.ts';
import { attachmentUrlPath } from '../../client/requests/url-paths.ts';
import type { DeviceDocumentEntry, DeviceEntryChange, RefusedDocumentVersion } from '../core/document-entry.ts';
import { lastStemmedGeneration } from '../core/pulled-documents.ts';
import { applyPushRefusal, type DocumentPushOffer, type PushRefusal } from '../core/push-offers.ts';
import { retryRefusedEdit } from '../core/retry-refused.ts';
import { loadAttachmentContent } from './attachment-contents.ts';
import type { DeviceSyncContext } from './sync-link.ts';

/** By name and content of each lost attachment: the one that takes its place. */
type Successors = ReadonlyMap<string, AttachmentStub | undefined>;

const keyOf = ({ blob, name }: AttachmentStub) => `${blob} ${name}`;

/** The change of an entry whose offer has got `missing_stub`. */
export async function recoverFromLostAttachments(
  link: DeviceSyncContext,
  url: string,
  offer: DocumentPushOffer,
  refusal: PushRefusal,
): Promise<DeviceEntryChange> {
  const { nodes, path, replica, signal } = link;
  const { id, unsent } = offer;
  const lost = await findLostAttachments(link, offer);
  if (lost.size === 0) return (entry) => applyPushRefusal(entry, offer, refusal);
  const offeredIn = ({ refused = [] }: DeviceDocumentEntry) => refused.filter(({ rev }) => unsent.includes(rev));
  const present = replica.pages.entry(id);
  const afterRefusal = applyPushRefusal(present, offer, refusal);
  const bases = offeredIn(afterRefusal).flatMap(({ base }) => base ?? []);
  const asked = [...new Set([...bases, ...present.versions.map(({ rev }) => rev)])];
  const request = { body: { [id]: asked }, url, signal };
  const diff: Record<string, { missing?: RevisionId[] }> = await nodes.json(`${path}/_revs_diff`, request);
  const stemmed = afterRefusal.history ? lastStemmedGeneration(parseRevisionHistory(afterRefusal.history)) : 0;
  const atNode = new Set(asked.filter((rev) => generationOf(rev) <= stemmed || !diff[id]?.missing?.includes(rev)));
  const replace = (stub: AttachmentStub) => (lost.has(keyOf(stub)) ? (lost.get(keyOf(stub)) ?? []) : stub);

  return (before, context) => {
    let entry = applyPushRefusal(before, offer, refusal);
    for (const edit of offeredIn(entry)) {
      const plan = planRecovery(present, edit, lost, atNode);
      const { attachments, ms = context.ms, rev } = edit;
      const changed =
        plan === 'list_whole'
          ? { ...edit, missingAttachments: attachments?.flatMap((stub) => (lost.has(keyOf(stub)) ? stub.name : [])) }
          : { formerAttachments: attachments, ...edit, attachments: attachments?.flatMap(replace) };
      entry = { ...entry, refused: entry.refused?.map((each) => (each.rev === rev ? changed : each)) };
      // The edit keeps its time. Otherwise it would win against all that others have written since.
      if (plan === 'send_changed') entry = retryRefusedEdit(entry, rev, { ...context, ms });
    }
    return entry;
  };
}

/**
 * The first row that fits counts.
 *
 * | The refused edit                                                | Plan           | A `retry`                                |
 * |-----------------------------------------------------------------|----------------|------------------------------------------|
 * | is a version that the nodes have lost, or follows one           | `list_whole`   | is refused until the content is back     |
 * | has a lost attachment from itself or a revision the node lacks  | `list_whole`   | is refused until the content is back     |
 * | creates the document, or was meant to undo the file's deletion  | `list_changed` | stores it without the lost attachments   |
 * | is any other one                                                | `send_changed` | is needless                              |
 *
 * @param atNode those of the entry's versions and of the edit's base that the node knows, or has forgotten for their age
 */
function planRecovery(
  { beforeDeletion, versions }: DeviceDocumentEntry,
  { attachments = [], base, isLost }: RefusedDocumentVersion,
  lost: Successors,
  atNode: ReadonlySet<RevisionId>,
): 'list_whole' | 'list_changed' | 'send_changed' {
  if (isLost || (base && !atNode.has(base))) return 'list_whole';
  const known = versions.flatMap((version) => (atNode.has(version.rev) ? (version.attachments ?? []) : [])).map(keyOf);
  // `revpos` is the generation in which the attachment was added, or 0 if no node has had it.
  const isAfterBase = ({ revpos }: AttachmentStub) => revpos === 0 || revpos > (base ? generationOf(base) : 0);
  const isNewToNode = (stub: AttachmentStub) => isAfterBase(stub) && !known.includes(keyOf(stub));
  if (attachments.some((stub) => lost.has(keyOf(stub)) && isNewToNode(stub))) return 'list_whole';
  const isUndo = beforeDeletion?.attachments.some((stub) => lost.has(keyOf(stub)));
  return isUndo || !base ? 'list_changed' : 'send_changed';
}

async function findLostAttachments(link: DeviceSyncContext, { id, revisions }: DocumentPushOffer): Promise<Successors> {
  const { replica } = link;
  const lost = new Map<string, AttachmentStub | undefined>();
  for (const stub of revisions.flatMap(({ attachments = [] }) => attachments)) {
    if (lost.has(keyOf(stub)) || (await undefinedIfNotFound(loadAttachmentContent(link, id, stub)))) continue;
    // A merge takes the successor from the other side. Under other rules this edit may win as a whole.
    const successor = !replica.writeContext().rule && (await downloadFromWinner(link, id, stub.name));
    lost.set(keyOf(stub), successor ? await replica.files.add(stub.name, successor) : undefined);
  }
  return lost;
}

function downloadFromWinner({ nodes, path, signal }: DeviceSyncContext, id: string, name: string) {
  return undefinedIfNotFound(
    nodes.send(`${path}/${attachmentUrlPath(id, name)}`, { signal }, (chunks, response) =>
      readAttachmentDownload(chunks, response, {}),
    ),
  );
}
