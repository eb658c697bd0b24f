/**
 * The times of the writes in a revision's field versions, by which the field rule `latest` chooses between concurrent
 * values. They are milliseconds on the clocks of the nodes. A write whose time is unknown is not listed.
 */

import { isJsonObject } from '../json/json-values.ts';
import { type FieldVersions, type FieldVersionVector, type FieldWriteId, splitFieldWriteId } from './field-versions.ts';

export type WriteTimes = ReadonlyMap<FieldWriteId, number>;

/** Two replicas may have dated one write differently. The earlier time counts, as it does for stamps. */
export function joinWriteTimes(all: readonly FieldVersions[]): Map<FieldWriteId, number> {
  const joined = new Map<FieldWriteId, number>();
  for (const { times } of all)
    for (const [writeId, ms] of Object.entries(isJsonObject(times) ? times : {}))
      if (Number.isSafeInteger(ms)) joined.set(writeId, Math.min(ms, joined.get(writeId) ?? ms));
  return joined;
}

/** An edit is later than the writes that it has seen, whatever the clocks say. */
export function timesAfterEdit(parents: readonly FieldVersions[], writeId: FieldWriteId, ms?: number): WriteTimes {
  const times = joinWriteTimes(parents);
  const later = (latest: number, each: number) => Math.max(latest, each + 1);
  return ms === undefined ? times : times.set(writeId, [...times.values()].reduce(later, Math.floor(ms)));
}

/** The time of the last of these writes. Undefined when one of them has none. */
export function latestWriteTime(writeIds: readonly FieldWriteId[], times: WriteTimes): number | undefined {
  const known = writeIds.flatMap((writeId) => times.get(splitFieldWriteId(writeId)[0]) ?? []);
  return known.length > 0 && known.length === writeIds.length ? known.reduce((a, b) => Math.max(a, b)) : undefined;
}

/** Keeps the times of the writes that still give a field its value. */
export function withWriteTimes(fieldVersions: FieldVersions, all: WriteTimes): FieldVersions {
  const times: Record<FieldWriteId, number> = {};
  const collect = ({ born, heads, members = {} }: FieldVersionVector) => {
    for (const [writeId] of [...heads, born ?? ''].map(splitFieldWriteId))
      if (all.has(writeId)) times[writeId] = all.get(writeId)!;
    for (const inner of Object.values(members)) collect(inner);
  };
  collect(fieldVersions);
  return { ...fieldVersions, times };
}
