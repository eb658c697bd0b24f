/**
 * Loaded into a node by `main-thread.ts`. It notes each long stretch in which the main thread computed without looking for events,
 * in processor time, so that waiting for a core does not count. Each line of its file is the milliseconds of one stretch.
 */

const { appendFileSync, openSync, readSync } = require('node:fs');
const { isMainThread } = require('node:worker_threads');

const notedMsMin = 15;

if (isMainThread) {
  const file = `${process.env.MAIN_THREAD_STRETCHES}/${process.pid}`;
  const statistics = openSync('/proc/thread-self/schedstat', 'r');
  const line = Buffer.alloc(64);
  const usedMs = () => {
    const length = readSync(statistics, line, 0, line.length, 0);
    return Number.parseInt(line.toString('latin1', 0, length), 10) / 1e6;
  };
  appendFileSync(file, '');
  let before = usedMs();
  setInterval(() => {
    const now = usedMs();
    if (now - before >= notedMsMin) appendFileSync(file, `${Math.round(now - before)}\n`);
    before = now;
  }, 4).unref();
}
