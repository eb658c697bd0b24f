/** People who share ten documents or one text, each with a real client behind a relay. They edit, and check that all others see it. */

import { setTimeout as pause } from 'node:timers/promises';
import { forEachConcurrently } from '../../src/core/runtime/bounded-concurrency.ts';
import { cpuMicroseconds } from '../processes.ts';
import { median } from '../rows.ts';
import { openRelay, type Relay } from './relay.ts';

export interface GroupShape {
  readonly people: number;
  /** In documents the people take turns to change a number. In a text one of them types. */
  readonly content: 'documents' | 'text';
  /** The bytes of each document, or the characters of the text. */
  readonly size: number;
  readonly delayMs: number;
}

export interface Seat extends GroupShape {
  /** Of the database, the prefix of the keys, or the Yjs document. */
  readonly name: string;
  readonly port: number;
  /** The first person writes the content, before the others come. */
  readonly isFirst: boolean;
  /** Called when the client shows the edit of this number to its program. */
  readonly onEdit: (edit: number) => void;
  readonly onError: (error: Error) => void;
}

export interface Person {
  /** Edits are numbered from 1. */
  edit(edit: number): Promise<unknown>;
  close(): unknown;
}

export interface DeliveryServer {
  readonly port: number;
  readonly pid: number;
  /** Resolves when the person has the content, and waits for changes. */
  join(seat: Seat): Promise<Person>;
  stop(): Promise<void>;
}

export interface DeliveryFigures {
  /** Of the server, for one edit and receiver. */
  readonly microseconds: number;
  /** On all lines, for one edit and receiver. */
  readonly bytes: number;
  /** On the author's line, for one edit. */
  readonly authorBytes: number;
  /** The median from the call that edits until a receiver's program has the edit. */
  readonly waitMs: number;
}

const joiningAtOnce = 8;
const deliveryMsMax = 20_000;
let groups = 0;

export class Group {
  readonly #server: DeliveryServer;
  readonly #shape: GroupShape;
  readonly #relays: Relay[] = [];
  readonly #people: Person[] = [];
  #edit = 0;
  #onEdit = (_person: number) => {};
  #error: Error | undefined;

  constructor(server: DeliveryServer, shape: GroupShape) {
    this.#server = server;
    this.#shape = shape;
  }

  get bytes(): number {
    return this.#relays.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  async join(): Promise<void> {
    const name = `g${String(++groups).padStart(3, '0')}`;
    const join = async (person: number) => {
      const relay = await openRelay({ to: this.#server.port, delayMs: this.#shape.delayMs });
      this.#relays[person] = relay;
      this.#people[person] = await this.#server.join({
        ...this.#shape,
        name,
        port: relay.port,
        isFirst: person === 0,
        onEdit: (edit) => edit === this.#edit && this.#onEdit(person),
        onError: (error) => {
          this.#error ??= error;
        },
      });
    };
    await join(0);
    await forEachConcurrently([...Array(this.#shape.people).keys()].slice(1), joiningAtOnce, join);
  }

  /** An edit begins when all have the one before, and at least `intervalMs` after it. @throws Error when somebody misses one */
  async run({ edits, intervalMs }: { readonly edits: number; readonly intervalMs: number }): Promise<DeliveryFigures> {
    const { content, people } = this.#shape;
    const processorTime = () => cpuMicroseconds(this.#server.pid) ?? Number.NaN;
    const before = { bytes: this.bytes, microseconds: processorTime() };
    const waitsMs: number[] = [];
    let authorBytes = 0;
    for (let count = 0; count < edits; count++) {
      const author = content === 'text' ? 0 : this.#edit % people;
      const { bytes } = this.#relays[author]!;
      const [waits] = await Promise.all([this.#deliver(author), pause(intervalMs)]);
      waitsMs.push(...waits);
      authorBytes += this.#relays[author]!.bytes - bytes;
    }
    return {
      microseconds: (processorTime() - before.microseconds) / waitsMs.length,
      bytes: (this.bytes - before.bytes) / waitsMs.length,
      authorBytes: authorBytes / edits,
      waitMs: median(waitsMs),
    };
  }

  async close(): Promise<void> {
    await Promise.all(this.#people.map((person) => person.close()));
    for (const relay of this.#relays) relay?.close();
  }

  async #deliver(author: number): Promise<Iterable<number>> {
    const receivers = this.#shape.people - 1;
    const waitsMs = new Map<number, number>();
    const edit = ++this.#edit;
    const beganMs = performance.now();
    let timer: NodeJS.Timeout | undefined;
    const seen = new Promise<void>((resolve, reject) => {
      const missed = () => new Error(`${waitsMs.size} of ${receivers} receivers saw edit ${edit}`);
      timer = setTimeout(() => reject(this.#error ?? missed()), deliveryMsMax);
      this.#onEdit = (person) => {
        if (person !== author && !waitsMs.has(person)) waitsMs.set(person, performance.now() - beganMs);
        if (waitsMs.size === receivers) resolve();
      };
    });
    await Promise.all([this.#people[author]!.edit(edit), seen]).finally(() => clearTimeout(timer));
    return waitsMs.values();
  }
}
