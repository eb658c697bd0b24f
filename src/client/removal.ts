/**
 * Decides what a call of `remove` means for a document in conflict, for the client and the device. The same call serves two
 * intentions: to delete the document, and to resolve its conflict in CouchDB's way, by deleting the sides that should lose. A
 * program can prefer another side to the winner only after it has read that side.
 */

import type { Stored, Written } from './client-types.ts';

/**
 * `all` deletes every side, and is a conflict unless it names the winner. `one` deletes the named side. `if_winner` is `all`
 * for the winner, and `one` for any other side.
 */
export type RemovedSides = 'all' | 'if_winner' | 'one';

export class SideReads {
  readonly #ids = new Set<string>();
  readonly #documents = new WeakSet<object>();

  /** Notes a document that the program has read as one of several revisions. */
  note<Document extends Stored | undefined>(document: Document): Document {
    if (document) {
      this.#ids.add(document._id);
      this.#documents.add(document);
    }
    return document;
  }

  sidesRemovedBy(id: string, named: Stored | Written): RemovedSides {
    const isDocument = '_id' in named && Object.keys(named).length > 2;
    if (!this.#ids.has(id)) return isDocument ? 'all' : 'if_winner';
    return isDocument && !('_conflicts' in named || this.#documents.has(named)) ? 'if_winner' : 'one';
  }
}
