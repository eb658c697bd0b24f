/** Makes a generated key pair safe to export as JWK, for the identity provider of `tercet/testing`. */

import { createPrivateKey, createPublicKey, type KeyPairKeyObjectResult } from 'node:crypto';

/**
 * In Node 20 a generated key shares a lock with the job that made it. The export holds that lock, and the process
 * deadlocks if the garbage collector frees the job meanwhile. A copy shares no lock.
 */
export function cloneKeyPairForSafeExport(generated: KeyPairKeyObjectResult): KeyPairKeyObjectResult {
  const privateKey = createPrivateKey(generated.privateKey.export({ type: 'pkcs8', format: 'pem' }));
  return { privateKey, publicKey: createPublicKey(privateKey) };
}
