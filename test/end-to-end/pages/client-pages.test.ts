/** The pages about the client, HTTP and accounts. `../worker.test.ts` runs the program of docs/apps/workers.md. */

import { readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { onTestFinished, test } from 'vitest';
import { testProvider } from '../../../src/testing.ts';
import { root } from '../build.ts';
import { openHarness } from '../harness.ts';
import { blocksOf, examplesOf } from './examples.ts';
import { runExamples, type SetUp, stageOf, testPages, threeNodes } from './run-page.ts';

/** The flags of the first `tercet serve` in a page. */
function serveFlagsOf(page: string): readonly string[] {
  const text = readFileSync(join(root, page), 'utf8').replaceAll('\\\n', '');
  const [, flags = ''] = /tercet serve([^`\n]*)/.exec(text)!;
  return [...flags.matchAll(/'(.*?)'|\S+/g)].map(([word, quoted]) => quoted ?? word);
}

const nodeOf = (page: string): Record<string, SetUp> => ({
  [page]: async (harness) => stageOf([await harness.startNode({ flags: serveFlagsOf(page) })]),
});

const withConfigFile: SetUp = async (harness, folder) => {
  await writeFile(join(folder, 'tercet.config.ts'), blocksOf('docs/apps/config.md', /^ts$/)[0]!.code);
  return stageOf([await harness.startNode({ flags: ['--admin', 'admin:secret'] })]);
};

/** The node gets the provider's key with the page's settings, so it asks no server for it. */
const withProvider: SetUp = async (harness) => {
  const shown = serveFlagsOf('docs/apps/identity-providers.md');
  const at = shown.indexOf('--providers') + 1;
  const { auth } = JSON.parse(shown[at]!);
  const { providers, tokenFor } = testProvider('auth', { issuer: auth.issuer });
  const flags = shown.with(at, JSON.stringify({ auth: { ...auth, keys: providers.auth!.keys } }));
  return { ...stageOf([await harness.startNode({ flags })]), environment: { TOKEN: tokenFor('7f3a', ['staff']) } };
};

testPages({
  'docs/apps/client.md': threeNodes,
  'docs/apps/config.md': withConfigFile,
  'docs/apps/http.md': threeNodes,
  'docs/apps/identity-providers.md': withProvider,
  ...nodeOf('docs/apps/logins.md'),
  'docs/apps/patches.md': threeNodes,
  ...nodeOf('docs/apps/per-user.md'),
  'docs/apps/queries.md': threeNodes,
  'docs/apps/sessions.md': threeNodes,
  ...nodeOf('docs/apps/shared-databases.md'),
  'docs/apps/transactions.md': threeNodes,
  'docs/apps/values.md': threeNodes,
});

test('the examples of docs/apps/replication.md print what the page says', async () => {
  const [page, harness] = ['docs/apps/replication.md', openHarness()];
  onTestFinished(() => harness.close());
  // PouchDB comes without types, so its program is JavaScript.
  const { code } = blocksOf(page, /^js$/)[0]!;
  const program = { kind: 'program', code, promised: code.match(/(?<=\/\/ → ).*/g)! } as const;
  const stage = stageOf(await harness.startCluster(3));
  await runExamples([program, ...examplesOf(page)], stage, await harness.temporaryDirectory());
}, 120_000);
