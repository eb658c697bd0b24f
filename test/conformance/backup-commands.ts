/** Runs `tercet backup` and `tercet restore` in the process of the test, as the admin of a sharing world. */

import { vi } from 'vitest';
import type { restore } from '../../src/cli/restore.ts';

export async function runOn(
  file: string,
  command: typeof restore,
  { url }: { readonly url: string },
  ...words: readonly string[]
) {
  let text = '';
  const printing = vi.spyOn(process.stderr, 'write').mockImplementation((line) => {
    text += line;
    return true;
  });
  try {
    return { code: await command([file, '--url', url, '--user', 'root:word', ...words]), text };
  } finally {
    printing.mockRestore();
  }
}
