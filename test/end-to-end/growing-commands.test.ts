/** The commands of docs/operating/growing.md, line by line in bash. */

import { execFile, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { connect } from '../../src/sdk/client/client.ts';
import { freePorts } from '../network/ports.ts';
import { startS3Mock } from '../support/s3-mock.ts';
import { waitUntil } from '../support/waiting.ts';
import { builtMain } from './build.ts';
import { openHarness } from './harness.ts';
import { recipeBlock, withLocalValues } from './recipes.ts';

const credentials = { name: 'anna', password: 'secret' };
const admin = { TERCET_ADMIN: `${credentials.name}:${credentials.password}` };
const harness = openHarness();
afterAll(() => harness.close());

function shellIn(cwd: string, variables: Readonly<Record<string, string>>) {
  const options = { cwd, env: { PATH: process.env.PATH, ...variables } };
  const argv = (commands: string) => [
    '-ec',
    `tercet() { exec '${process.execPath}' '${builtMain()}' "$@"; }\n${commands}`,
  ];
  return {
    run: async (commands: string) => (await promisify(execFile)('bash', argv(commands), options)).stdout,
    /** Starts a node that runs until the end of the test. */
    async serve(commands: string): Promise<void> {
      const child = spawn('bash', argv(commands.replace(/&$/, '')), {
        ...options,
        stdio: ['ignore', 'pipe', 'inherit'],
      });
      const ended = once(child, 'exit');
      onTestFinished(async () => {
        child.kill('SIGKILL');
        await ended;
      });
      expect(String(await Promise.race([once(child.stdout, 'data'), ended]))).toContain('is ready');
    },
  };
}

test('a read replica forwards writes, and needs the leader only for linearizable reads', async () => {
  const [directory, [port]] = await Promise.all([harness.temporaryDirectory(), freePorts(1)]);
  const secret = 's'.repeat(32);
  await writeFile(join(directory, 'secret'), secret);
  const leader = await harness.startNode({
    flags: ['--region', 'main'],
    environment: { ...admin, TERCET_SECRET: secret },
  });
  await connect(leader.url, { credentials }).createDatabase('orders');
  const [serve, add, read] = withLocalValues(recipeBlock('Read replicas'), {
    '10.0.0.1:5984': `127.0.0.1:${leader.port}`,
    '10.0.0.4:5984': `127.0.0.1:${port}`,
    '/var/lib/tercet': 'data',
  }).split('\n') as [string, string, string];
  const shell = shellIn(directory, { ...admin, TERCET_LOG_LEVEL: 'error' });

  await shell.serve(serve);
  expect(await shell.run(add)).toContain('learner');
  await connect(`http://127.0.0.1:${port}`, { credentials }).database('orders').put({ _id: '1001', total: 7 });
  await waitUntil('the replica has the order', async () => (await shell.run(read)).includes('"total":7'));

  await leader.kill();
  expect(await shell.run(read)).toContain('"total":7');
  expect(JSON.parse(await shell.run(read.replace('eventual', 'linearizable')))).toHaveProperty('error');
});

test('a node with a bucket keeps a photo there', async () => {
  const [directory, [port]] = await Promise.all([harness.temporaryDirectory(), freePorts(1)]);
  const store = await startS3Mock({ region: 'eu-central-1' });
  onTestFinished(() => store.close());
  const commands = withLocalValues(recipeBlock('A bucket'), {
    'KEY_ID=…': `KEY_ID=${store.key.keyId}`,
    'SECRET=…': `SECRET=${store.key.secret}`,
    's3://photos/': `s3://${store.bucket}/`,
    'https://s3.example.com': store.endpoint,
  });
  await shellIn(directory, { TERCET_LISTEN: `127.0.0.1:${port}`, TERCET_LOG_LEVEL: 'error' }).serve(commands);
  const client = connect(`http://127.0.0.1:${port}`);
  await client.createDatabase('albums');
  const [albums, photo] = [client.database('albums'), randomBytes(1_000_000)];
  await albums.attach(await albums.put({ _id: 'summer' }), 'beach.jpg', new Blob([photo]));
  expect(Buffer.concat([...store.objects.values()]).length).toBeGreaterThan(photo.length);
  expect(photo.equals(Buffer.from(await (await albums.attachment('summer', 'beach.jpg'))!.arrayBuffer()))).toBe(true);
});
