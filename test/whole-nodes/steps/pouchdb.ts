/** Somebody edits or deletes a document in PouchDB, and syncs with a node before and after that. */

import PouchDB from 'pouchdb';
import memoryAdapter from 'pouchdb-adapter-memory';
import { editOf, ids } from '../edits.ts';
import type { Host } from '../machines/host.ts';
import { mayContain, type Revision, type Write } from '../model/documents.ts';
import { agreedLeaves, lackedOf } from '../replicas.ts';
import type { Step } from '../steps.ts';
import { credentialsOf, type Database, type World } from '../world.ts';

PouchDB.plugin(memoryAdapter);

/** The memory adapter shares its databases within the process. */
let opened = 0;

function openPouch(world: World, database: Database) {
  const local = new PouchDB(`whole-${++opened}`, { adapter: 'memory' });
  database.card.hasRelay = true;
  const writes: { readonly write: Write; readonly made: Revision }[] = [];
  const pulled = { untilMs: 0 };
  const deniedRevs = new Set<string>();
  const fetch = async (url: string, { body, headers, method }: RequestInit) => {
    const send = () => world.fetchOf('anna')(url, { body, headers: [...(headers as Headers)], method } as RequestInit);
    // PouchDB leaves a failure of its request for the database's information unhandled, but not a refusal.
    const isInformation = url.endsWith(`/${database.name}/`);
    const answer = await (isInformation ? send().catch(() => Response.json({}, { status: 503 })) : send());
    return Object.assign(answer, { buffer: async () => Buffer.from(await answer.arrayBuffer()) });
  };
  const { name: username, password } = credentialsOf('anna');
  const push = async (remote: typeof local) => {
    const sent = [...writes];
    await local.replicate.to(remote).on('denied', (refusal) => deniedRevs.add((refusal as { rev: string }).rev));
    const denied = writes.filter(({ made }) => deniedRevs.has(made._rev!));
    for (const { write } of sent)
      if (!denied.some(({ made }) => mayContain(made, write))) database.documents.end(write, 'acknowledged');
  };
  /** @returns why the sync failed */
  const sync = async ({ url }: Host): Promise<string | undefined> => {
    const remote = new PouchDB(`${url}/${database.name}`, {
      fetch,
      auth: { username, password },
      skip_setup: true,
    });
    try {
      await push(remote);
      const { shownUntilMs } = world.contact;
      await local.replicate.from(remote);
      pulled.untilMs = shownUntilMs;
      return undefined;
    } catch (error) {
      return `PouchDB does not sync ${database.name}: ${(error as Error).message ?? JSON.stringify(error)}`;
    }
  };
  /** PouchDB hears of no purge. When a purged ancestor is written again, it keeps the descendant and takes no body for that ancestor. */
  const isAncestor = async ({ _id, _rev }: Revision) => {
    const found = (await local.get(_id, { revs_info: true }).catch((error: { status: number }) => {
      if (error.status !== 404) throw error;
    })) as { readonly _revs_info: readonly { readonly rev: string }[] } | undefined;
    return found?._revs_info.slice(1).some(({ rev }) => rev === _rev) === true;
  };
  const syncAtLast = () => world.eventually('synced clients agree', () => sync(world.cluster.members[0]!));
  world.endings.close.push(() => local.destroy());
  world.endings.send.push(syncAtLast);
  world.endings.check.push(() =>
    world.eventually('synced clients agree', async () => {
      await syncAtLast();
      const leaves: Revision[] = [];
      for (const leaf of await agreedLeaves(world, database)) if (!(await isAncestor(leaf))) leaves.push(leaf);
      const missing = await lackedOf(leaves, (asked) => local.revsDiff(asked));
      return missing.length === 0 ? undefined : `PouchDB lacks ${missing} of ${database.name}`;
    }),
  );
  return { local, pulled, sync, writes };
}

export const step: Step = {
  weight: 4,
  async run(world, random) {
    const database = random.pick(world.databases);
    const { local, pulled, sync, writes } = world.keep(`PouchDB of ${database.name}`, () => openPouch(world, database));
    const maySync = async () =>
      random.chance(0.7) && world.say((await sync(random.pick(world.cluster.members))) ?? 'PouchDB has synced');
    await maySync();
    const id = random.pick(ids);
    const {
      rows: [row],
    } = await local.allDocs({ key: id, include_docs: true });
    const read: Revision = row?.doc ?? { _id: id };
    const deletes = read._rev !== undefined && random.chance(0.25);
    const write = database.documents.begin(deletes ? 'deletion' : 'edit', read, pulled.untilMs);
    write.isOfPouchDb = true;
    const made = deletes ? { _id: id, _rev: read._rev!, _deleted: true } : editOf(random, read, write);
    const [result] = await local.bulkDocs([made]);
    if ('rev' in result!) writes.push({ write, made: { ...made, _rev: result.rev } });
    else database.documents.end(write, 'refused');
    world.say(
      `PouchDB: ${deletes ? 'deletion' : 'edit'} ${write.token} of ${database.name}/${id} ${read._rev}: ${JSON.stringify(result)}`,
    );
    await maySync();
  },
};
