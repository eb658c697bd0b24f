/**
 * The model for the random stories of devices. It knows what each person has done, and which deeds of others that person's device
 * had received. Its law:
 *
 * 1. Each value that a person has written is in a side, unless somebody replaced it who had received it, or `latest` chose a later one.
 *    A document that a device has created before its first sync replaces no value that this sync finds.
 * 2. A document is there only if it was never deleted, or has an edit that no deleter had received. Defaults are nobody's edit.
 * 3. Sides that are all equal make no conflict.
 * 4. No side has the default of an upgrade where a person has written a value, unless somebody has chosen it.
 */

export type Fields = Readonly<Record<string, unknown>>;

export const upgradeDefault = 'none';

export interface Deed {
  readonly id: string;
  /** Undefined for a deletion. */
  readonly wrote: Fields | undefined;
  /** Only in a document that the device has created before its first sync: the deeds that this sync has found. */
  readonly found: ReadonlySet<Deed> | undefined;
  readonly received: ReadonlySet<Deed>;
  /** For `latest`. The edits of a document before the device's first sync all have the time of the last one (modelling.md). */
  time: number;
}

/** @param deeds of one document, the oldest first @returns the broken laws */
export function brokenLawsOf(deeds: readonly Deed[], sides: readonly Fields[], isLatest: boolean): string[] {
  const broken: string[] = [];
  for (const [at, deed] of deeds.entries()) {
    for (const [name, value] of Object.entries(deed.wrote ?? {})) {
      const replaces = ({ found, received, time, wrote }: Deed) =>
        received.has(deed)
          ? !wrote || name in wrote
          : isLatest && time > deed.time && !found?.has(deed) && wrote !== undefined && name in wrote;
      if (!sides.some((side) => side[name] === value) && !deeds.some(replaces))
        broken.push(`${name}: ${value} of deed ${at} is gone`);
    }
  }
  const deletions = deeds.filter(({ wrote }) => !wrote);
  const keepsAlive = (deed: Deed) => deed.wrote && !deletions.some(({ received }) => received.has(deed));
  // A person who deletes what only that person's new device had does not delete the defaults of others.
  if (sides.length > 0 && deletions.some(({ found }) => !found) && !deeds.some(keepsAlive))
    broken.push('the deleted document is back');
  if (sides.length > 1 && new Set(sides.map((side) => JSON.stringify(side))).size === 1)
    broken.push('all sides are equal');
  for (const [name, value] of sides.flatMap(Object.entries)) {
    const written = deeds.flatMap(({ wrote = {} }) => (name in wrote ? [wrote[name]] : []));
    if (value === upgradeDefault && written.length > 0 && !written.includes(value))
      broken.push(`${name} has its default`);
  }
  return broken;
}
