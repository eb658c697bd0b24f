/** Calls whose code comes on demand. Each test has a process of its own, because a hook of the module loader cannot be removed. */

import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';

/** Gives the lines that `calls` print. The loader runs `beforeImport` for each import of the chunk, with its `count`. */
async function outputOf({ beforeImport, calls }: { readonly beforeImport: string; readonly calls: string }) {
  const hook = `
    let count = 0;
    export async function resolve(specifier, context, next) {
      if (specifier === './on-demand.ts') { count += 1; ${beforeImport} }
      return next(specifier, context);
    }`;
  const program = `
    import { register } from 'node:module';
    import { memoryStorage, openDevice } from ${JSON.stringify(new URL('../../src/sdk/device/device.ts', import.meta.url))};
    register(${JSON.stringify(`data:text/javascript,${encodeURIComponent(hook)}`)});
    const offline = () => Promise.reject(new TypeError('no network'));
    const device = openDevice('http://127.0.0.1', { storage: memoryStorage(), fetch: offline });
    const board = device.database(device.newDatabase('board'));
    async function printTitle() {
      for await (const [{ title }] of device.shared()) return console.log(title);
    }
    ${calls}
    await device.close();`;
  const flags = ['--import=tsx', '--input-type=module'];
  const { stdout } = await promisify(execFile)(process.execPath, [...flags, '--eval', program]);
  return stdout.trim().split('\n');
}

it('calls keep their order although later imports resolve first', async () => {
  const beforeImport = 'await new Promise((resolve) => setTimeout(resolve, count % 2 ? 0 : 100));';
  const calls = `
    for (const round of '123') {
      await Promise.all([...'abcde'].map((letter) => board.setTitle(round + letter)));
      await printTitle();
    }`;
  expect(await outputOf({ beforeImport, calls })).toEqual(['1e', '2e', '3e']);
});

it('a failed import fails its calls, and the next call imports again', async () => {
  const beforeImport = "if (count === 1) throw new Error('no chunk');";
  const calls = `
    await board.setTitle('Trip').catch((error) => console.log(error.message));
    await board.setTitle('Jeju');
    await printTitle();`;
  expect(await outputOf({ beforeImport, calls })).toEqual(['no chunk', 'Jeju']);
});
