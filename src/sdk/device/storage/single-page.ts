/** Builds the write for a space of a device's storage that has only one page, such as a person's list of shared databases. */

import type { DeviceStoragePageWrite } from '../ports/storage.ts';

export function singlePageWrite(text: string, epoch = ''): DeviceStoragePageWrite {
  return { added: [{ number: 0, epoch, facts: { sequence: 0 }, text }], removed: [0] };
}
