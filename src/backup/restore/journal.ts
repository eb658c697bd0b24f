/** Keeps the notes by which a cluster knows that a restore has not ended; see database/unfinished-restores.ts. */

import { isDeepStrictEqual } from 'node:util';
import { call, securityOf, unlessMissing } from '../../admin/database-calls.ts';
import type { RunningNode } from '../../admin/running-node.ts';
import { documentPath } from '../../client/paths.ts';
import { templatesDatabase } from '../../database/databases.ts';
import type { SecurityObject } from '../../database/model.ts';
import { restoreNotePrefix, restoreNoteRange } from '../../database/unfinished-restores.ts';
import { formatCount } from '../../reporting/counts.ts';
import type { Progress } from '../../reporting/progress.ts';
import { eachSideBySide } from '../../runtime/side-by-side.ts';
import { replacementsId } from '../../sharing/replacements.ts';

const writesAtOnce = 32;
const replacementsPath = `/${templatesDatabase}/${replacementsId}`;

interface Note {
  readonly security?: SecurityObject | undefined;
}

/** A cluster whose `_users` was deleted keeps no notes. */
export class RestoreNotes {
  readonly #node: RunningNode;
  readonly #earlier: ReadonlyMap<string, Note>;
  #replacementWrites: Promise<unknown> = Promise.resolve();

  private constructor(node: RunningNode, earlier: ReadonlyMap<string, Note>) {
    this.#node = node;
    this.#earlier = earlier;
  }

  static async read(node: RunningNode): Promise<RestoreNotes> {
    // A node catches up with the leader before it gives an admin a `_security`, so the list has all notes.
    if ((await securityOf(node, '_users')) === undefined) return new RestoreNotes(node, new Map());
    const query = new URLSearchParams({
      startkey: JSON.stringify(restoreNoteRange.startKey),
      endkey: JSON.stringify(restoreNoteRange.endKey),
      include_docs: 'true',
    });
    type Listed = { readonly rows: readonly { readonly id: string; readonly doc: Note }[] };
    const { rows } = await call<Listed>(node, 'GET', `/_users/_local_docs?${query}`);
    return new RestoreNotes(node, new Map(rows.map(({ doc, id }) => [id.slice(restoreNotePrefix.length), doc])));
  }

  /** The databases that earlier restores have left unfinished. */
  get unfinished(): readonly string[] {
    return [...this.#earlier.keys()];
  }

  /** The rights that an interrupted replacement has saved. */
  savedRights(database: string): SecurityObject | undefined {
    return this.#earlier.get(database)?.security;
  }

  begin(databases: readonly string[], progress: Progress): Promise<void> {
    const unnoted = databases.filter((database) => !this.#earlier.has(database));
    let noted = 0;
    return eachSideBySide(unnoted, writesAtOnce, async (database) => {
      await this.#send('PUT', database, {});
      noted += 1;
      if (noted % 1_000 === 0) progress.show(`Preparing the restore: ${formatCount(noted)} databases`);
    });
  }

  saveRights(database: string, security: SecurityObject | undefined): Promise<void> {
    return this.#send('PUT', database, { security });
  }

  end(database: string): Promise<void> {
    return this.#send('DELETE', database);
  }

  /** Lists a shared database as being replaced, with its rights; undefined ends that. See sharing/replacements.ts. */
  async noteReplacement(database: string, security: SecurityObject | undefined): Promise<void> {
    if ((await this.#changedReplacements(database, security)) === undefined) return;
    // One local document lists all databases, and its last write wins. So each change reads what the one before has written.
    this.#replacementWrites = this.#replacementWrites.then(async () => {
      const changed = await this.#changedReplacements(database, security);
      if (changed !== undefined) await call(this.#node, 'PUT', replacementsPath, changed);
    });
    await this.#replacementWrites;
  }

  /** Undefined when there is nothing to write. Without `_templates` no device removes a database. */
  async #changedReplacements(database: string, security: SecurityObject | undefined) {
    // The request for a `_security` also makes the node catch up with the leader.
    if ((await securityOf(this.#node, templatesDatabase)) === undefined) return undefined;
    type Noted = { readonly databases: Readonly<Record<string, SecurityObject>> };
    const noted = await unlessMissing(call<Noted>(this.#node, 'GET', replacementsPath));
    if (isDeepStrictEqual(noted?.databases[database], security)) return undefined;
    return { ...noted, databases: { ...noted?.databases, [database]: security } };
  }

  async #send(method: 'PUT' | 'DELETE', database: string, note?: Note): Promise<void> {
    await unlessMissing(call(this.#node, method, `/_users/${documentPath(restoreNotePrefix + database)}`, note));
  }
}
