/** Tells the cluster that a restore has begun, and that it has ended; see database/unfinished-restores.ts. */

import { restoreNoteId, restoreNoteRange } from '../database/unfinished-restores.ts';
import { call, unlessMissing } from './restore-calls.ts';
import { securityOf } from './restored-rights.ts';
import type { RunningNode } from './running-node.ts';

/** @param targets the databases that the restore writes to */
export async function noteBeginning(node: RunningNode, targets: readonly string[]): Promise<void> {
  const only = onlyOf(targets);
  // A new database gets the mark in `_security`, which goes with it when somebody abandons the restore by deleting it.
  if (only !== undefined && (await securityOf(node, only)) === undefined) return;
  await unlessMissing(call(node, 'PUT', notePath(restoreNoteId(only)), {}));
}

/** Also removes the notes of earlier restores into these databases. */
export async function noteEnd(node: RunningNode, targets: readonly string[]): Promise<void> {
  const only = onlyOf(targets);
  const earlier = only === undefined ? await listedNotes(node) : new Set<string>();
  for (const id of [...targets.map(restoreNoteId).filter((each) => earlier.has(each)), restoreNoteId(only)])
    await unlessMissing(call(node, 'DELETE', notePath(id)));
}

async function listedNotes(node: RunningNode): Promise<ReadonlySet<string>> {
  const { endKey, startKey } = restoreNoteRange;
  const query = new URLSearchParams({ startkey: JSON.stringify(startKey), endkey: JSON.stringify(endKey) });
  type Listed = { readonly rows: readonly { readonly id: string }[] };
  const listed = await unlessMissing(call<Listed>(node, 'GET', `/_users/_local_docs?${query}`));
  return new Set(listed?.rows.map(({ id }) => id));
}

function onlyOf(targets: readonly string[]): string | undefined {
  return targets.length === 1 ? targets[0] : undefined;
}

function notePath(id: string): string {
  return `/_users/_local/${encodeURIComponent(id.slice('_local/'.length))}`;
}
