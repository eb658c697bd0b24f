/** A target of continuous backups in memory, with a small model of a cluster in front of it. Its databases are lists of lines. */

import { SeededRandom } from '../../simulation/random.ts';
import { createMemoryObjectStore } from '../../src/storage/objects/memory-object-store.ts';
import { ArchivedObjectError, type ObjectStore } from '../../src/storage/objects/object-store.ts';
import type { CapturedPiece, CaptureOptions } from '../../src/tools/backup/capture/pieces.ts';
import type { PointCapturer } from '../../src/tools/backup/capture/point-capturer.ts';
import { ContinuousBackup, type ContinuousBackupOptions } from '../../src/tools/backup/points/continuous-backup.ts';
import { explainPointDamage, findPoint } from '../../src/tools/backup/points/find-point.ts';
import { DamagedPointError } from '../../src/tools/backup/points/manifest.ts';
import { withSpooledPieces } from '../../src/tools/backup/points/piece-spool.ts';
import { verifyPoints } from '../../src/tools/backup/points/verify-points.ts';
import { TestClock } from './test-clock.ts';

export const minuteMs = 60_000;
export const dayMs = 86_400_000;

export type ClusterContent = Record<string, readonly string[]>;

export interface StoreRequest {
  readonly method: 'put' | 'get' | 'list' | 'delete';
  readonly name: string;
  bytes: number;
}

export class PointTarget {
  readonly random: SeededRandom;
  readonly clock = new TestClock(Date.UTC(2027, 0, 1));
  readonly objects = new Map<string, Uint8Array>();
  readonly requests: StoreRequest[] = [];
  readonly printed: string[] = [];
  readonly progress = { print: (text: string) => void this.printed.push(text), show() {}, clear() {} };
  /** Each manifest that the store has taken, with the cluster as it was captured. */
  readonly points: { readonly atMs: number; readonly content: ClusterContent }[] = [];
  readonly databases = new Map<string, { readonly epoch: string; readonly lines: string[] }>();
  cluster = 'first';
  founding: string | undefined;
  /** The clock of the nodes is ahead of the command's by this much. */
  skewMs = 0;
  /** No node can read these databases. */
  unread: readonly string[] = [];
  /** The store has no conditional writes. */
  overwrites = false;
  /** The names of objects that cannot be read. */
  readonly archived = new Set<string>();
  /** Runs before and after each request, and may throw. */
  fault: ((request: StoreRequest, phase: 'before' | 'after') => Promise<void> | void) | undefined;
  readonly #memory = createMemoryObjectStore(this.objects);
  #captured: (typeof this.points)[number] | undefined;

  constructor(seed = 1) {
    this.random = new SeededRandom(seed);
  }

  write(database: string, line = this.random.hex(this.random.between(1, 150))): void {
    if (!this.databases.has(database)) this.databases.set(database, { epoch: this.random.hex(4), lines: [] });
    this.databases.get(database)!.lines.push(line);
  }

  get content(): ClusterContent {
    return Object.fromEntries([...this.databases].map(([name, { lines }]) => [name, [...lines]]));
  }

  readonly store: ObjectStore = {
    location: 'memory',
    put: (name, bytes) =>
      this.#request({ method: 'put', name, bytes: bytes.length }, async () => {
        if (this.overwrites) this.objects.delete(name);
        const outcome = await this.#memory.put(name, bytes);
        if (outcome === 'created' && name.endsWith('.manifest')) this.points.push(this.#captured!);
        return outcome;
      }),
    get: (name, options) =>
      this.#request({ method: 'get', name, bytes: 0 }, async (request) => {
        const bytes = await this.#memory.get(name, options);
        if (bytes && this.archived.has(name)) throw new ArchivedObjectError(`${name} is in an archive.`);
        request.bytes = bytes?.length ?? 0;
        return bytes;
      }),
    list: (prefix, options) => this.#list(prefix, options),
    delete: (name) => this.#request({ method: 'delete', name, bytes: 0 }, () => this.#memory.delete(name)),
  };

  async *#list(...[name, options]: Parameters<ObjectStore['list']>) {
    yield* await this.#request({ method: 'list', name, bytes: 0 }, async () => this.#memory.list(name, options));
  }

  async #request<Result>(request: StoreRequest, work: (request: StoreRequest) => Promise<Result>): Promise<Result> {
    this.requests.push(request);
    await this.fault?.(request, 'before');
    const result = await work(request);
    await this.fault?.(request, 'after');
    return result;
  }

  readonly capturer: PointCapturer = {
    report: async () => undefined,
    capture: async <Stored>({ isFull, positions, storePiece }: CaptureOptions<Stored>) => {
      const { cluster, founding, unread } = this;
      const captured = { atMs: this.clock.now() + this.skewMs, content: this.content };
      const pieces: CapturedPiece<Stored>[] = [];
      for (const [database, { epoch, lines }] of this.databases) {
        const position = `${epoch} ${lines.length}`;
        const [knownEpoch, known] = (isFull ? '' : (positions.get(database) ?? '')).split(' ');
        if (unread.includes(database) || `${knownEpoch} ${known}` === position) continue;
        const extent = knownEpoch === epoch ? 'changes' : 'whole';
        const incoming = (async function* () {
          yield* lines.slice(extent === 'whole' ? 0 : Number(known));
        })();
        pieces.push({ database, extent, position, stored: await storePiece({ database, extent, lines: incoming }) });
      }
      this.#captured = captured;
      return {
        ...{ madeAt: new Date(captured.atMs).toISOString(), node: 'a', cluster, founding, version: '0', behind: [] },
        pieces,
        unread,
        deleted: [...positions.keys()].filter((name) => !this.databases.has(name)),
        lacks: unread.map((database) => ({ database, lacks: `the database ${database}` })),
      };
    },
  };

  /** Starts a command. Its objects are small, so that pieces span several. */
  start(options: Partial<ContinuousBackupOptions> = {}): Promise<ContinuousBackup> {
    const { capturer, clock, cluster, progress, random, store } = this;
    const flags = { beginsChain: false, everyMs: minuteMs, keepMs: undefined, objectBytes: 200 };
    return ContinuousBackup.open({ capturer, clock, cluster, progress, random, store, ...flags, ...options });
  }

  /** Lets time pass, and makes a point. */
  async addPoint(command: ContinuousBackup, afterMs = minuteMs): Promise<void> {
    this.clock.jump(afterMs);
    await command.runOnce();
  }

  async restore(atMs?: number, database?: string): Promise<{ atMs: number; content: ClusterContent }> {
    const { archive, at, manifests } = await findPoint(this.store, atMs);
    const options = { databases: database === undefined ? undefined : [database], progress: this.progress };
    return withSpooledPieces(archive, manifests, options, async (pieces) => {
      const content: Record<string, string[]> = {};
      for (const [name, openers] of pieces) {
        content[name] = [];
        for (const open of openers) for await (const line of open()) content[name].push(line);
      }
      return { atMs: Date.parse(at), content };
    }).catch(async (error: unknown) => {
      throw error instanceof DamagedPointError ? await explainPointDamage(archive, error, options) : error;
    });
  }

  verify() {
    return verifyPoints(this.store, { openBucket: () => this.store, progress: this.progress });
  }

  names(pattern: RegExp): string[] {
    return [...this.objects.keys()].filter((name) => pattern.test(name)).sort();
  }

  changeByte(name: string): void {
    const bytes = this.objects.get(name)!;
    bytes[this.random.between(0, bytes.length - 1)]! ^= 1;
  }
}
