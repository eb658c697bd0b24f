/** A chain of points in memory, and the law that its merged pieces are the lines of a full backup. */

import { createHash } from 'node:crypto';
import { parsePiecePosition } from '../../src/storage/database/backup/piece-position.ts';
import { createRunningNodeClient } from '../../src/tools/admin/running-node-client.ts';
import {
  AttachmentBucketReader,
  withResolvedBucketReferences,
} from '../../src/tools/backup/points/bucket-references.ts';
import { linesByDatabase, MemoryChain } from '../support/memory-chain.ts';
import { admin } from './machines/cluster.ts';
import { BrokenPromise } from './model/broken-promise.ts';
import type { World } from './world.ts';

export function openChain(world: World, url: string, send = world.fetchOf('admin')): MemoryChain {
  return new MemoryChain(createRunningNodeClient(url, { credentials: admin, fetch: send }));
}

async function fullBackups(world: World): Promise<ReadonlyMap<string, ReadonlyMap<string, readonly string[]>>> {
  const running = world.cluster.members.filter(({ serving }) => serving);
  const answers = await Promise.all(running.map((host) => world.ask('admin', host, 'GET /_backup?confirm=later')));
  return new Map(
    answers.map(({ json, status }, at) => [running[at]!.name, linesByDatabase(status === 200 ? json : '')]),
  );
}

/** Takes a point between two equal full backups of all nodes, and compares each database with the node that gave it. */
export async function expectChainToEqualBackup(
  world: World,
  chain: MemoryChain,
  { hasLostSession = false } = {},
): Promise<void> {
  const law = 'a point equals a full backup';
  const textOf = (backups: Awaited<ReturnType<typeof fullBackups>>) =>
    JSON.stringify([...backups.values()].map((databases) => [...databases]));
  await world.eventually(law, async () => {
    const before = await fullBackups(world);
    const point = await chain.take();
    if (textOf(before) !== textOf(await fullBackups(world))) return 'The nodes do not come to rest.';
    if (point.unread.length > 0) return point.lacks[0]!.lacks;
    const names = new Set([...chain.positions.keys(), ...[...before.values()].flatMap((each) => [...each.keys()])]);
    for (const name of names) {
      const giver = parsePiecePosition(chain.positions.get(name))?.node ?? point.node;
      const full = await comparable(world, before.get(point.node)!.get(name) ?? before.get(giver)?.get(name) ?? []);
      const merged = await comparable(world, await chain.linesOf(name));
      if ((hasLostSession ? withHistoriesCutAs(full, merged) : merged) !== full)
        throw new BrokenPromise(
          law,
          `${name} at ${point.node} has\n${full.slice(0, 6_000)}\nand its pieces\n${merged.slice(0, 6_000)}`,
        );
    }
    return undefined;
  });
}

/** Without a session, pieces keep the ancestors that a compaction has dropped (src/tools/backup/capture/README.md). */
function withHistoriesCutAs(full: string, merged: string): string {
  const history = /"_revisions":{"start":\d+,"ids":\[[^\]]*/g;
  const lengths = Array.from(full.matchAll(history), ([text]) => text.length);
  return merged.replace(history, (text) => text.slice(0, lengths.shift()));
}

/** A point refers to contents in the bucket, and a full backup has their bytes. So the bytes of each leaf become one digest. */
async function comparable({ bucket }: World, lines: readonly string[]): Promise<string> {
  const options = { buckets: new AttachmentBucketReader(() => bucket.withDeletedObjects), ids: undefined };
  const parts: (string | ReturnType<typeof createHash>)[] = [];
  for await (const line of withResolvedBucketReferences(ReadableStream.from(lines), options)) {
    const last = parts.at(-1);
    if (!line.startsWith('{"data":')) parts.push(line);
    else if (typeof last === 'object') last.update(JSON.parse(line).data, 'base64');
    else parts.push(createHash('sha256').update(JSON.parse(line).data, 'base64'));
  }
  return parts.map((part) => (typeof part === 'string' ? part : part.digest('hex'))).join('\n');
}
