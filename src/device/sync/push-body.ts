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
  // A full device cannot store that the database is another one.
  const instance = replica.isFull ? undefined : replica.pages.facts.instance;
  const merges = offers
    .flatMap(({ revisions }) => revisions.filter(({ parents }) => parents.length > 1))
    .map(({ attachments = [], parents, rev }) => [
      rev,
      { parents, attachments: Object.fromEntries(attachments.map(({ blob, name }) => [name, blob])) },
    ]);
  const documents: (Blob | string)[] = [];
  for (const { id, revisions } of offers)
    for (const revision of revisions)
      documents.push(',', ...(await documentParts(link, id, revision, withAllContents)));
  const { ms: nowMs, user: author } = replica.writeContext();
  const ofEach = (fact: (revision: DocumentPushOfferRevision) => unknown) =>
    Object.fromEntries(
      offers.flatMap(({ id, revisions }) => revisions.map((each) => [`${each.rev} ${id}`, fact(each)])),
    );
  const device = {
    user: replica.options.user,
    author,
    fields: true,
    instance,
    ages: ofEach((revision) => editAgeMsOf(revision, nowMs)),
    marks: ofEach(({ marks: fieldVersions }) => fieldVersions),
    merges: Object.fromEntries(merges),
  };
  return new Blob([`{"new_edits":false,"device":${JSON.stringify(device)},"docs":[`, ...documents.slice(1), ']}']);
}

/** A large attachment would not fit into one string. */
async function documentParts(
  link: DeviceSyncContext,
  id: string,
  revision: DocumentPushOfferRevision,
  withAllContents: boolean,
): Promise<(Blob | string)[]> {
  const { attachments = [], body, deleted, path } = revision;
  const named: (Blob | string)[] = [];
  for (const stub of attachments) {
    // An attachment has no `revpos` until a node has shown it.
    const content =
      (withAllContents || stub.revpos === 0) && (await undefinedIfNotFound(loadAttachmentContent(link, id, stub)));
    named.push(',', `${JSON.stringify(stub.name)}:`);
    if (content)
      named.push(`{"content_type":${JSON.stringify(stub.contentType)},"data":"`, await base64Of(content), '"}');
    else named.push(JSON.stringify({ stub: true, digest: stub.digest }));
  }
  const head = JSON.stringify({ _id: id, _revisions: path, _deleted: deleted }).slice(0, -1);
  return [`${head},"_attachments":{`, ...named.slice(1), body === '{}' ? '}}' : `},${body.slice(1)}`];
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
