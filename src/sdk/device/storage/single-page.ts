/** Keeps one text in a space of a device's storage, such as the signed-in user's name. The text is the space's only page. */

import { type DeviceStorage, type DeviceStoragePageWrite, StorageFullError } from '../ports/storage.ts';

/** Undefined removes the text. */
export function singlePageWrite(text: string | undefined): DeviceStoragePageWrite {
  return { added: text === undefined ? [] : [{ number: 0, epoch: '', facts: { sequence: 0 }, text }], removed: [0] };
}

/** Stores the text durably. A full device that cannot do so still removes the former text. */
export async function storeSinglePage(storage: DeviceStorage, space: string, text: string | undefined): Promise<void> {
  const write = (next?: string) =>
    storage.pages({ space, from: 0, limit: 1, access: 'durable' }, () => singlePageWrite(next));
  await write(text).catch(async (error) => {
    if (!(error instanceof StorageFullError)) throw error;
    await write();
    await write(text);
  });
}
