/**
 * Tags the write commands of a Raft leader with the name of its chapter: the part of a changes feed that this leader writes
 * (database/feed/log-chapters.ts). RaftCommandProposer calls it before it logs the commands.
 *
 * The name is random and new in each term. The number of the term would not do, because a group that was put back from a copy has
 * the same terms again.
 */

import type { Clock, RandomSource } from '../../../core/runtime/ports.ts';
import type { DatabaseRaftRef, RaftCommand } from '../catalog/raft-commands.ts';

/** A tagged write cannot have the compact format, so tags repeat only this often, for a replica that was just upgraded. */
const repeatMs = 1_000;

export interface FeedChapterTaggedCommands {
  readonly commands: readonly RaftCommand[];
  /** To be called once the commands are in the log. Until then, other writes of their databases get the name too. */
  readonly logged: () => void;
}

export class FeedChapterTagger {
  readonly #clock: Clock;
  readonly #random: RandomSource;
  #chapter: { readonly term: number; readonly tag: string } | undefined;
  /** The databases whose log entries have named the chapter since `#announcedSinceMs`. */
  #announced = new Set<DatabaseRaftRef>();
  #announcedSinceMs = 0;

  constructor({ clock, random }: { readonly clock: Clock; readonly random: RandomSource }) {
    this.#clock = clock;
    this.#random = random;
  }

  tag(commands: readonly RaftCommand[], term: number): FeedChapterTaggedCommands {
    const nowMs = this.#clock.monotonic();
    if (this.#chapter?.term !== term || nowMs - this.#announcedSinceMs > repeatMs) {
      this.#announced = new Set();
      this.#announcedSinceMs = nowMs;
    }
    if (this.#chapter?.term !== term) this.#chapter = { term, tag: this.#random.hex(4) };
    const [announced, chapter] = [this.#announced, this.#chapter.tag];
    const databases: DatabaseRaftRef[] = [];
    const tagged = commands.map((command) => {
      if ((command.kind !== 'write' && command.kind !== 'purge') || announced.has(command.database)) return command;
      databases.push(command.database);
      return { ...command, chapter };
    });
    return {
      commands: tagged,
      logged: () => {
        for (const database of databases) announced.add(database);
      },
    };
  }
}
