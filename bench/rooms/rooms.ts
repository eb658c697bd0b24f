/** Rooms of ten people at three nodes. Each room is a database, and its people are spread over the nodes. */

import { setTimeout as pause } from 'node:timers/promises';
import { forEachConcurrently } from '../../src/core/runtime/bounded-concurrency.ts';
import { until } from '../clusters/cluster.ts';
import { requestJson } from '../database-requests.ts';
import type { HostAndPort } from '../http-connection.ts';
import { LightDevice, RequestPool } from './light-device.ts';

export const peopleOfRoom = 10;
const openingAtOnce = 16;
/** An edit that has not arrived so long after the last one counts as infinitely late. */
const arrivalMsMax = 5_000;

export interface RoomsLoad {
  /** For each edit and each other person of its room, in ascending order. They count from the time at which the edit was due. */
  readonly waitsMs: readonly number[];
  readonly pulls: number;
  /** The first request that failed. */
  readonly error: unknown;
}

export class Rooms {
  readonly #pools: readonly RequestPool[];
  readonly #creationQuery: string;
  readonly #rooms: LightDevice[][] = [];
  /** By revision. */
  readonly #travelling = new Map<string, { readonly dueMs: number; readonly missing: Set<LightDevice> }>();
  #edits = 0;
  #load = { waitsMs: [] as number[], pulls: 0, error: undefined as unknown };

  constructor(nodes: readonly HostAndPort[], creationQuery: string) {
    this.#pools = nodes.map((address) => new RequestPool(address));
    this.#creationQuery = creationQuery;
  }

  async growTo(count: number): Promise<void> {
    const added = [...Array(count).keys()].slice(this.#rooms.length);
    await forEachConcurrently(added, openingAtOnce, (room) => this.#open(room));
  }

  /** The rooms take turns at even intervals, and so do the people of a room. Slow answers do not slow the edits down. */
  async run({
    editsPerSecond,
    seconds,
  }: {
    readonly editsPerSecond: number;
    readonly seconds: number;
  }): Promise<RoomsLoad> {
    this.#load = { waitsMs: [], pulls: 0, error: undefined };
    const beganMs = performance.now();
    for (let edit = 0; edit < editsPerSecond * seconds; edit++) {
      const dueMs = beganMs + (1_000 * edit) / editsPerSecond;
      while (dueMs > performance.now()) await pause(Math.ceil(dueMs - performance.now()));
      this.#edit(dueMs);
    }
    const endMs = performance.now() + arrivalMsMax;
    while (this.#travelling.size > 0 && performance.now() < endMs) await pause(10);
    const { waitsMs } = this.#load;
    for (const { missing } of this.#travelling.values()) for (const _ of missing) waitsMs.push(Infinity);
    this.#travelling.clear();
    return { ...this.#load, waitsMs: waitsMs.sort((a, b) => a - b) };
  }

  close(): void {
    for (const device of this.#rooms.flat()) device.close();
  }

  #edit(dueMs: number): void {
    const people = this.#rooms[this.#edits++ % this.#rooms.length]!;
    const author = people.shift()!;
    const { revision, sent } = author.edit();
    this.#travelling.set(revision, { dueMs, missing: new Set(people) });
    people.push(author);
    sent.catch(this.#onError);
  }

  readonly #onError = (error: unknown): void => {
    this.#load.error ??= error;
  };

  #onRevision(device: LightDevice, revision: string): void {
    const edit = this.#travelling.get(revision);
    if (!edit?.missing.delete(device)) return;
    this.#load.waitsMs.push(performance.now() - edit.dueMs);
    if (edit.missing.size === 0) this.#travelling.delete(revision);
  }

  async #open(room: number): Promise<void> {
    const database = `room-${room}`;
    const urls = this.#pools.map(({ address }) => `http://${address.host}:${address.port}/${database}`);
    await requestJson(`${urls[0]}?${this.#creationQuery}`, 'PUT');
    const people = Array.from({ length: peopleOfRoom }, (_, person) => {
      const device: LightDevice = new LightDevice({
        pool: this.#pools[(room + person) % this.#pools.length]!,
        database,
        id: `card-${person}`,
        onRevision: (revision) => this.#onRevision(device, revision),
        onPull: () => this.#load.pulls++,
        onError: this.#onError,
      });
      return device;
    });
    this.#rooms[room] = people;
    const atEachNode = async (documents: number) => {
      const has = async (url: string) => ((await requestJson(url)) as { doc_count: number }).doc_count >= documents;
      for (const url of urls)
        await until(`${url} has ${documents} documents`, async () => (await has(url)) || undefined);
    };
    await atEachNode(0);
    await Promise.all(people.map((device) => device.edit().sent));
    await atEachNode(peopleOfRoom);
    await Promise.all(people.map((device) => device.connect()));
  }
}
