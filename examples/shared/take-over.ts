/**
 * Takes over the database that an app on PouchDB left in this browser. Revisions keep their ids and ancestors, so an unsent edit
 * merges with what others wrote meanwhile. The old database is deleted when a node has all of it. A new app does not need this file.
 */

import { promisifyRequest } from 'idb-keyval';
import type { DeviceDatabase, ForeignRevision } from 'tercet/device';
import { device, type Edits } from './person.ts';

type Branch = readonly [digest: string, flags: object, children: readonly Branch[]];
type Tree = readonly { readonly pos: number; readonly ids: Branch }[];
type Revision = ForeignRevision & { readonly edited?: Edits };

export async function takeOver<T extends object>(name: string, database: DeviceDatabase<T>): Promise<void> {
  const oldName = `_pouch_${name}`;
  // A tab of the old app may write until it is closed, so the last look must find nothing new.
  for (let taken = -1; ;) {
    const revisions = await readPouchdb(oldName);
    if (revisions === undefined) return;
    if (revisions.length === taken) break;
    taken = revisions.length;
    await database.adopt(
      revisions.filter((revision) => !isOwn(revision)),
      { unsent: false },
    );
    await database.adopt(revisions.filter(isOwn));
    await database.synced({ deadlineMs: Number.POSITIVE_INFINITY });
  }
  indexedDB.deleteDatabase(oldName);
}

/** An edit names its device, but a deletion may have no members. Sending a revision twice does no harm. */
function isOwn({ edited, _deleted }: Revision): boolean {
  return _deleted === true || edited?.[device] !== undefined;
}

/** All revisions whose content PouchDB has, parents first. */
async function readPouchdb(name: string): Promise<readonly Revision[] | undefined> {
  if (!(await indexedDB.databases()).some((each) => each.name === name)) return undefined;
  const old = await promisifyRequest(indexedDB.open(name));
  try {
    const stores = ['document-store', 'by-sequence', 'attach-store'];
    // Another tab has just deleted it.
    if (old.objectStoreNames.length === 0) return [];
    const reading = old.transaction(stores);
    const [heads, bodies, files] = await Promise.all(
      stores.map((store) => promisifyRequest(reading.objectStore(store).getAll())),
    );
    const blobs = new Map(files!.map(({ digest, body }) => [digest, body]));
    for (const { _attachments: stubs = {} } of bodies!) {
      for (const file of Object.keys(stubs))
        stubs[file] = { content_type: stubs[file].content_type, data: blobs.get(stubs[file].digest) };
    }
    const contents = new Map(bodies!.map(({ _doc_id_rev: key, ...content }) => [key, content]));
    return heads!.flatMap(({ id, data }) =>
      [...pathsIn(JSON.parse(data).rev_tree)].flatMap((path) => {
        const rev = `${path.start}-${path.ids[0]}`;
        const content = contents.get(`${id}::${rev}`);
        return content ? [{ ...content, _id: id, _rev: rev, _revisions: path }] : [];
      }),
    );
  } finally {
    old.close();
  }
}

function* pathsIn(tree: Tree): Iterable<{ start: number; ids: string[] }> {
  const waiting = tree.map(({ pos, ids }) => ({ start: pos, branch: ids, ancestors: [] as string[] }));
  for (const {
    start,
    branch: [digest, , children],
    ancestors,
  } of waiting) {
    const ids = [digest, ...ancestors];
    yield { start, ids };
    waiting.push(...children.map((branch) => ({ start: start + 1, branch, ancestors: ids })));
  }
}
