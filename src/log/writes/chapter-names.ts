/**
 * Puts the name of the leader's chapter into the commands that change a feed (database/feed/log-chapters.ts).
 *
 * The name is random and new in each term. The number of the term would not do, because a group that was put back from a copy has
 * the same terms again.
 */

import type { Clock, Random } from '../../runtime/ports.ts';
import type { Command, DatabaseRef } from '../catalog/commands.ts';

/** A write with a name cannot have the short format, so few writes get one. A replica that was just upgraded learns it from these. */
const repeatMs = 1_000;

export interface NamedCommands {
  readonly commands: readonly Command[];
  /** To be called once the commands are in the log. Until then, other writes of their databases get the name too. */
  readonly logged: () => void;
}

export class ChapterNames {
  readonly #clock: Clock;
  readonly #random: Random;
  #chapter: { readonly term: number; readonly name: string } | undefined;
  /** The databases whose log entries have named the chapter since `#toldSinceMs`. */
  #told = new Set<DatabaseRef>();
  #toldSinceMs = 0;

  constructor({ clock, random }: { readonly clock: Clock; readonly random: Random }) {
    this.#clock = clock;
    this.#random = random;
  }

  name(commands: readonly Command[], term: number): NamedCommands {
    const nowMs = this.#clock.monotonic();
    if (this.#chapter?.term !== term || nowMs - this.#toldSinceMs > repeatMs) {
      this.#told = new Set();
      this.#toldSinceMs = nowMs;
    }
    if (this.#chapter?.term !== term) this.#chapter = { term, name: this.#random.hex(4) };
    const [told, chapter] = [this.#told, this.#chapter.name];
    const databases: DatabaseRef[] = [];
    const named = commands.map((command) => {
      if ((command.kind !== 'write' && command.kind !== 'purge') || told.has(command.database)) return command;
      databases.push(command.database);
      return { ...command, chapter };
    });
    return {
      commands: named,
      logged: () => {
        for (const database of databases) told.add(database);
      },
    };
  }
}
