/**
 * Encodes one changed document for the batches of `_news`. Each text is made when the first stream asks for it, and all other
 * streams of the database share it. A stream only chooses among the texts, by its format and selector.
 *
 * Invariants:
 * 1. A change has its document in each form that its streams need. The broadcast reads for the streams that have a reader, and
 *    hands them the changes in the same step, so no stream joins in between.
 */

import { renderDocument } from '../../../core/document/document.ts';
import { findRevisionGraphNode } from '../../../core/document/graph/revision-graph.ts';
import { assert } from '../../../core/errors/errors.ts';
import { sha256Digest128 } from '../../../core/runtime/digest.ts';
import type { Tenant } from '../../../core/runtime/time-slices.ts';
import { TimeLimitedSelector } from '../../../core/selectors/time-limited-selector.ts';
import { encodeDocumentDelta } from '../../../core/sync/document-delta.ts';
import {
  parseRevisionHistory,
  removedSyncedDocument,
  type SyncedDocument,
} from '../../../core/sync/synced-document.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { ChangeRow } from '../../../storage/database/model.ts';
import { formatChangeRowHead } from '../../http/feeds/change-row.ts';
import { compileDeviceDocumentFilter } from '../device-documents.ts';
import type { StreamTopic } from '../sync-position.ts';

const decoder = new TextDecoder();

export class EncodedChange {
  readonly #row: ChangeRow;
  /** Present if a stream has the format `sync`. */
  readonly #synced: SyncedDocument | undefined;
  /** What up-to-date devices have of the document. Undefined: nothing, or the node cannot tell. */
  readonly former: () => SyncedDocument | undefined;
  #rendered: string | undefined;
  #rowHead: string | undefined;
  #delta: string | undefined;
  #whole: string | undefined;

  constructor(row: ChangeRow, synced: SyncedDocument | undefined, findFormer: () => SyncedDocument | undefined) {
    this.#row = row;
    this.#synced = synced;
    let found: [SyncedDocument | undefined] | undefined;
    this.former = () => {
      found ??= [findFormer()];
      return found[0];
    };
  }

  get synced(): SyncedDocument {
    assert(this.#synced !== undefined, 'encoded change invariant 1: the broadcast has read for devices');
    return this.#synced;
  }

  /** The winner, as clients see it. */
  rendered(): string {
    assert(this.#row.document !== undefined, 'encoded change invariant 1: the broadcast has read the winner');
    this.#rendered ??= decoder.decode(renderDocument(this.#row.document));
    return this.#rendered;
  }

  row(includesDocument: boolean): string {
    this.#rowHead ??= formatChangeRowHead(this.#row, this.#row.sequence);
    return includesDocument ? `${this.#rowHead},"doc":${this.rendered()}}` : `${this.#rowHead}}`;
  }

  /** @param former the result of `former()`, which is the same for all streams */
  delta(former: SyncedDocument): string {
    this.#delta ??= JSON.stringify(encodeDocumentDelta(this.synced, former, sha256Digest128));
    return this.#delta;
  }

  whole(): string {
    this.#whole ??= JSON.stringify(this.synced);
    return this.#whole;
  }

  id(): string {
    return JSON.stringify(this.#row.id);
  }

  removal(): string {
    return JSON.stringify(removedSyncedDocument(this.#row.id));
  }
}

/** Undefined: the stream leaves the change out. */
export type ChangeTextChooser = (change: EncodedChange) => Promise<string | undefined>;

/** @throws TercetError for a selector that is wrong or too expensive, and so does the result */
export async function compileChangeTextChooser(tenant: Tenant, topic: StreamTopic): Promise<ChangeTextChooser> {
  const selector: unknown = topic.selector && JSON.parse(topic.selector);
  if (topic.format === 'changes') {
    const compiled = selector === undefined ? undefined : await TimeLimitedSelector.compile(tenant, selector);
    return async (change) => {
      if (compiled === undefined || (await compiled.matches(change.rendered())))
        return change.row(topic.includesDocuments);
      return topic.includesOtherIds ? change.id() : undefined;
    };
  }
  const isWanted = await compileDeviceDocumentFilter(tenant, selector);
  return async (change) => {
    if (!(await isWanted(change.synced))) return change.removal();
    const former = change.former();
    // The receivers lack a document that enters their selector. They may also lack an old tombstone.
    return former !== undefined && former.sides > 0 && (await isWanted(former)) ? change.delta(former) : change.whole();
  };
}

/**
 * The likely state of a document before its last write: the nearest ancestor that has a body here, because replicas and devices
 * leave out the bodies in between. Undefined for conflicts and merges, where the graph does not tell which side came first.
 */
export function readPredecessorDocument(
  database: Database,
  { history, id, sides }: SyncedDocument,
): SyncedDocument | undefined {
  const graph = parseRevisionHistory(history);
  let node = sides > 1 ? undefined : graph.leaves[0];
  while (node?.parents[0] !== undefined && node.parents.length === 1) {
    const rev = node.parents[0];
    const outcome = database.read(id, { revision: rev });
    if (outcome.kind === 'found') {
      const { body, deleted } = outcome.document;
      const version = { rev, body: decoder.decode(body), marks: database.fieldVersionsOf(outcome.document) };
      return deleted ? undefined : { id, history: rev, sides: 1, versions: [version] };
    }
    node = findRevisionGraphNode(graph, rev);
  }
  return undefined;
}
