/**
 * Lets WorkerThread stop a thread that uses a native addon, such as the index thread, without a crash. `terminate()`
 * makes the addon's calls of Node fail halfway, and LevelDB's addon then ends the whole process: it leaves an iterator
 * open, or reads memory that was never written.
 *
 * So such a thread is terminated only inside {@link runAllowingThreadTermination} work. Elsewhere it exits by itself at its next safepoint: between
 * two events, or where such work begins. One number in shared memory decides the race between the two sides.
 */

export type ThreadSafepointState = Int32Array;

const states = { interruptible: 0, guarded: 1, ending: 2 } as const;

/** The state of the calling thread, if it has an addon. */
let own: ThreadSafepointState | undefined;

export function createSafepointState(): ThreadSafepointState {
  return new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
}

/** Called from outside. After `terminate`, the thread makes no further call of its addon. */
export function requestThreadStop(state: ThreadSafepointState): 'terminate' | 'ask' {
  return Atomics.exchange(state, 0, states.ending) === states.guarded ? 'ask' : 'terminate';
}

/** A thread calls this before it uses its addon. */
export function enableThreadSafepoints(state: ThreadSafepointState): void {
  own = state;
  enter(state, states.guarded);
}

/** Runs synchronous work that may never return, such as a user's function. The work must call no addon. */
export function runAllowingThreadTermination<Result>(work: () => Result): Result {
  if (own === undefined) return work();
  const outer = enter(own, states.interruptible);
  try {
    return work();
  } finally {
    enter(own, outer);
  }
}

function enter(state: ThreadSafepointState, next: number): number {
  const former = Atomics.exchange(state, 0, next);
  // In a thread, `exit` ends only that thread.
  if (former === states.ending) process.exit();
  return former;
}
