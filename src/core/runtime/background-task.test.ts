import { setImmediate as nextTick } from 'node:timers/promises';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { TestClock } from '../../../test/support/test-clock.ts';
import { BackgroundTask, type NextTaskRun, type RetryBackoff } from './background-task.ts';

/** Times are multiples of ten, so no beat comes so soon that aligned-timer.ts leaves it out. */
const time = fc.integer({ min: 1, max: 8 }).map((tens) => 10 * tens);
const later = fc.oneof(
  time.map((afterMs) => ({ afterMs })),
  time.map((beatMs) => ({ beatMs })),
);
const maybe = <Value>(value: fc.Arbitrary<Value>) => fc.option(value, { nil: undefined, freq: 2 });
const backoffs = fc.record(
  { firstMs: fc.constant(10), maxMs: time, holdsWakes: fc.boolean() },
  { requiredKeys: ['firstMs'] },
);
const plain = <const Kind>(...kinds: Kind[]) => fc.record({ kind: fc.constantFrom(...kinds) });
const steps = fc.oneof(
  { weight: 8, arbitrary: plain('wake', 'wakeSoon', 'idle', 'pause') },
  { weight: 6, arbitrary: plain('fail') },
  {
    weight: 4,
    arbitrary: fc.record({ kind: fc.constant('end'), next: maybe(fc.oneof(later, fc.constant('at_once'))) }),
  },
  { weight: 6, arbitrary: fc.record({ kind: fc.constant('pass'), ms: time }) },
  { weight: 1, arbitrary: plain('close') },
);
type Step = typeof steps extends fc.Arbitrary<infer Value> ? Value : never;
const pauseMs = 30;

interface Settings {
  readonly pace: NextTaskRun | undefined;
  readonly backoff: RetryBackoff | undefined;
}

/** The rules of the task, without promises and timers. */
class Model {
  readonly seen = { runs: 0, running: 0, failures: 0, waiting: 0, timers: 0, isTold: false };
  readonly #settings: Settings;
  #nowMs = 0;
  #dueMs: number | undefined;
  #pauseEndsMs: number[] = [];
  #isWoken = false;
  #retryMs: number | undefined;

  constructor(settings: Settings) {
    this.#settings = settings;
    this.#plan(settings.pace);
    this.#count();
  }

  take(step: Step): void {
    const { seen } = this;
    if (step.kind === 'wake') this.#wake('at_once');
    if (step.kind === 'wakeSoon') this.#wake({ afterMs: 0 });
    if (step.kind === 'pause' && seen.running > 0) this.#pauseEndsMs.push(this.#nowMs + pauseMs);
    if (step.kind === 'idle' || step.kind === 'close') seen.waiting += 1;
    if (step.kind === 'close') seen.isTold = true;
    if (step.kind === 'pass') this.#nowMs += step.ms;
    if (step.kind === 'pass' && this.#nowMs >= (this.#dueMs ?? Infinity)) this.#plan('at_once');
    if (step.kind === 'end' && seen.running > 0) this.#end(step.next, undefined);
    if (step.kind === 'fail' && seen.running > 0) this.#fail();
    this.#count();
  }

  #count(): void {
    const { seen } = this;
    if (seen.running === 0) seen.waiting = 0;
    const pauses = this.#pauseEndsMs.filter((endMs) => endMs > this.#nowMs).length;
    seen.timers = seen.isTold ? 0 : pauses + (this.#dueMs === undefined ? 0 : 1);
  }

  get #isHeld(): boolean {
    return this.#retryMs !== undefined && this.#settings.backoff?.holdsWakes === true;
  }

  #wake(next: NextTaskRun): void {
    if (this.seen.running > 0) this.#isWoken = true;
    else if (!this.#isHeld) this.#plan(next);
  }

  #fail(): void {
    this.seen.failures += 1;
    const { backoff } = this.#settings;
    if (backoff === undefined) return this.#end(undefined, undefined);
    const doubledMs = this.#retryMs === undefined ? backoff.firstMs : 2 * this.#retryMs;
    const afterMs = Math.min(doubledMs, backoff.maxMs ?? backoff.firstMs);
    this.#end({ afterMs }, afterMs);
  }

  #end(next: NextTaskRun | undefined, retryMs: number | undefined): void {
    this.seen.running = 0;
    this.#retryMs = retryMs;
    this.#plan(this.#isWoken && !this.#isHeld ? 'at_once' : (next ?? this.#settings.pace));
    this.#isWoken = false;
  }

  #plan(next: NextTaskRun | undefined): void {
    this.#dueMs = undefined;
    if (next === undefined || this.seen.isTold) return;
    if (next === 'at_once') Object.assign(this.seen, { running: 1, runs: this.seen.runs + 1 });
    else if ('afterMs' in next) this.#dueMs = this.#nowMs + next.afterMs;
    else this.#dueMs = (Math.floor(this.#nowMs / next.beatMs) + 1) * next.beatMs;
  }
}

/** A real task whose runs end when a step says so. */
function driven({ backoff, pace }: Settings) {
  const clock = new TestClock();
  const timers = new Set<unknown>();
  const after = (delayMs: number, callback: () => void) => {
    const cancel = clock.after(delayMs, () => timers.delete(cancel) && callback());
    timers.add(cancel);
    return () => timers.delete(cancel) && cancel();
  };
  const running: { resolve: (next: NextTaskRun | undefined) => void; reject: (error: Error) => void }[] = [];
  const counts = { runs: 0, failures: 0, waiting: 0 };
  const task = new BackgroundTask({
    clock: { now: clock.now, monotonic: clock.monotonic, after },
    run: () => {
      counts.runs += 1;
      return new Promise<NextTaskRun | undefined>((resolve, reject) => running.push({ resolve, reject }));
    },
    onFailure: () => counts.failures++,
    ...(pace && { pace }),
    ...(backoff && { backoff }),
  });
  task.start();
  const take = (step: Step) => {
    if (step.kind === 'wake' || step.kind === 'wakeSoon') task[step.kind]();
    if (step.kind === 'pause' && running.length > 0) void task.pause(pauseMs);
    if (step.kind === 'pass') clock.jump(step.ms);
    if (step.kind === 'end') running.pop()?.resolve(step.next);
    if (step.kind === 'fail') running.pop()?.reject(new Error('failed'));
    if (step.kind !== 'idle' && step.kind !== 'close') return;
    counts.waiting += 1;
    void task[step.kind]().then(() => counts.waiting--);
  };
  const seen = () => ({ ...counts, running: running.length, timers: timers.size, isTold: task.signal.aborted });
  return { seen, take };
}

test('runs, waits, retries and closes as its rules say, in any order of events', async () => {
  const settings = fc.record({ pace: maybe(later), backoff: maybe(backoffs) });
  const law = fc.property(settings, fc.array(steps, { size: 'medium' }), async (chosen, story) => {
    const [model, real] = [new Model(chosen), driven(chosen)];
    for (const step of story) {
      model.take(step);
      real.take(step);
      await nextTick();
      expect(real.seen()).toEqual(model.seen);
    }
  });
  await fc.assert(law, { numRuns: 500 });
});

test('a run that wakes its own task or throws before its first wait keeps the rules', async () => {
  const events: string[] = [];
  const task: BackgroundTask = new BackgroundTask({
    clock: new TestClock(),
    run: () => {
      if (events.push('run') > 1) return;
      task.wake();
      throw new Error('failed');
    },
    onFailure: () => events.push('failure'),
  });
  task.wake();
  await task.idle();
  expect(events).toEqual(['run', 'failure', 'run']);
});

test('closing ends the pause of a run', async () => {
  const task: BackgroundTask = new BackgroundTask({
    clock: new TestClock(),
    run: async () => {
      await task.pause(pauseMs);
      await task.pause(pauseMs);
    },
    onFailure: (error) => expect.unreachable(String(error)),
  });
  task.wake();
  await expect(task.close()).resolves.toBeUndefined();
});
