/** Encodes the `_bulk_docs` body with which a browser replica (pushing.ts) sends revisions and attachments. */

import { undefinedIfNotFound } from '../../client/client-errors.ts';
import { editAgeMsOf } from '../core/edit-age.ts';
import type { DocumentPushOffer, DocumentPushOfferRevision } from '../core/push-offers.ts';
import { loadAttachmentContent } from './attachment-contents.ts';
import type { DeviceSyncContext } from './sync-link.ts';

/** A multiple of three, so that the pieces join to one base64 text. */
const pieceBytes = 3 * 16_384;

export async function buildPushRequestBody(
  link: DeviceSyncContext,
  offers: readonly DocumentPushOffer[],
  withAllContents: boolean,
): Promise<Blob> {
  const { replica } = link;
  const rows: (readonly [id: string, revision: DocumentPushOfferRevision, attached: (Blob | string)[]])[] = [];
  for (const { id, revisions } of offers)
    for (const revision of revisions)
      rows.push([id, revision, await attachmentParts(link, id, revision, withAllContents)]);
  // The ages are those at the start of the request, so nothing waits from here on.
  const { ms: nowMs, user: author } = replica.writeContext();
  const { user } = replica.options;
  // A full device cannot store that the database is another one.
  const instance = replica.isFull ? undefined : replica.pages.facts.instance;
  const device: Record<string, unknown> = { user, author: user ? undefined : author, fields: true, instance };
  const note = (kind: 'ages' | 'leaves' | 'marks' | 'merges', key: string, value: unknown) => {
    if (value !== undefined) device[kind] = Object.assign(device[kind] ?? {}, { [key]: value });
  };
  const documents = rows.flatMap(([id, revision, attached]) => {
    const { attachments = [], body, deleted, delta, keeps, key, marks, parents, path, rev } = revision;
    const age = editAgeMsOf(revision, nowMs);
    if (parents.length > 1)
      note('merges', rev, {
        parents,
        key,
        attachments: Object.fromEntries(attachments.map(({ blob, name }) => [name, blob])),
      });
    note('leaves', `${rev} ${id}`, keeps);
    if (!delta) {
      note('ages', `${rev} ${id}`, age);
      note('marks', `${rev} ${id}`, marks);
    }
    const head = JSON.stringify({
      _id: id,
      ...(path.ids[1] ? { _revisions: path } : { _rev: rev }),
      _deleted: deleted || undefined,
      _delta: delta && { ...delta, age },
    });
    return [',', head.slice(0, -1), ...attached, delta || body === '{}' ? '}' : `,${body.slice(1)}`];
  });
  return new Blob([`{"new_edits":false,"device":${JSON.stringify(device)},"docs":[`, ...documents.slice(1), ']}']);
}

/** A large attachment would not fit into one string. */
async function attachmentParts(
  link: DeviceSyncContext,
  id: string,
  { attachments = [] }: DocumentPushOfferRevision,
  withAllContents: boolean,
): Promise<(Blob | string)[]> {
  const named: (Blob | string)[] = [];
  for (const stub of attachments) {
    // An attachment has no `revpos` until a node has shown it.
    const content =
      (withAllContents || stub.revpos === 0) && (await undefinedIfNotFound(loadAttachmentContent(link, id, stub)));
    named.push(',', `${JSON.stringify(stub.name)}:`);
    if (content)
      named.push(`{"content_type":${JSON.stringify(stub.contentType)},"data":"`, await base64Of(content), '"}');
    else named.push(JSON.stringify({ stub: true, digest: stub.digest, content_type: stub.contentType }));
  }
  return named[0] ? [',"_attachments":{', ...named.slice(1), '}'] : [];
}

async function base64Of(content: Blob): Promise<Blob> {
  const pieces: Blob[] = [];
  for (let at = 0; at < content.size; at += pieceBytes) {
    const bytes = new Uint8Array(await content.slice(at, at + pieceBytes).arrayBuffer());
    pieces.push(new Blob([btoa(Reflect.apply(String.fromCharCode, undefined, bytes))]));
    // Node reads a Blob in memory without yielding to other requests.
    if (typeof setImmediate === 'function') await new Promise((resolve) => setImmediate(resolve));
  }
  return new Blob(pieces);
}
