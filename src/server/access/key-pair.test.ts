import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';

test('a new key is exported as JWK while the garbage collector runs', async () => {
  const program = `
    import { generateKeyPairSync } from 'node:crypto';
    import { cloneKeyPairForSafeExport } from '${new URL('./key-pair.ts', import.meta.url)}';
    const keys = new Set();
    for (let pair = 0; pair < 20; pair++) {
      const { publicKey } = cloneKeyPairForSafeExport(generateKeyPairSync('ed25519'));
      for (let again = 0; again < 5_000; again++) keys.add(publicKey.export({ format: 'jwk' }).x);
    }
    console.log(String(keys.size));`;
  // A small heap for new objects is collected often. Only another process can end a deadlock.
  const flags = ['--max-semi-space-size=1', '--import=tsx', '--input-type=module'];
  const ending = { timeout: 30_000, killSignal: 'SIGKILL' } as const;
  const { stdout } = await promisify(execFile)(process.execPath, [...flags, '-e', program], ending);
  expect(stdout).toBe('20\n');
});
