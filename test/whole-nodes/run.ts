/** Runs one plan: sets the cluster up, begins each step in its time, lets all faults end, and judges what is left. */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { SeededRandom } from '../../simulation/random.ts';
import type { Traffic } from '../network/traffic.ts';
import { layoutOf } from './layout.ts';
import { withHeldProcess } from './machines/held-process.ts';
import { HeldTime } from './machines/held-time.ts';
import type { BrokenPromise, Excuse } from './model/broken-promise.ts';
import { Operator } from './operator.ts';
import type { Plan } from './plan.ts';
import { agreedLeaves, quarantineOf } from './replicas.ts';
import { setUp } from './setup.ts';
import { steps } from './steps.ts';
import { World } from './world.ts';

export interface Outcome {
  readonly broken: BrokenPromise | undefined;
  readonly story: readonly string[];
  readonly excuses: readonly Excuse[];
  /** `a b` for each two kinds of steps that were going on together, in the order of the alphabet. */
  readonly met: ReadonlySet<string>;
  readonly traffic: readonly Traffic[];
  /** How long the run was for its nodes. */
  readonly passedMs: number;
}

export interface RunOptions {
  /** Work that comes before the steps of a plan, for an order of events that steps draw only rarely. */
  readonly prelude?: (world: World) => Promise<void>;
  /** Default: whether a step needs one. */
  readonly hasBucket?: boolean;
  /** Gets each line of the story as it happens. */
  readonly onLine?: (line: string) => void;
}

export function runPlan(plan: Plan, options: RunOptions = {}): Promise<Outcome> {
  const time = new HeldTime();
  return withHeldProcess(time, new SeededRandom(plan.seed), () => runHeld(time, plan, options));
}

async function runHeld(time: HeldTime, plan: Plan, { hasBucket, onLine, prelude }: RunOptions): Promise<Outcome> {
  const directory = mkdtempSync(join(tmpdir(), 'tercet-whole-'));
  const hasLevelDb = plan.steps.some(({ kind }) => steps.get(kind)!.needsLevelDb);
  const world = new World(time, plan.seed, layoutOf(plan.seed), directory, { hasLevelDb });
  world.onLine = onLine;
  if (hasBucket ?? plan.steps.some(({ kind }) => steps.get(kind)!.needsBucket))
    world.cluster.options = { attachments: world.bucket.location };
  const met = new Set<string>();
  const release = Operator.of(world).takeProcess();
  process.on('uncaughtException', world.fail).on('unhandledRejection', world.fail);
  try {
    await time.run(Promise.race([play(world, plan, met, prelude), world.broken])).catch(world.fail);
    const [story, passedMs] = [[...world.story], time.monotonic()];
    world.onLine = undefined;
    await time.run(close(world)).catch(world.fail);
    const broken = await Promise.race([world.broken, undefined]).catch((error: BrokenPromise) => error);
    return { broken, story, excuses: world.excuses, met, passedMs, traffic: world.traffic };
  } finally {
    process.off('uncaughtException', world.fail).off('unhandledRejection', world.fail);
    release();
    rmSync(directory, { recursive: true, force: true });
  }
}

async function play(world: World, plan: Plan, met: Set<string>, prelude: RunOptions['prelude']): Promise<void> {
  const hasFields = plan.steps.some(({ kind }) => steps.get(kind)!.needsFields);
  await setUp(world, layoutOf(plan.seed, hasFields));
  if (prelude) await playPrelude(world, prelude);
  const going = new Map<Promise<void>, string>();
  for (const [place, { delayMs, kind, seed }] of plan.steps.entries()) {
    await world.time.wait(delayMs);
    if (world.cluster.isClosed) return;
    for (const other of going.values()) met.add([kind, other].sort().join(' '));
    world.say(`── ${kind}:${seed}`);
    // Steps make names from their choices, so two steps with one seed must not choose alike.
    const twins = plan.steps.slice(0, place).filter((other) => other.kind === kind && other.seed === seed);
    const random = new SeededRandom(seed).fork(kind + '+'.repeat(twins.length));
    const running = steps.get(kind)!.run(world, random).catch(world.fail);
    going.set(running, kind);
    void running.then(() => going.delete(running));
  }
  await Promise.all(going.keys());
  world.say('── the end');
  await Operator.of(world).untilCalm();
  for (const send of world.endings.send) await send();
  for (const database of world.databases) {
    const leaves = await agreedLeaves(world, database);
    for (const revision of await quarantineOf(world, database.name)) database.documents.seeInQuarantine(revision);
    database.documents.acknowledgeBatches();
    database.documents.judge(leaves);
    database.card.judge(leaves);
  }
  for (const check of world.endings.check) await check();
  await closeClients(world);
  for (const destroy of world.endings.destroy) await destroy();
}

/** A prelude stops nodes and cuts links by hand, so the machines report those faults. A node that it leaves stopped is no member. */
async function playPrelude(world: World, prelude: NonNullable<RunOptions['prelude']>): Promise<void> {
  const ends: (() => void)[] = [];
  world.network.onOutage = () => {
    const end = world.contact.begin('fault');
    ends.push(end);
    return end;
  };
  await prelude(world);
  world.network.onOutage = undefined;
  for (const end of ends) end();
}

async function closeClients(world: World): Promise<void> {
  await Promise.all(world.endings.close.splice(0).map((end) => end()));
}

async function close(world: World): Promise<void> {
  await closeClients(world);
  await world.cluster.close();
}
