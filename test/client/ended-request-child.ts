/**
 * A program of the client that runtimes/runtimes.test.ts runs as if it were in workerd, which has no `MessageChannel`, and never
 * continues the work of a request that has ended. It prints the results of the next request.
 */

const never = new Promise<never>(() => {});
const { setImmediate: immediately } = globalThis;
// The client keeps the function that it finds at its start.
Object.assign(globalThis, { setImmediate() {} });
const { connect } = await import('../../src/sdk/client/client.ts');
Object.assign(globalThis, { setImmediate: immediately });

const tercet = connect(process.argv[2]!, { deadlineMs: 10_000 });
await tercet.createDatabase('counters');
const counters = tercet.database<{ n: number }>('counters');
await counters.put({ _id: 'a', n: 0 });
Object.assign(globalThis, { MessageChannel: undefined });
void counters.update('a', () => never);

const results = {
  update: (await counters.update('a', (now) => ({ n: now!.n + 1 })))?.n,
  transact: await counters.transact((tx) => tx.put({ _id: 'done', n: 0 })),
};
process.stdout.write(JSON.stringify(results), () => process.exit(0));

export {};
