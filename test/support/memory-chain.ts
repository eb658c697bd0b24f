/** Keeps the pieces of captured points in memory, for tests of what a point contains. */

import type { RunningNodeClient } from '../../src/tools/admin/running-node-client.ts';
import { mergePieces } from '../../src/tools/backup/capture/merge-pieces.ts';
import type { CapturedPoint, IncomingPiece } from '../../src/tools/backup/capture/pieces.ts';
import { createPointCapturer, type PointCapturer } from '../../src/tools/backup/capture/point-capturer.ts';
import { createCliProgressReporter } from '../../src/tools/reporting/progress.ts';

export async function collectLines(lines: AsyncIterable<string>): Promise<string[]> {
  const all: string[] = [];
  for await (const line of lines) all.push(line);
  return all;
}

/** @param text the answer of `GET /_backup` */
export function linesByDatabase(text: string): ReadonlyMap<string, readonly string[]> {
  const databases = new Map<string, string[]>();
  let lines: string[] = [];
  for (const line of text.trimEnd().split('\n').slice(1, -1)) {
    if (line.startsWith('{"database":')) {
      lines = [];
      databases.set(JSON.parse(line).database, lines);
    }
    lines.push(line);
  }
  return databases;
}

export class MemoryChain {
  readonly positions = new Map<string, string>();
  readonly #pieces = new Map<string, (readonly string[])[]>();
  #node: RunningNodeClient;
  capturer!: PointCapturer;

  constructor(node: RunningNodeClient) {
    this.#node = node;
    this.restart();
  }

  get url(): string {
    return this.#node.url;
  }

  /** As a command that starts again with the stored positions. */
  restart(url = this.#node.url): void {
    this.#node = this.#node.at(url);
    this.capturer = createPointCapturer(
      this.#node,
      createCliProgressReporter({ write: () => true }, () => 0),
    );
  }

  async take({ isFull = false, isStored = true } = {}): Promise<CapturedPoint<string[]>> {
    const storePiece = ({ lines }: IncomingPiece) => collectLines(lines);
    const point = await this.capturer.capture({ positions: this.positions, isFull, storePiece });
    if (!isStored) return point;
    for (const database of point.deleted) {
      this.positions.delete(database);
      this.#pieces.delete(database);
    }
    for (const { database, extent, position, stored } of point.pieces) {
      this.positions.set(database, position);
      this.#pieces.set(database, [...(extent === 'whole' ? [] : this.#pieces.get(database)!), stored]);
    }
    return point;
  }

  linesOf(database: string): Promise<string[]> {
    const openers = (this.#pieces.get(database) ?? []).map(
      (lines) =>
        async function* () {
          yield* lines;
        },
    );
    return collectLines(mergePieces(openers));
  }
}
