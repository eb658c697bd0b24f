/** A node as phones see it. It joins, copies and settles as a simulated region does, and answers like `_sync`. */

import { bytesOf, textOf } from '../../src/device/core/edits.ts';
import type { Offer } from '../../src/device/core/offers.ts';
import type { Pulled } from '../../src/device/core/pulled.ts';
import type { Revision } from '../../src/document/graph/revision.ts';
import { goneDocument, type SyncedDocument, syncedDocument } from '../../src/document/synced-document.ts';
import { noRegionsCanary } from '../regions/canaries.ts';
import {
  changesSince,
  emptyContent,
  join,
  missingOf,
  openRevisions,
  type ToldRevision,
} from '../regions/content.ts';
import { conflictsIn, settled } from '../regions/settling.ts';

/** Both are small, so that phones often get a part of the changes, and a history with a gap. */
const rowsMax = 3;
const recentGenerations = 3;

export class SyncNode {
  readonly name: string;
  content = emptyContent;
  readonly #rule: 'merge' | undefined;
  readonly #onChange: () => void;

  constructor(name: string, rule: 'merge' | undefined, onChange: () => void) {
    this.name = name;
    this.#rule = rule;
    this.#onChange = onChange;
  }

  pull(position: string | undefined, ids: readonly string[]): Pulled {
    const [node, since] = position?.split(' ') ?? [];
    const { pending, rows, through } = changesSince(
      this.content,
      node === this.name ? Number(since) : 0,
      rowsMax,
    );
    return {
      rule: this.#rule,
      instance: 'simulated',
      anew: position === undefined,
      rewound: node !== this.name && Number(since) > 0,
      documents: [
        ...ids.map((id) => this.read(id)),
        ...rows.map(({ id }) => this.read(id, recentGenerations)),
      ],
      position: `${this.name} ${through}`,
      end: pending > 0 ? 'more' : 'all',
    };
  }

  take({ id, revisions }: Offer): void {
    this.#join(revisions.map((revision) => ({ ...revision, id, body: bytesOf(revision.body) })));
  }

  copyFrom({ content }: SyncNode): void {
    const { rows } = changesSince(content, 0, content.documents.size);
    this.#join(openRevisions(content, missingOf(this.content, rows)));
  }

  read(id: string, generations?: number): SyncedDocument {
    const document = this.content.documents.get(id);
    const versionOf = (rev: Revision) => {
      const held = document?.bodies.get(rev);
      return held && { rev, body: textOf(held.body) };
    };
    return document ? syncedDocument(id, document.graph, versionOf, generations) : goneDocument(id);
  }

  #join(revisions: readonly ToldRevision[]): void {
    const joined = revisions.reduce(join, this.content);
    if (joined === this.content) return;
    const settings = { canary: noRegionsCanary, rule: this.#rule ?? ('keep' as const) };
    this.content = conflictsIn(joined)
      .flatMap((id) => settled(joined, id, settings))
      .reduce(join, joined);
    this.#onChange();
  }
}
