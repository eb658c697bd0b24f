/**
 * The law of `tercet push`: whatever earlier files and interrupted pushes have left, a push gives each database the settings of its file,
 * and another push writes nothing. Documents stay, and a strategy changes only with `--switch`.
 */

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { sizeOfRun } from '../runner/cases.ts';
import { openPushWorld } from './push-world.ts';

const strategies = [
  { strategy: 'single-leader' },
  { strategy: 'single-leader', ack: 'sync' },
  { strategy: 'multi-leader' },
  { strategy: 'leaderless' },
  { strategy: 'leaderless', n: 2, w: 1 },
] as const;

const files = fc.record({
  settings: fc.constantFrom(...strategies),
  fields: fc.constantFrom<Record<string, string> | undefined>(
    undefined,
    { count: 'latest' },
    { count: 'counter', '*': 'latest' },
  ),
  countMax: fc.constantFrom(undefined, 5, 9),
  maySwitch: fc.boolean(),
  /** The push ends after so many writes. The answer to the last one is lost. */
  killedAfter: fc.option(fc.integer({ min: 1, max: 6 }), { freq: 2 }),
});

test('a push makes every database match the file, from any state', {
  timeout: sizeOfRun(120_000, 1_800_000),
}, async () => {
  const { addAccount, as, cluster, create, must, push } = await openPushWorld();
  let stories = 0;
  const story = fc.property(fc.array(files, { minLength: 2, maxLength: 4 }), async (versions) => {
    const name = `story${++stories}`;
    // One person may create only so many databases a minute.
    const person = `person${stories}`;
    await addAccount(person, 'root');
    const settingsOf = (database: string) => must('root', `GET /${database}/_replication`);
    /** The model: the strategy and the `n` of each database. */
    const placed = new Map<string, { strategy: string; n: number | undefined }>();
    for (const { countMax, fields, killedAfter, maySwitch, settings } of versions) {
      const validate = countMax ? `validate: (item) => (item.count > ${countMax} ? 'Too many.' : undefined)` : '';
      const definition = `define({ ...${JSON.stringify({ ...settings, fields })}, ${validate} })`;
      const app = `templates: { ${name}: ${definition} }, databases: { ${name}: ${definition} }`;
      let writes = 0;
      const dying = async (_: string, send: () => Promise<Response>) => {
        writes += 1;
        const [isSent, isAnswered] = [writes <= killedAfter!, writes < killedAfter!];
        const answer = isSent ? await send() : undefined;
        return isAnswered ? answer! : Promise.reject(new TypeError('killed'));
      };
      if (killedAfter !== null)
        await push(app, { maySwitch, aroundWrite: dying }).catch((error) => expect(String(error)).toContain('killed'));
      const { needsSwitch } = await push(app, { maySwitch });
      // The next push goes to another node, and a multi-leader database acknowledges a write before that node has it.
      const designs = () => Promise.all(cluster.nodes.map(() => as('root', `GET /${name}/_design/tercet`)));
      await expect.poll(async () => new Set((await designs()).map(({ json }) => json._rev)).size).toBe(1);
      expect((await push(app, { maySwitch })).writes).toEqual([]);

      for (const database of [...(placed.has(name) ? [] : [name]), await create(person, name)]) {
        placed.set(database, { strategy: 'new', n: undefined });
        await must('root', `PUT /${database}/kept`, { count: 1 });
      }
      let isAnyLeft = false;
      for (const [database, before] of placed) {
        const { n = before.n ?? 3, ...wanted } = { n: undefined, ...settings };
        const moved = { strategy: wanted.strategy, n: wanted.strategy === 'leaderless' ? n : undefined };
        const isLeft = !maySwitch && before.strategy !== 'new' && JSON.stringify(before) !== JSON.stringify(moved);
        if (!isLeft) placed.set(database, moved);
        isAnyLeft ||= isLeft;
        const defaults = {
          'single-leader': { ack: 'semi-sync', followers: 'majority' },
          'multi-leader': {},
          leaderless: { quorum: 'strict', w: 2 },
        };
        const others = isLeft ? {} : 'ack' in wanted ? wanted : { ...defaults[wanted.strategy], ...wanted };
        const expected = { ...others, ...JSON.parse(JSON.stringify(placed.get(database))), resolver: 'merge' };
        await expect.poll(() => settingsOf(database)).toMatchObject(expected);
        await expect.poll(async () => (await settingsOf(database)).fields).toEqual(fields ?? { '*': 'conflict' });
        await expect.poll(async () => (await as('root', `GET /${database}/kept`)).json.count).toBe(1);
        await expect
          .poll(async () => (await as('root', `POST /${database}`, { count: 7 })).status)
          .toBe(countMax === 5 ? 403 : 201);
      }
      expect(needsSwitch).toBe(isAnyLeft);
    }
  });
  await fc.assert(story, { numRuns: sizeOfRun(8, 150), endOnFailure: true });
});
