/** Who certainly has no right in one database. A person whose right is being changed may be let in or not. */

import { BrokenPromise, type Excuse } from './broken-promise.ts';

type Right = 'possible' | 'ending' | 'none';

export class Rights {
  readonly #name: string;
  readonly #count: (excuse: Excuse) => void;
  /** Each change stores a new object, so that the end of a request can tell whether a change came in between. */
  readonly #people = new Map<string, { readonly right: Right }>();
  /** The invitations that are being used, which no removal is sure to follow. */
  #grants = 0;

  constructor(name: string, members: readonly string[], count: (excuse: Excuse) => void) {
    this.#name = name;
    this.#count = count;
    for (const person of members) this.#people.set(person, { right: 'possible' });
  }

  /** To be called before a request that may give the person a right. @returns a function for the end of that request */
  grant(person: string): () => void {
    this.#grants += 1;
    this.#people.set(person, { right: 'possible' });
    return () => {
      this.#grants -= 1;
    };
  }

  /** To be called before a request that takes the right. @returns a function for its answer, and then for the moment when all nodes know */
  revoke(person: string): (right: 'ending' | 'none') => void {
    let known = this.#people.get(person);
    const isRacing = this.#grants > 0;
    return (right) => {
      if (isRacing || known === undefined || known.right === 'none' || this.#people.get(person) !== known) return;
      known = { right };
      this.#people.set(person, known);
    };
  }

  /** To be called before a request of the person. @returns a function for the case that the request succeeds */
  watch(person: string, request: string): () => void {
    const before = this.#people.get(person);
    return () => {
      if (this.#people.get(person) !== before || before?.right === 'possible') return;
      if (before?.right === 'ending') return this.#count('the node had not heard of the removal');
      throw new BrokenPromise('rights hold', `${person} has no right in ${this.#name}, but may ${request}`);
    };
  }
}
