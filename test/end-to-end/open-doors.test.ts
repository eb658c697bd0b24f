/** Slips of an operator or a program must not open a node or a database, nor show a password. */

import { inspect } from 'node:util';
import { afterAll, describe, expect, it, onTestFinished } from 'vitest';
import { type OpenOptions, OptionsError, openNode } from '../../src/node.ts';
import { connect, connectReplicas } from '../../src/sdk/client/client.ts';
import { memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { openHarness } from './harness.ts';

const harness = openHarness();
afterAll(() => harness.close());

describe('a data directory that has had an admin', () => {
  it('does not start without one, until that is asked for', async () => {
    const first = await harness.startNode({ flags: ['--admin', 'anna:secret'] });
    expect(first.output()).not.toContain('has no admin');
    await first.kill();
    await first.start();
    await first.stop();
    const { dataDirectory } = first;
    await expect(harness.startNode({ dataDirectory, environment: { TERCET_ADMIN: '' } })).rejects.toThrow(
      /has had an admin.*--no-admin/,
    );
    await (await harness.startNode({ dataDirectory, flags: ['--no-admin'] })).stop();
    const open = await harness.startNode({ dataDirectory });
    expect((await fetch(`${open.url}/_all_dbs`)).status).toBe(200);
    await expect.poll(() => open.output()).toContain('has no admin');
  });
});

describe('openNode', () => {
  it.each([
    [{ admin: { anna: 'secret' } }, /no option admin: did you mean admins\?/],
    [{ limits: { connectionMax: 5 } }, /no limit connectionMax: did you mean connectionsMax\?/],
    [{ admins: 'anna:secret' }, /names with passwords/],
    [{ admins: ['anna:secret'] }, /names with passwords/],
    [{ admins: { anna: undefined } }, /needs a name and a password/],
    [{ admins: { anna: 'secret' }, noAdmin: true }, /keep one/],
  ])('refuses %j', async (options, message) => {
    const opening = openNode({ memory: true, listen: false, ...options } as unknown as OpenOptions);
    await expect(opening).rejects.toThrow(OptionsError);
    await expect(opening).rejects.toThrow(message);
  });
});

describe('a password', () => {
  it.each([
    'serve --join http://anna:hunter2@127.0.0.1:1',
    'serve --peers http://anna:hun@ter2@127.0.0.1:1',
    'serve --admin anna hunter2',
    'status --url ftp://anna:hunter2@127.0.0.1:1',
    'status --url anna:hunter2@127.0.0.1:1',
    'status --user anna hunter2',
  ])('is not in the refusal of "tercet %s"', async (command) => {
    const run = harness.run(command.split(' '), { cwd: await harness.temporaryDirectory() });
    expect(await run.exited).not.toBe(0);
    expect(run.output()).toMatch(/is no/);
    expect(run.output()).not.toContain('ter2');
  });

  it('is not in the refusal of a replication whose URL lacks its scheme', async () => {
    const node = await openNode({ memory: true, listen: false });
    onTestFinished(() => node.close());
    const answer = await node.fetch('/_replicate', {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ source: 'anna:hunter2@127.0.0.1:1/notes', target: 'notes' }),
    });
    expect([answer.status, await answer.text()]).toEqual([400, expect.not.stringContaining('hunter2')]);
  });

  it('in an address is in no error of client and device', async () => {
    const url = 'http://anna:hunter2@127.0.0.1:1';
    const fetch = (target: unknown) => Promise.reject(new TypeError(`cannot reach ${target}`));
    const device = openDevice(url, { fetch, storage: memoryStorage() });
    const calls = [
      connect(url, { fetch }).info(),
      connectReplicas({ n1: url }, { fetch }).database('carts').get('a'),
      device.request('/'),
    ];
    const shown = inspect(await Promise.allSettled(calls), { depth: 9 });
    expect(shown.match(/'rejected'/g)).toHaveLength(calls.length);
    expect(shown).not.toContain('hunter2');
    await device.close();
  });
});

describe('setAccess', () => {
  it('leaves a database closed when its last member goes, and opens it by a word of its own', async () => {
    const node = await openNode({ memory: true, listen: false, admins: { anna: 'secret' } });
    try {
      const tercet = connect(node, { credentials: { name: 'anna', password: 'secret' } });
      await tercet.createDatabase('notes');
      for (const [members, status] of [
        [{ names: [] }, 401],
        ['everybody', 200],
        [{ names: [], roles: [] }, 401],
        [{}, 200],
        [{ roles: [] }, 401],
      ] as const) {
        await tercet.database('notes').setAccess({ members });
        expect([members, (await node.fetch('/notes')).status]).toEqual([members, status]);
      }
    } finally {
      await node.close();
    }
  });
});
