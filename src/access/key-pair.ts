import { createPrivateKey, createPublicKey, type KeyPairKeyObjectResult } from 'node:crypto';

/**
 * Copies a generated pair, so that it can be exported as JWK. In Node 20 a generated key shares a lock with the job that made it. The
 * export holds that lock, and the process deadlocks if the garbage collector frees the job meanwhile.
 */
export function toExportableKeyPair(generated: KeyPairKeyObjectResult): KeyPairKeyObjectResult {
  const privateKey = createPrivateKey(generated.privateKey.export({ type: 'pkcs8', format: 'pem' }));
  return { privateKey, publicKey: createPublicKey(privateKey) };
}
