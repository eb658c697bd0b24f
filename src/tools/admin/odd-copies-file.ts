/** The file in which `tercet check --repair` keeps the odd copies before it replaces them. Each line is one revision, as JSON. */

import { open } from 'node:fs/promises';
import type { PlannedRepair } from '../../core/check/repair-plan.ts';
import { OptionsError } from '../../core/config/config.ts';
import type { ReplicaCheckClient } from './replica-check-client.ts';

/** Appends to the file, which is durable when this resolves. @returns the number of copies that could be read */
export async function keepOddCopies(
  path: string,
  client: Pick<ReplicaCheckClient, 'readLeaf'>,
  { database, differences, replica: { node } }: PlannedRepair & { readonly database: string },
): Promise<number> {
  // It may have documents of `_users`.
  const file = await open(path, 'a', 0o600).catch((error: Error) => {
    throw new OptionsError(`The odd copies cannot be kept (${error.message}): name another file with --odd-copies.`);
  });
  let kept = 0;
  try {
    for (const { id, odd } of differences) {
      for (const { fault, revision } of odd.filter((leaf) => leaf.node === node && leaf.fault !== 'lacking')) {
        const { attachments, base64 } = await client.readLeaf({ database, node, id, revision });
        if (base64 === undefined) continue;
        const head = JSON.stringify({ database, id, revision, node, fault, attachments });
        await file.appendFile(`${head.slice(0, -1)},${bodyFieldOf(base64)}}\n`);
        kept += 1;
      }
    }
    await file.sync();
  } finally {
    await file.close();
  }
  return kept;
}

/** The text stays as it is, because parsing would round long numbers. */
function bodyFieldOf(base64: string): string {
  try {
    const text = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(Buffer.from(base64, 'base64'));
    JSON.parse(text);
    if (!/[\n\r]/.test(text)) return `"body":${text}`;
  } catch {
    // Changed bytes may be no JSON.
  }
  return `"base64":"${base64}"`;
}
