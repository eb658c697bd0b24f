import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { resolveNodeOptions } from '../../core/config/config.ts';
import { nodePlatformOf } from './host-machine.ts';

test.each([
  ['darwin', [expect.stringContaining('power cut')]],
  ['linux', []],
] as const)('a node on %s says at its start what its disk does not promise', async (platform, lines) => {
  const dataDirectory = await mkdtemp(join(tmpdir(), 'tercet-machine-'));
  onTestFinished(() => rm(dataDirectory, { recursive: true }));
  const log = { info: vi.fn(), warn: vi.fn(), error: vi.fn() };
  const pretence = vi.spyOn(process, 'platform', 'get').mockReturnValue(platform);
  const opening = nodePlatformOf({ dataDirectory }).openStore(resolveNodeOptions({ dataDirectory }), log);
  pretence.mockRestore();
  await (await opening).close();
  expect(log.warn.mock.calls.map(([, line]) => line)).toEqual(lines);
});
