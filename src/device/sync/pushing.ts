/** Sends unsent edits by `_bulk_docs`, and stores what the node says of them. */

import { hasStatus, RequestError, unlessMissing } from '../../client/client-errors.ts';
import { type Entry, isUnsent } from '../core/entry.ts';
import {
  type Offer,
  type OfferedRevision,
  offerOf,
  type Refusal,
  refuse,
  sealed,
  taken,
} from '../core/offers.ts';
import { lengthOf } from '../core/pages.ts';
import type { Receipts } from '../core/receipts.ts';
import { contentOf } from './contents.ts';
import type { Link } from './link.ts';

type Failed = Refusal & { readonly id: string };

const documentsMax = 1_000;
const lengthMax = 500_000;
/** Errors that the same edit would get again. */
const lasting = /forbidden|unauthorized|doc_validation|bad_request|too_large|illegal_docid|missing_stub/;
/** A multiple of three, so that the pieces join to one base64 text. */
const pieceBytes = 3 * 65_536;

export async function push(link: Link, receipts: Receipts): Promise<void> {
  const { nodes, replica } = link;
  const { url } = nodes;
  const doubted = receipts.doubted(url);
  if (doubted) await replica.change(doubted);
  receipts.moveTo(url);
  let entries = someUnsent(replica.open());
  if (entries.some((entry) => sealed(entry) !== entry))
    await replica.change(() => {
      entries = someUnsent(replica.open()).map(sealed);
      return { entries };
    });
  if (entries.length === 0 || url === undefined) return;
  const offers = entries.map((entry) => receipts.shortened(offerOf(entry)));
  const failed = new Map((await send(link, url, offers)).map((row) => [row.id, row]));
  const wantsName = ({ error }: Refusal) => error === 'unauthorized' && replica.options.user === undefined;
  const isFinal = (row: Refusal) => lasting.test(row.error) && !wantsName(row);
  const answered = (entry: Entry, offer: Offer) => {
    const row = failed.get(offer.id);
    if (row === undefined) return taken(entry, offer);
    return isFinal(row) ? refuse(entry, offer, row) : entry;
  };
  receipts.add(
    offers.filter(({ id }) => !failed.has(id)),
    Date.now(),
  );
  await replica.change(
    (pages) => ({ entries: offers.map((offer) => answered(pages.entry(offer.id), offer)) }),
    'relaxed',
  );
  const open = [...failed.values()].find((row) => !isFinal(row));
  if (open) throw new RequestError(wantsName(open) ? 401 : 503, open.error, open.reason, 'unknown');
}

/**
 * The oldest changes first. A document that failed was stored again, and so does not hold up the others.
 * Deletions always go along, because they make room in a full database.
 */
function someUnsent(entries: readonly Entry[]): Entry[] {
  let length = 0;
  const fits = (entry: Entry) => {
    const hasRoom = length < lengthMax;
    length += lengthOf(entry);
    for (const stub of entry.versions[0]?.attachments ?? []) if (stub.revpos === 0) length += stub.length;
    return hasRoom || !entry.sides;
  };
  return entries
    .filter(isUnsent)
    .sort((a, b) => a.sequence! - b.sequence!)
    .slice(0, documentsMax)
    .filter(fits);
}

async function send(
  link: Link,
  url: string,
  offers: readonly Offer[],
  withAllContents = false,
): Promise<readonly Failed[]> {
  const failed: Failed[] = [];
  try {
    const body = await requestBody(link, offers, withAllContents);
    failed.push(
      ...(await link.nodes.json<Failed[]>(`${link.path}/_bulk_docs`, { body, url, signal: link.signal })),
    );
  } catch (error) {
    if (!hasStatus(error, 400) && !hasStatus(error, 413)) throw error;
    if (offers.length === 1)
      return [
        {
          id: offers[0]!.id,
          error: error.status === 413 ? 'too_large' : 'bad_request',
          reason: error.reason,
        },
      ];
    for (const offer of offers) failed.push(...(await send(link, url, [offer], withAllContents)));
    return failed;
  }
  const lacking = new Set(failed.filter(({ error }) => error === 'missing_stub').map(({ id }) => id));
  if (withAllContents || lacking.size === 0) return failed;
  const again = await send(
    link,
    url,
    offers.filter(({ id }) => lacking.has(id)),
    true,
  );
  return [...failed.filter(({ id }) => !lacking.has(id)), ...again];
}

async function requestBody(link: Link, offers: readonly Offer[], withAllContents: boolean): Promise<Blob> {
  const { replica } = link;
  const merges = offers
    .flatMap(({ revisions }) => revisions.filter(({ parents }) => parents.length > 1))
    .map(({ attachments = [], parents, rev }) => [
      rev,
      { parents, attachments: Object.fromEntries(attachments.map(({ blob, name }) => [name, blob])) },
    ]);
  const device = {
    user: replica.options.user,
    author: replica.writing().user,
    merges: Object.fromEntries(merges),
  };
  const documents: string[] = [];
  for (const { id, revisions } of offers)
    for (const revision of revisions) documents.push(await documentText(link, id, revision, withAllContents));
  return new Blob([`{"new_edits":false,"device":${JSON.stringify(device)},"docs":[${documents}]}`]);
}

async function documentText(
  link: Link,
  id: string,
  revision: OfferedRevision,
  withAllContents: boolean,
): Promise<string> {
  const { attachments = [], body, deleted, path } = revision;
  const named: [string, object][] = [];
  for (const stub of attachments) {
    // An attachment has no `revpos` until a node has shown it.
    const content =
      (withAllContents || stub.revpos === 0) && (await unlessMissing(contentOf(link, id, stub)));
    named.push([
      stub.name,
      content
        ? { content_type: stub.contentType, data: await base64Of(content) }
        : { stub: true, digest: stub.digest },
    ]);
  }
  const head = JSON.stringify({
    _id: id,
    _revisions: path,
    _deleted: deleted,
    _attachments: Object.fromEntries(named),
  });
  return body === '{}' ? head : `${head.slice(0, -1)},${body.slice(1)}`;
}

async function base64Of(content: Blob): Promise<string> {
  let text = '';
  for (let at = 0; at < content.size; at += pieceBytes) {
    const bytes = new Uint8Array(await content.slice(at, at + pieceBytes).arrayBuffer());
    text += btoa(bytes.reduce((binary, byte) => binary + String.fromCharCode(byte), ''));
  }
  return text;
}
