import { gzipSync } from 'node:zlib';
import { expect, it } from 'vitest';
import { pageBundle } from '../client/page-bundle.ts';

// The aim is 32 KB as a user's bundler counts, which is about 4 KB more than this count. The bound leaves room for small changes.
it('has at most 27 KB gzipped, without the two parts that come on demand: Yjs, and `$regex`', () => {
  const external = ['*/text-rule.ts', '*/regex.ts'];
  const code = pageBundle("export { openDevice } from './src/device/device.ts'", {
    minify: true,
    format: 'esm',
    external,
  });
  expect(code.match(/\bimport\b./g)).toEqual(['import(', 'import(']);
  expect(gzipSync(code, { level: 9 }).length).toBeLessThanOrEqual(27 * 1_024);
});
