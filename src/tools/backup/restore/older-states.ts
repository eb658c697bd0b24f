/**
 * Tells an older state of a backup's document from a document that was written anew, for database-restorer.ts. Equal writes get equal
 * revisions, so both are ancestors of the backup's leaf, which would replace them:
 *
 *     the backup has 2-b deleted, after 1-a       the database has 1-a from Monday's backup            the restore deletes it
 *                                                 the database has 1-a, which an app wrote today       the restore leaves it
 *
 * A revision is an older state if its stamp is not later than the backup. One without a stamp is an older state if a restore has
 * written it. Restores list those in local documents of the database, so the lists end with it. Any other revision stays.
 */

import { createHash } from 'node:crypto';
import { ownFieldIfJsonObject } from '../../../core/document/json/json-values.ts';
import { restoredRevisionsIdPrefix } from '../../../storage/database/backup/backed-up-locals.ts';
import type { PresentDocument } from '../../../storage/database/restored-content.ts';
import { requestJsonWithRetry } from '../../admin/database-requests.ts';
import { NodeAdminRequestError, type RunningNodeClient } from '../../admin/running-node-client.ts';
import type { BackupLeafRevision } from './documents.ts';
import { RestoreRequestSender } from './request-sender.ts';

export class OlderStates {
  readonly #node: RunningNodeClient;
  readonly #path: string;
  readonly #requests: RestoreRequestSender;
  readonly #backupTimeMs: number;
  #restored: ReadonlySet<string> | undefined;

  /** @param path that of the database */
  constructor(node: RunningNodeClient, path: string, backupTimeMs: number) {
    this.#node = node;
    this.#path = path;
    this.#requests = new RestoreRequestSender(node, path);
    this.#backupTimeMs = backupTimeMs;
  }

  /**
   * Call it before the leaves are written, because the repetition of a killed restore does not write them again.
   * @throws NodeAdminRequestError
   */
  async record(leaves: readonly BackupLeafRevision[]): Promise<void> {
    const revisions = leaves
      .filter(({ deleted, origin }) => !deleted && ownFieldIfJsonObject(origin, 'stamp') === undefined)
      .map(({ id, revision }) => shortHashOf(`${revision} ${id}`));
    if (revisions.length === 0) return;
    const text = JSON.stringify({ _id: restoredRevisionsIdPrefix + shortHashOf(revisions.join()), revisions });
    const [refusal] = await this.#requests.write([{ text, attachments: [], contents: Buffer.alloc(0) }], 'revisions');
    if (refusal !== undefined) throw new NodeAdminRequestError(`The list of restored revisions is refused: ${refusal}`);
  }

  /** The ids of the documents that were written anew, and that one of these leaves would harm. */
  async findWrittenAnew(leaves: readonly BackupLeafRevision[]): Promise<ReadonlySet<string>> {
    const present = await this.#requests.sendInHalves(leaves, {
      send: async (some) => {
        const ids = some.map(({ id }) => id);
        return (await this.#requests.compare<{ readonly documents: readonly PresentDocument[] }>({ ids })).documents;
      },
      onRowRefused: (_, error) => Promise.reject(error),
    });
    const ids = new Set<string>();
    for (const [at, leaf] of leaves.entries())
      for (const side of present[at]!.sides) if (await this.#isHarmed(side, leaf)) ids.add(leaf.id);
    return ids;
  }

  async #isHarmed({ ms, rev }: PresentDocument['sides'][number], { id, path }: BackupLeafRevision): Promise<boolean> {
    // An equal leaf would give the side its earlier stamp, so a later backup would replace it.
    if (ms !== undefined) return ms > this.#backupTimeMs && path.includes(rev);
    if (!path.includes(rev, 1)) return false;
    this.#restored ??= await this.#fetchRestored();
    return !this.#restored.has(shortHashOf(`${rev} ${id}`));
  }

  async #fetchRestored(): Promise<ReadonlySet<string>> {
    const query = new URLSearchParams({
      startkey: JSON.stringify(restoredRevisionsIdPrefix),
      endkey: JSON.stringify(`${restoredRevisionsIdPrefix}~`),
      include_docs: 'true',
    });
    type Listed = { readonly rows: readonly { readonly doc: { readonly revisions: readonly string[] } }[] };
    const { rows } = await requestJsonWithRetry<Listed>(this.#node, 'GET', `${this.#path}/_local_docs?${query}`);
    return new Set(rows.flatMap(({ doc }) => doc.revisions));
  }
}

/** The lists outlive a purge, so they name no id. */
function shortHashOf(text: string): string {
  return createHash('sha256').update(text).digest('base64url').slice(0, 10);
}
