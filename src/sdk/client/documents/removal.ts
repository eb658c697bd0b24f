/**
 * Decides what a call of `remove` means for a document in conflict, for the client and the device. The same call serves two
 * intentions: to delete the document, and to resolve its conflict in CouchDB's way, by deleting the sides that should lose. A
 * program can prefer another side to the winner only if it knows of that side. From then on, a doubtful call deletes one side.
 */

import { unwrapProxy } from '../reactive-proxies.ts';
import type { Stored, Written } from '../types/client-types.ts';

/**
 * `all` deletes every side, and is a conflict unless it names the winner. `one` deletes the named side. `if_winner` is `all`
 * for the winner, and `one` for any other side.
 */
export type RemovedSides = 'all' | 'if_winner' | 'one';

export class SideReads {
  /** The documents of which the program has seen sides. An empty id stands for all. */
  readonly #ids = new Set<string>();
  #wholes = new WeakSet<object>();

  /** @param isFetched the program has asked for the content of a side, and may compare it with a document that it holds */
  noteSides(id = '', isFetched?: unknown): void {
    this.#ids.add(id);
    if (isFetched) this.#wholes = new WeakSet();
  }

  /** A row of a query may lack its id, and the program may know the document all the same. */
  noteRow(row: { readonly _id?: string; readonly _conflicts?: unknown } | undefined): void {
    if (row?._conflicts) this.noteSides(row._id);
  }

  /** Notes an object that the program gets as the document, and not as one of its sides. */
  noteWhole<Document extends object>(document: Document): Document {
    this.#wholes.add(document);
    return document;
  }

  sidesRemovedBy(id: string, named: Stored | Written): RemovedSides {
    if ('_conflicts' in named || this.#ids.has(id) || this.#ids.has(''))
      return this.#wholes.has(unwrapProxy(named)) ? 'if_winner' : 'one';
    return '_id' in named && Object.keys(named).length > 2 ? 'all' : 'if_winner';
  }
}
