/**
 * The chapters of one replica's feed (replication/chapters.ts). Each run of the node begins a new one, in the batch with
 * its first change.
 *
 * A database that is written by a log has no chapters. Its replicas count alike, and the group notices a disk that lost
 * changes.
 */

import { type Chapter, withChapter } from '../../replication/chapters.ts';
import { unlessLost } from '../../store/changed-on-disk.ts';
import { keyKinds } from '../../store/keys.ts';
import type { Operation } from '../../store/store.ts';
import type { DatabaseContext } from '../context.ts';

/** A chapter that begins once its operation is durable. */
interface NextChapter {
  readonly operation: Operation;
  readonly begin: () => void;
}

export class FeedChapters {
  readonly #context: Pick<DatabaseContext, 'isLogged' | 'keys' | 'random' | 'store'>;
  #all: readonly Chapter[];
  #isBegun = false;

  constructor(context: Pick<DatabaseContext, 'isLogged' | 'keys' | 'random' | 'store'>) {
    this.#context = context;
    this.#all = context.isLogged === true ? [] : this.#read();
  }

  get all(): readonly Chapter[] {
    return this.#all;
  }

  /** The next chapter, for a batch whose changes come after this place. Undefined when the present chapter continues. */
  next(after: number): NextChapter | undefined {
    const { isLogged, keys, random } = this.#context;
    if (this.#isBegun || isLogged === true) return undefined;
    const all = withChapter(this.#all, { name: random.hex(4), after });
    const value = Buffer.from(JSON.stringify(all));
    const begin = () => {
      this.#all = all;
      this.#isBegun = true;
    };
    return { operation: { kind: 'put', key: keys.single(keyKinds.chapters), value }, begin };
  }

  #read(): readonly Chapter[] {
    const { keys, random, store } = this.#context;
    const all = unlessLost((): readonly Chapter[] => {
      const record = store.get(keys.single(keyKinds.chapters));
      return record === undefined ? [] : JSON.parse(Buffer.from(record).toString());
    });
    // Without the names of chapters, a reader's place may be one that the disk has lost. So all readers start from the
    // beginning.
    return all ?? [{ name: random.hex(4), after: 0 }];
  }
}
