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

it('holds a switch back until an admin decides, so that an accepted edit is in the new replicas', async () => {
  async function prelude(world: World): Promise<void> {
    await editForgottenDocument(world);
    const { documents, name } = world.databases.find(({ replication }) => replication.strategy === 'leaderless')!;
    const shown = async () => (await world.insist('admin', `GET /${name}/_replication`)).json;
    const endChange = documents.settings.change({ strategy: 'multi-leader', resolver: 'keep' });
    await world.insist('admin', `PUT /${name}/_replication`, { strategy: 'multi-leader', resolver: 'keep' });
    await world.time.wait(400_000);
    expect(JSON.stringify((await shown()).switch)).toContain('has revisions in quarantine');
    const accept = [{ id: 'one', rev: `2-${'b'.repeat(32)}` }];
    for (const host of world.cluster.members) await world.ask('admin', host, `POST /${name}/_quarantine`, { accept });
    await world.eventually('a switch ends', async () => {
      const { last_switch: last, switch: present } = await shown();
      return last?.outcome === 'succeeded' ? undefined : JSON.stringify(present ?? last);
    });
    endChange('succeeded');
  }
  const { broken, excuses } = await runPlan({ seed: 2009, steps: [] }, { prelude });
  expect([broken, excuses]).toEqual([undefined, []]);
});
