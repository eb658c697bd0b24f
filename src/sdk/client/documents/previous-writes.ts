/**
 * Remembers the client's last write of each document in a database with `fields`, for `DatabaseClient`. The key of the next
 * write names it, so that a series of writes takes one entry in the tally of a counter (operations/idempotent-writes.ts).
 * Two writes that named one revision would hide each other. So a revision is named again only if its write did not happen.
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { wasMadeUnderFieldRules } from '../../../core/document/merge/field-rule-flags.ts';
import { TercetError } from '../client-errors.ts';
import { randomHex } from '../ids/random-ids.ts';
import type { ReadYourWritesSession } from '../requests/client-session.ts';
import type { Written } from '../types/client-types.ts';

const documentsMax = 1_000;

export class PreviousWrites {
  readonly #revisions = new Map<string, string>();
  readonly #session: ReadYourWritesSession;

  constructor(session: ReadYourWritesSession) {
    this.#session = session;
  }

  /** @param send makes the write with this key, or else with a random one */
  async write(database: string, id: unknown, send: (key: string | undefined) => Promise<Written>): Promise<Written> {
    const [revisions, name] = [this.#revisions, `${database} ${id}`];
    let previous = revisions.get(name);
    revisions.delete(name);
    try {
      const written = await send(previous && `${randomHex()}.follows.${previous}`);
      previous = written.rev;
      return written;
    } catch (error) {
      if (!(error instanceof TercetError && error.writeOutcome === 'did_not_happen')) previous = undefined;
      throw error;
    } finally {
      // A single leader continues the entries of all clients itself.
      if (previous && wasMadeUnderFieldRules(previous as RevisionId) && !this.#session.isSingleLeader(database))
        revisions.set(name, previous);
      if (revisions.size > documentsMax) revisions.delete(revisions.keys().next().value!);
    }
  }
}
