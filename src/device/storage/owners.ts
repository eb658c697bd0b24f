/** The fate of a replica when a person signs in or out. */

import { adopt } from '../core/arrivals.ts';
import { isIrreplaceable } from '../core/entry.ts';
import type { DeviceStorage } from '../ports/storage.ts';
import { hashesIn } from './files.ts';
import type { Replica } from './replica.ts';

/** One page has the name of the person who is signed in, which is empty for nobody. */
const ownerPage = { space: 'owner', from: 0, limit: 1 };

/** Stores the name durably. A browser may write its notes a minute late, and loses them when it is killed. */
export async function keepOwner(storage: DeviceStorage, text = ''): Promise<void> {
  // A full device can still remove the former name.
  for (const added of [[], [{ number: 0, epoch: '', facts: { sequence: 0 }, text }]])
    await storage.pages({ ...ownerPage, access: 'durable' }, () => ({ added, removed: [0] }));
}

/** Calls back if a name is stored, before any tab can store another one. */
export function readOwner(storage: DeviceStorage, onOwner: (user: string | undefined) => void): Promise<void> {
  return storage.pages({ ...ownerPage, access: 'read' }, ([page]) => void (page && onOwner(page.text || undefined)));
}

/** Removes everything that the nodes have, too. */
export async function clear(replica: Replica, isKept = isIrreplaceable): Promise<void> {
  await replica.change(({ entries }) =>
    entries.size > 0 ? { isFresh: true, entries: replica.open().filter(isKept) } : undefined,
  );
  await replica.files.trim(0, Number.POSITIVE_INFINITY);
}

/** Gives a person the edits that were made while nobody was signed in. After an interruption it can run again. */
export async function handOver({ from, to }: { readonly from: Replica; readonly to: Replica }): Promise<void> {
  await from.catchUp();
  const entries = from.open().filter(isIrreplaceable);
  for (const hash of new Set(entries.flatMap(hashesIn))) {
    const content = await from.files.get(hash);
    if (content) await to.files.add('', content);
  }
  if (entries.length > 0)
    await to.change((pages) => ({ entries: entries.map((entry) => adopt(pages.entry(entry.id), entry)) }));
  const handed = new Set(entries);
  await clear(from, (entry) => isIrreplaceable(entry) && !handed.has(entry));
}
