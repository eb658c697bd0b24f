/**
 * Gives the person's latest writes to all sides of a conflict before the conflict is listed. A `put` or `patch` reaches one side, and
 * the choice of another side would drop it.
 *
 *     {note: cold, count: 100} ── {note: cold, count: 95}      the person's write
 *     {note: warm, count: 100} ── {note: warm, count: 95}      the rule's merge, which is stored here
 *
 * The write does not do this itself, because its program may go on with the revisions that it has read.
 */

import { resolveDeviceConflict } from '../core/conflict-resolution.ts';
import { type DeviceDocumentEntry, deviceEntryLiveLeaves } from '../core/document-entry.ts';
import type { DeviceReplica } from '../storage/device-replica.ts';

export class WriteSpreader {
  /** For the entries that need no merge now: whether the rule will end their conflict at the next pull. */
  readonly #isEnding = new WeakMap<DeviceDocumentEntry, boolean>();

  isDue(entry: DeviceDocumentEntry): boolean {
    const hasOwnWrite = () => deviceEntryLiveLeaves(entry).some(({ isMerge, isOwn }) => isOwn && !isMerge);
    return entry.sides > 1 && !this.#isEnding.has(entry) && hasOwnWrite();
  }

  isEnding(entry: DeviceDocumentEntry): boolean {
    return this.#isEnding.get(entry) === true;
  }

  async spread(replica: DeviceReplica): Promise<void> {
    const dueEntries = () => replica.pending().filter((entry) => this.isDue(entry));
    let found: (readonly [before: DeviceDocumentEntry, after: DeviceDocumentEntry])[] = [];
    try {
      await replica.change((_, context) => {
        found = dueEntries().map((entry) => [entry, resolveDeviceConflict(entry, context)]);
        const entries = found.flatMap(([before, after]) => (after !== before && after.sides > 1 ? after : []));
        return entries[0] && { entries };
      });
    } catch (error) {
      // A full device must still show its conflicts.
      found = dueEntries().map((entry) => [entry, entry]);
      replica.options.onFault(error);
    }
    for (const [before, after] of found) this.#isEnding.set(before, after.sides < 2);
  }
}
