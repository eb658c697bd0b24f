/**
 * Names each run of a node without peers, for `GET /_shared`. Such a node starts from a copy of its directory, and then has the same
 * terms and places in its log again (sync/shared-list-position.ts). A random name does not repeat:
 *
 *     the copy has       1.a0f3
 *     a device has seen  1.a0f3  2.77c1
 *     the node has now   1.a0f3  2.e94b      so the device's list is from data that the node has lost
 */

import { TercetError } from '../../core/errors/errors.ts';
import type { RandomSource } from '../../core/runtime/ports.ts';
import { sharingNoteIdPrefix } from '../../storage/database/backup/backed-up-locals.ts';
import type { Database } from '../../storage/database/database.ts';

const id = `${sharingNoteIdPrefix}runs`;
const runsMax = 100;

export class NodeRuns {
  readonly #random: RandomSource;
  readonly #begun = new WeakMap<Database, Promise<string | undefined>>();

  constructor(random: RandomSource) {
    this.#random = random;
  }

  /** Stores the name at its first use. Undefined while the node cannot write, which must not keep a list from anybody. */
  present(templates: Database): Promise<string | undefined> {
    const begun =
      this.#begun.get(templates) ??
      this.#begin(templates).catch((error: unknown) => {
        this.#begun.delete(templates);
        if (error instanceof TercetError) return undefined;
        throw error;
      });
    this.#begun.set(templates, begun);
    return begun;
  }

  async #begin(templates: Database): Promise<string> {
    const earlier = readRuns(templates);
    const run = `${numberOf(earlier.at(-1)) + 1}.${this.#random.hex(4)}`;
    const body = Buffer.from(JSON.stringify({ runs: [...earlier, run].slice(-runsMax) }));
    await templates.replaceLocal({ id, named: undefined, body });
    await templates.readable(id);
    return run;
  }
}

/** A run that is too old for the record does not count as lost. */
export function isNodeRunLost(templates: Database, run: string): boolean {
  const runs = readRuns(templates);
  return !runs.includes(run) && numberOf(run) >= numberOf(runs[0]);
}

function readRuns(templates: Database): readonly string[] {
  const stored = templates.readLocal(id);
  const { runs } = JSON.parse(stored === undefined ? '{}' : Buffer.from(stored.body).toString());
  // An admin may write any local document.
  return Array.isArray(runs) ? runs.map(String) : [];
}

function numberOf(run = ''): number {
  return Number.parseInt(run, 10) || 0;
}
