/** Drawn steps rarely edit an old copy of a document whose deletion is forgotten. */

import { expect, it } from 'vitest';
import { runPlan } from './run.ts';
import type { World } from './world.ts';

async function editForgottenDocument(world: World): Promise<void> {
  const { documents, name } = world.databases.find(({ replication }) => replication.strategy === 'leaderless')!;
  const { rev } = (await world.insist('anna', `PUT /${name}/one`, {})).json;
  const read = { _id: 'one', _rev: rev };
  const deletion = documents.begin('deletion', read);
  await world.insist('anna', `DELETE /${name}/one?rev=${rev}`);
  documents.end(deletion, 'acknowledged');
  while ((await world.insist('admin', `GET /${name}`)).json.doc_del_count > 0) {
    world.time.jump(100 * 86_400_000);
    await world.time.wait(5_000);
  }
  const edit = documents.begin('edit', read);
  const docs = [{ _id: 'one', _revisions: { start: 2, ids: ['b'.repeat(32), rev.slice(2)] }, [edit.token]: true }];
  await world.insist('ben', `POST /${name}/_bulk_docs`, { docs, new_edits: false });
  documents.end(edit, 'acknowledged');
}

it('leaves an edit in quarantine, and excuses that edit alone', async () => {
  const { broken, excuses } = await runPlan({ seed: 2009, steps: [] }, { prelude: editForgottenDocument });
  expect([broken, excuses]).toEqual([undefined, ['the edit waits in quarantine']]);
});
