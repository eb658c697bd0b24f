/** The digest of simulated replicas. Node's own SHA-256 is several times faster, but a browser could not load an import of it. */

import type { DigestFunction } from '../src/core/document/graph/revision.ts';
import { portableDigest128 as portableDigest } from '../src/sdk/client/ids/sha256.ts';

interface Host {
  readonly process?: {
    getBuiltinModule?(name: 'node:crypto'): { hash(algorithm: string, bytes: Uint8Array): string };
  };
}

const native = (globalThis as Host).process?.getBuiltinModule?.('node:crypto');

export const digest128: DigestFunction = (bytes, behind) =>
  native === undefined || behind !== undefined
    ? portableDigest(bytes, behind)
    : native.hash('sha256', bytes).slice(0, 32);
