/**
 * Remembers which revisions the present node has acknowledged in its last minute of pushes from a browser replica. The
 * node may fail before it has replicated them, so sync/pushing.ts offers them to the next node, too. While the device
 * stays with the node, a push without deltas leaves out their older ancestors.
 */

import { type RevisionId, revisionDigestOf } from '../../../core/document/graph/revision.ts';
import type { DeviceReplicaChange, DeviceReplicaPageIndex } from './pages.ts';
import { type DocumentPushOffer, requeuePushedRevisions } from './push-offers.ts';

const keptMs = 60_000;
const revisionsMax = 100;
/** Behind one address there may be several nodes, of which one lags a little. */
const spareAncestors = 100;

export class RecentlyAcknowledgedPushes {
  #node: string | undefined;
  readonly #acknowledged = new Map<string, { readonly revisions: readonly RevisionId[]; readonly ms: number }>();

  add(offers: readonly DocumentPushOffer[], ms: number): void {
    const all = this.#acknowledged;
    for (const { id, revisions } of offers) {
      const earlier = all.get(id)?.revisions.slice(-revisionsMax) ?? [];
      all.delete(id);
      all.set(id, { revisions: [...earlier, ...revisions.map(({ rev }) => rev)], ms });
    }
    for (const [id, receipt] of all) {
      if (receipt.ms > ms - keptMs) break;
      all.delete(id);
    }
  }

  /** The change that is due before {@link moveTo} this node, if there is one. */
  resend(node: string | undefined): ((pages: DeviceReplicaPageIndex) => DeviceReplicaChange) | undefined {
    if (node === this.#node || this.#acknowledged.size === 0) return undefined;
    return (pages) => ({
      entries: [...this.#acknowledged].map(([id, { revisions }]) => requeuePushedRevisions(pages.entry(id), revisions)),
    });
  }

  /** The connection broke. The node may come back with less than it took, and another one may answer at its address. */
  forgetNode(): void {
    this.#node = undefined;
  }

  moveTo(node: string | undefined): void {
    if (node !== this.#node) this.#acknowledged.clear();
    this.#node = node;
  }

  shortened(offer: DocumentPushOffer): DocumentPushOffer {
    const known = this.#acknowledged.get(offer.id)?.revisions.at(-1);
    const revisions = offer.revisions.map((revision) => {
      const { ids, start } = revision.path;
      const at = known ? ids.indexOf(revisionDigestOf(known)) : -1;
      return at < 0 ? revision : { ...revision, path: { start, ids: ids.slice(0, at + spareAncestors) } };
    });
    return { ...offer, revisions };
  }
}
