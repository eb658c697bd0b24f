import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { closedUrl } from '../../../test/network/ports.ts';
import { openTestDatabases, writeDocument } from '../../../test/support/memory-database.ts';
import { noDesignFunctions } from '../../../test/support/no-functions.ts';
import { sha256Digest128 } from '../../core/runtime/digest.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import { systemClock } from '../../core/runtime/system-clock.ts';
import { systemRandom } from '../../core/runtime/system-random.ts';
import type { Databases } from '../../storage/database/databases.ts';
import type { LeaderRoutedDatabases } from './create-endpoints.ts';
import { type ReplicationRequest, replicationDefaults } from './replication-request.ts';
import { ReplicationScheduler } from './scheduler.ts';

let databases: Databases;
let scheduler: ReplicationScheduler;
const defects: unknown[] = [];

/** Real time, except that time slices and checks of quiet targets come when the test says so. */
const timeSliceMs = 123_456;
const targetCheckMs = 30_000;
let endTimeSlice: (() => void) | undefined;
let checkTarget: (() => void) | undefined;
const clock: Clock = {
  ...systemClock,
  after: (delayMs, callback) => {
    if (delayMs === timeSliceMs) endTimeSlice = callback;
    else if (delayMs === targetCheckMs) checkTarget = callback;
    else return systemClock.after(delayMs, callback);
    return () => undefined;
  },
};

beforeEach(async () => {
  defects.length = 0;
  endTimeSlice = undefined;
  checkTarget = undefined;
  databases = await openTestDatabases();
  for (const name of ['a', 'b', 'c', 'd']) await databases.create(name);
  scheduler = createScheduler();
});

function createScheduler(led?: LeaderRoutedDatabases): ReplicationScheduler {
  return new ReplicationScheduler({
    databases,
    functions: noDesignFunctions,
    ...(led === undefined ? {} : { led }),
    digest: sha256Digest128,
    localIdentity: 'node',
    peerHeaders: () => ({}),
    clock,
    random: systemRandom,
    onDefect: (error) => defects.push(error),
    onRefused: () => undefined,
    jobsMax: 2,
    timeSliceMs,
  });
}

afterEach(async () => {
  await scheduler.close();
  await databases.close();
  expect(defects).toEqual([]);
});

function request(source: string, target: string, continuous = true): ReplicationRequest {
  return {
    ...replicationDefaults,
    source: { kind: 'local', name: source },
    target: { kind: 'local', name: target },
    continuous,
  };
}

function add(source: string, target: string): string {
  return scheduler.add(request(source, target), { kind: 'request' }, () => undefined).id;
}

const until = (condition: () => boolean) => vi.waitUntil(condition, { timeout: 5_000, interval: 5 });

const stateOf = (id: string) => scheduler.find(id)?.state;

describe('more jobs than may run', () => {
  test('wait, and take turns', async () => {
    const [first, second, third] = [add('a', 'b'), add('a', 'c'), add('a', 'd')];
    expect([first, second, third].map(stateOf)).toEqual(['running', 'running', 'pending']);
    endTimeSlice?.();
    await until(() => stateOf(third) === 'running');
    expect([first, second, third].map(stateOf).filter((state) => state === 'running')).toHaveLength(2);
    await until(() => endTimeSlice !== undefined);
    await writeDocument(databases.get('a'), 'one', {});
    await until(() => databases.get('d').documentCount() === 1);
    expect(scheduler.find(third)?.events.map((event) => event.kind)).toEqual(['started', 'added']);
  });

  test('one that ends makes room for the next', async () => {
    add('a', 'b');
    add('a', 'c');
    const third = add('a', 'd');
    await scheduler.remove(scheduler.jobIdOf(request('a', 'b')));
    expect(stateOf(third)).toBe('running');
  });

  test('cost a few looks each when another one is added', () => {
    let lookups = 0;
    const origin = {
      get kind() {
        lookups += 1;
        return 'request' as const;
      },
    };
    for (const target of ['b', 'c']) scheduler.add(request('a', target), origin, () => undefined);
    for (let at = 0; at < 100; at += 1) add('a', `waiting-${at}`);
    lookups = 0;
    add('a', 'd');
    expect(lookups).toBeLessThan(10);
  });
});

describe('a job that ends', () => {
  test('is told once and forgotten', async () => {
    await writeDocument(databases.get('a'), 'one', {});
    const outcomes: string[] = [];
    scheduler.add(request('a', 'b', false), { kind: 'request' }, (end) => outcomes.push(end.outcome.kind));
    await until(() => outcomes.length > 0);
    expect(outcomes).toEqual(['completed']);
    expect(scheduler.jobs()).toEqual([]);
    expect(databases.get('b').documentCount()).toBe(1);
  });

  test('is started again later when it was continuous and its database was not there', async () => {
    const id = add('missing', 'b');
    await until(() => stateOf(id) === 'crashing');
    expect(scheduler.find(id)).toMatchObject({ errorCount: 1, lastFault: { error: 'db_not_found', fault: 'fatal' } });
    const missing = await databases.create('missing');
    await writeDocument(missing, 'one', {});
    await until(() => databases.get('b').documentCount() === 1);
  });

  test('by a stop says so', async () => {
    const outcomes: string[] = [];
    scheduler.add(request('a', 'b'), { kind: 'request' }, (end) => outcomes.push(end.outcome.kind));
    await scheduler.remove(scheduler.jobIdOf(request('a', 'b')));
    await until(() => outcomes.length > 0);
    expect(outcomes).toEqual(['stopped']);
  });
});

test('a target that was made again gets all documents although its source is quiet', async () => {
  await writeDocument(databases.get('a'), 'one', {});
  const options = { ...request('a', 'b'), checkpointIntervalMs: 100 };
  scheduler.add(options, { kind: 'request' }, () => undefined);
  const hasCheckpoint = async () => {
    for await (const documents of databases.get('b').localDocuments({})) return documents.length > 0;
    return false;
  };
  while (!(await hasCheckpoint())) await new Promise((resolve) => setTimeout(resolve, 5));
  checkTarget?.();
  await databases.delete('b');
  await databases.create('b');
  checkTarget?.();
  await until(() => databases.get('b').documentCount() === 1);
});

test('every attempt asks anew where a database of this node is written', async () => {
  let isElsewhere = true;
  const nowhere = await closedUrl();
  const urlOf = (name: string) => (isElsewhere && name === 'b' ? `${nowhere}/b` : undefined);
  scheduler = createScheduler({ urlOf, create: async () => undefined });
  await writeDocument(databases.get('a'), 'one', {});
  const id = add('a', 'b');
  await until(() => scheduler.find(id)?.lastFault !== undefined);
  isElsewhere = false;
  await until(() => databases.get('b').documentCount() === 1);
});
