/**
 * Turns the offers of a browser replica's push into deltas (core/sync/pushed-delta.ts), for sync/pushing.ts.
 *
 * All revisions of an offer are deltas, or none is. A node of 0.4.0 refuses each delta alone, and would take the others too early.
 * A refused delta costs a second request. Where that happens often, as behind a load balancer with such a node, ever more pushes go whole.
 */

import { type DigestFunction, formatRevisionId, generationOf } from '../../../core/document/graph/revision.ts';
import type { PushedDelta } from '../../../core/sync/pushed-delta.ts';
import { encodeRevisionDelta } from '../../../core/sync/revision-delta.ts';
import { type DeviceDocumentEntry, findRevisionInDeviceEntry } from './document-entry.ts';
import type { DocumentPushOffer, DocumentPushOfferRevision } from './push-offers.ts';

/** Beside so much new content a path counts little, and a refusal would send that content twice. */
const newContentLengthMax = 65_536;
/** After so many refusals in a row, about one push in 250 has deltas. */
const refusalsMax = 8;
/** So many pushes with deltas make up for one refusal. */
const pushesPerRefusal = 16;
/** A node may drop field versions, or store others than it got. So they go whole for so many pushes after a refusal. */
const wholeFieldVersionsPushes = 256;

export class PushDeltaEncoder {
  #refusals = 0;
  #wholePushesLeft = 0;
  #wholeFieldVersionsLeft = 0;

  /** Undefined when the whole push goes without deltas. */
  encode(
    offers: readonly DocumentPushOffer[],
    replica: { readonly pages: { entry(id: string): DeviceDocumentEntry }; writeContext(): { digest: DigestFunction } },
  ): readonly DocumentPushOffer[] | undefined {
    if (this.#wholePushesLeft-- > 0) return undefined;
    const { digest } = replica.writeContext();
    const options = { digest, trustsFieldVersions: this.#wholeFieldVersionsLeft-- <= 0 };
    const encoded = offers.map((offer) => offerAsDeltas(offer, replica.pages.entry(offer.id), options));
    if (!encoded.some(Boolean)) return undefined;
    this.#refusals = Math.max(this.#refusals - 1 / pushesPerRefusal, 0);
    return encoded.map((offer, at) => offer ?? offers[at]!);
  }

  /** After a single refusal, as for a compacted base, the next push has deltas again. */
  refused(): void {
    this.#wholeFieldVersionsLeft = wholeFieldVersionsPushes;
    this.#wholePushesLeft = 2 ** Math.round(this.#refusals) - 1;
    this.#refusals = Math.min(this.#refusals + 1, refusalsMax);
  }
}

function offerAsDeltas(
  offer: DocumentPushOffer,
  entry: DeviceDocumentEntry,
  { digest, trustsFieldVersions }: { readonly digest: DigestFunction; readonly trustsFieldVersions: boolean },
): DocumentPushOffer | undefined {
  const unsent = new Set(offer.unsent);
  const offered = new Map(offer.revisions.map((revision) => [revision.rev, revision]));
  const revisions: DocumentPushOfferRevision[] = [];
  for (const revision of offer.revisions) {
    const { attachments = [], body, marks, path } = revision;
    const ancestorAt = (back: number) => formatRevisionId(path.start - back, path.ids[back]!);
    const back = path.ids.findIndex((_, at) => at > 0 && (offered.has(ancestorAt(at)) || !unsent.has(ancestorAt(at))));
    if (back < 0) return undefined;
    const rev = ancestorAt(back);
    const base = offered.get(rev) ?? findRevisionInDeviceEntry(entry, rev);
    // A node may have other field versions of a first revision than its author, or none.
    const hasFieldVersions = trustsFieldVersions && generationOf(rev) > 1;
    const asAtNode = base && { rev, body: base.body, marks: hasFieldVersions ? base.marks : undefined };
    const difference = asAtNode && encodeRevisionDelta(asAtNode, { body, marks }, digest);
    // An attachment has no `revpos` until a node has shown it.
    const attached = attachments.reduce((sum, { length, revpos }) => sum + (revpos ? 0 : length), 0);
    if (attached + (difference ? 0 : body.length) > newContentLengthMax) return undefined;
    const delta: PushedDelta = difference ?? { base: rev, body, marks };
    revisions.push({ ...revision, delta, path: { start: path.start, ids: path.ids.slice(0, back) } });
  }
  return revisions.length > 0 ? { ...offer, revisions } : undefined;
}
