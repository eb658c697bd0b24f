/** The port for objects, and real `tercet` processes, against Garage, which ignores conditional writes. */

import { randomBytes } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { systemClock as clock } from '../../src/core/runtime/system-clock.ts';
import { openObjectStore, type S3Settings } from '../../src/storage/objects/open-object-store.ts';
import { listAll, testObjectStore } from '../conformance/object-store-conformance.ts';
import { openHarness, type TestNode } from '../end-to-end/harness.ts';
import { waitUntil } from '../support/waiting.ts';
import { type Garage, isGarageInstalled, startGarage } from './garage.ts';

// skip: needs Garage, which .ci/run installs from conda-forge
describe.skipIf(!isGarageInstalled())('Garage', () => {
  let garage: Garage;
  let stores = 0;
  beforeAll(async () => {
    garage = await startGarage();
  });
  afterAll(() => garage?.close());

  const open = (prefix: string, settings: S3Settings = {}) =>
    openObjectStore(`s3://${garage.bucket}/${prefix}`, { ...garage.settings, ...settings }, { clock });

  describe('as an object store', () => {
    testObjectStore(() => open(`a b+c&<d>'(é)%41/${stores++}`), { overwrites: true });

    test.each<[S3Settings, string]>([
      [{ keyId: `GK${'0'.repeat(24)}` }, 'Check TERCET_S3_KEY_ID'],
      [{ secret: 'wrong' }, 'Check TERCET_S3_SECRET'],
      [{ region: 'us-east-1' }, 'Write --s3-region garage'],
    ])('names the wrong setting %j', async (settings, advice) => {
      await expect(open('wrong', settings).put('a', Buffer.from('x'))).rejects.toThrow(advice);
    });
  });

  describe('behind real processes', () => {
    const harness = openHarness();
    const startNode = () =>
      harness.startNode({ flags: ['--attachments', 's3://tercet/files'], environment: garage.environment });
    let node: TestNode;
    beforeAll(async () => {
      node = await startNode();
    });
    afterAll(() => harness.close());

    const start = (at: TestNode, ...argv: string[]) =>
      harness.run([...argv, '--url', at.url], { environment: garage.environment });
    async function run(at: TestNode, ...argv: string[]): Promise<string> {
      const command = start(at, ...argv);
      return `${await command.exited} ${command.output()}`;
    }

    test('points and attachments are stored, expire, and restore into a cluster that takes the bucket over', async () => {
      const [target, photo] = ['s3://tercet/backups', randomBytes(1_500_000)];
      await fetch(`${node.url}/photos`, { method: 'PUT' });
      expect(await run(node, 'backup', target)).toMatch(/^0 .*full point/s);
      expect((await fetch(`${node.url}/photos/cat/photo`, { method: 'PUT', body: photo })).status).toBe(201);
      expect(await run(node, 'attachments', 'move')).toMatch(/^0 /);
      expect(await run(node, 'attachments', 'check')).toMatch(/^0 .*Found 1 file/s);
      expect(await run(node, 'backup', target)).toMatch(/^0 .*: point with/s);
      expect(await run(node, 'backup', target, '--full', '--keep', '0s')).toMatch(/^0 .*Expired: 2 points[^\n]*\n$/s);
      expect((await listAll(open('backups'))).filter(({ name }) => /0[12]\./.test(name))).toEqual([]);
      expect(await run(node, 'backup', target, '--verify')).toMatch(/^0 /);
      const sweep = ['attachments', 'sweep', '--keep', '1d', '--backups', target];
      expect(await run(node, ...sweep)).toMatch(/^0 .*Named by members or backups: 1 file/s);

      const second = await startNode();
      await expect.poll(() => run(second, ...sweep), { timeout: 20_000 }).toMatch(/^1 .*belongs to another cluster/s);
      expect(await run(second, 'restore', target, '--database', 'photos')).toMatch(/^0 /);
      expect(photo.equals(Buffer.from(await (await fetch(`${second.url}/photos/cat/photo`)).arrayBuffer()))).toBe(true);
      expect(await run(second, 'attachments', 'take-over')).toMatch(/^0 This cluster owns/);
      expect(await run(node, ...sweep)).toMatch(/^1 .*belongs to another cluster/s);
    }, 60_000);

    test('of two commands with one target, one stops, and all points are whole', async () => {
      const target = 's3://tercet/shared';
      const commands = [1, 2].map(() => start(node, 'backup', target, '--every', '1s'));
      const stopped = await Promise.race(commands.map((command) => command.exited.then(() => command)));
      expect(`${await stopped.exited} ${stopped.output()}`).toMatch(/^1 .*Another command has added a point/s);
      const other = commands.find((command) => command !== stopped)!;
      await waitUntil('the other command goes on', () => other.output().includes(': point with'));
      other.child.kill('SIGKILL');
      await other.exited;
      expect(await run(node, 'backup', target)).toMatch(/^0 /);
      expect(await run(node, 'backup', target, '--verify')).toMatch(/^0 .*?(\d+) of \1 points are whole/s);
    }, 60_000);
  });
});
