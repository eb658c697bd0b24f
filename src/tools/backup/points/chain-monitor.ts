/**
 * Looks for damage in the chain that point-writer.ts extends, at a small cost for each point. Nothing could be restored from the
 * points after a lost object, so the writer has to know of it.
 */

import type { Clock, RandomSource } from '../../../core/runtime/ports.ts';
import type { ObjectRequestOptions, ObjectStore } from '../../../storage/objects/object-store.ts';
import {
  ArchivedPointError,
  type ChainDamageNote,
  DamagedPointError,
  encodePointRecord,
  type PointManifest,
  readPointRecord,
  resultOrPointDamage,
} from './manifest.ts';
import { listPointObjects, pointObjectNames } from './object-names.ts';
import { verifyPointObject } from './point-data.ts';

/** A chain is listed so rarely that each point pays for this many names. */
const listedNamesPerPoint = 100;
const listEveryMsMax = 3_600_000;
const rereadBytesPerPoint = 125_000;
/** A request costs as much as this many bytes, so at most every fourth point reads an object again. */
const rereadBytesMin = 500_000;

export type ChainCheckResult =
  | { readonly kind: 'intact' }
  /** The target has a later point than the monitor knows. */
  | { readonly kind: 'continued' }
  | { readonly kind: 'damaged' | 'archived'; readonly reason: string };

interface ChainObject {
  readonly name: string;
  readonly bytes: number;
  readonly manifest: PointManifest;
  /** Undefined for the manifest itself. */
  readonly index: number | undefined;
}

interface ChainMonitorPorts {
  readonly store: ObjectStore;
  readonly clock: Clock;
  readonly random: RandomSource;
  readonly signal?: AbortSignal | undefined;
}

export class ChainMonitor {
  readonly #ports: ChainMonitorPorts;
  readonly #request: ObjectRequestOptions;
  readonly #first: number;
  readonly #objects: ChainObject[] = [];
  #listedAtMs = Number.NEGATIVE_INFINITY;
  #pointsSinceList = 0;
  /** The first check reads something, because a command that cron starts makes no other one. */
  #rereadBudget = rereadBytesMin;

  constructor(ports: ChainMonitorPorts, first: number) {
    this.#ports = ports;
    this.#request = { signal: ports.signal };
    this.#first = first;
  }

  add(manifest: PointManifest, manifestBytes: number): void {
    for (const [index, [bytes]] of manifest.objects.entries())
      this.#objects.push({ name: pointObjectNames.data(manifest, index), bytes, manifest, index });
    const name = pointObjectNames.manifest(manifest.number);
    this.#objects.push({ name, bytes: manifestBytes, manifest, index: undefined });
  }

  /** Called once before each point. */
  async check(): Promise<ChainCheckResult> {
    const result = await resultOrPointDamage(this.#check());
    if (!(result instanceof DamagedPointError)) return result;
    const note = { from: result.number, reason: result.message };
    if (result instanceof ArchivedPointError) return { kind: 'archived', reason: result.message };
    await noteChainDamage(this.#ports.store, this.#first, note, this.#request);
    return { kind: 'damaged', reason: result.message };
  }

  async #check(): Promise<ChainCheckResult> {
    const { clock, store } = this.#ports;
    const noted = { kind: 'damaged', reason: '--verify has found damage in it.' } as const;
    const noteName = pointObjectNames.damage(this.#first);
    this.#pointsSinceList += 1;
    const isListDue =
      this.#pointsSinceList * listedNamesPerPoint >= this.#objects.length ||
      clock.now() - this.#listedAtMs >= listEveryMsMax;
    if (isListDue) {
      const listed = await listPointObjects(store, this.#first, this.#request);
      const last = this.#objects.at(-1)!.manifest.number;
      if (listed.some(({ kind, number }) => kind === 'manifest' && number > last)) return { kind: 'continued' };
      const sizes = new Map(listed.map(({ bytes, name }) => [name, bytes]));
      const bad = this.#objects.find(({ bytes, name }) => sizes.get(name) !== bytes);
      if (bad !== undefined)
        throw DamagedPointError.ofObject(bad.manifest.number, bad.name, sizes.has(bad.name) ? 'changed' : 'missing');
      if (sizes.has(noteName)) return noted;
      [this.#listedAtMs, this.#pointsSinceList] = [clock.now(), 0];
    } else if ((await store.get(noteName, this.#request)) !== undefined) return noted;
    await this.#rereadWithinBudget();
    return { kind: 'intact' };
  }

  /** Reads the object that holds a random byte of the chain. That needs no memory of earlier runs. */
  async #rereadWithinBudget(): Promise<void> {
    const { random, store } = this.#ports;
    if (this.#rereadBudget > 0) {
      let offset = random.next() * this.#objects.reduce((sum, { bytes }) => sum + bytes, 0);
      const { bytes, index, manifest, name } = this.#objects.find((object) => {
        offset -= object.bytes;
        return offset <= 0;
      })!;
      if (index === undefined) await readPointRecord(store, { name, number: manifest.number }, this.#request);
      else await verifyPointObject(store, manifest, index, this.#request);
      this.#rereadBudget -= Math.max(bytes, rereadBytesMin);
    }
    this.#rereadBudget += rereadBytesPerPoint;
  }
}

/** No command extends a chain that has this note. An earlier note stays. */
export async function noteChainDamage(
  store: ObjectStore,
  chain: number,
  note: ChainDamageNote,
  request: ObjectRequestOptions,
): Promise<void> {
  await store.put(pointObjectNames.damage(chain), encodePointRecord(chain, note), request);
}
