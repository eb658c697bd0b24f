/** A database may be deleted at any moment of a request. A run fails at a 500, a logged error or an unhandled rejection. */

import { expect, it } from 'vitest';
import { replicationStrategyNames } from '../../src/core/config/strategies.ts';
import { casesOfRun, sizeOfRun } from '../runner/cases.ts';
import { expectToHoldOn } from './expect-to-hold.ts';

const _attachments = { file: { content_type: 'text/plain', data: btoa('tea') } };
const requestsAbout = (id: string): readonly (readonly [line: string, body?: unknown])[] => [
  [`PUT /doomed/${id}`, {}],
  [`PUT /doomed/${id}-attached`, { _attachments }],
  [`PUT /doomed/_local/${id}`, {}],
  ['POST /doomed/_bulk_docs', { docs: [{}, {}] }],
  ['POST /doomed/_bulk_docs', { docs: [{ _id: id, _rev: '1-a' }], new_edits: false }],
  ['POST /doomed/_purge', { [id]: ['1-a'] }],
  ['PUT /doomed/_revs_limit', 5],
  ['POST /doomed/_compact', {}],
  [`GET /doomed/${id}`],
  ['GET /doomed/_changes'],
];

it.each(replicationStrategyNames.flatMap((strategy) => casesOfRun([1], [3]).map((nodes) => ({ nodes, strategy }))))(
  'requests that meet the deletion of a $strategy database harm none of $nodes nodes',
  ({ nodes, strategy }) =>
    expectToHoldOn(Array(nodes).fill(undefined), async (world) => {
      const { members } = world.cluster;
      const statuses = new Set<number>();
      for (let round = 0; round < sizeOfRun(1, 10); round++) {
        await world.insist('admin', 'PUT /doomed', { replication: { strategy } });
        const sendAfter = async (ms: number) => {
          await world.time.wait(ms);
          const host = members[ms % nodes]!;
          const answers = requestsAbout(`at-${ms}`).map((request) => world.ask('admin', host, ...request));
          for (const { status } of await Promise.all(answers)) statuses.add(status);
        };
        const deleting = world.time.wait(3).then(() => world.insist('admin', 'DELETE /doomed'));
        await Promise.all([deleting, ...Array.from({ length: 20 }, (_, ms) => sendAfter(ms))]);
      }
      expect([...statuses]).toEqual(expect.arrayContaining([201, 404]));
    }),
);
