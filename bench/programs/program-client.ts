/** The measured program. Each system has one such process for the whole part, so that its client stays warm and connected. */

import type { HostAndPort } from '../http-connection.ts';
import { percentile } from '../load-client.ts';
import type { ProgramMeasurement, ProgramSystem } from './rows.ts';
import { orderStores } from './stores.ts';
import { type OrderProgram, openOrderProgram } from './works.ts';

/** The callers stop at the limit that is given. */
type Calls = ProgramMeasurement & { readonly callsMax?: number; readonly secondsMax?: number };

export type ProgramJob =
  | {
      readonly kind: 'open';
      readonly system: ProgramSystem;
      readonly addresses: readonly HostAndPort[];
      readonly orders: number;
    }
  | ({ readonly kind: 'call' } & Calls)
  | { readonly kind: 'verify' };

export type ProgramCallsResult = Awaited<ReturnType<typeof call>>;

let program: OrderProgram;

async function call({ callers, callsMax = Infinity, secondsMax = Infinity, work }: Calls) {
  const latencies: number[] = [];
  const [cpuBefore, startedAt] = [process.cpuUsage(), performance.now()];
  const seconds = () => (performance.now() - startedAt) / 1_000;
  let calls = 0;
  const caller = async () => {
    while (calls < callsMax && seconds() < secondsMax) {
      calls += 1;
      const sentAt = performance.now();
      await program.works[work]();
      latencies.push(performance.now() - sentAt);
    }
  };
  await Promise.all(Array.from({ length: callers }, caller));
  const value = calls / seconds();
  const { system, user } = process.cpuUsage(cpuBefore);
  latencies.sort((a, b) => a - b);
  const [p50Ms, p99Ms] = [percentile(latencies, 0.5), percentile(latencies, 0.99)];
  return { calls, value, p50Ms, p99Ms, clientMicroseconds: (system + user) / calls };
}

async function runJob(job: ProgramJob): Promise<ProgramCallsResult | 'done'> {
  if (job.kind === 'call') return call(job);
  if (job.kind === 'open') program = await openOrderProgram(await orderStores[job.system](job.addresses), job.orders);
  else await program.verify();
  return 'done';
}

process.on('message', (job: ProgramJob) => {
  runJob(job).then(
    (result) => process.send?.({ result }),
    (error: Error) => process.send?.({ error: error.message }),
  );
});
// Node writes a profile only at an exit.
process.once('SIGTERM', () => process.exit());
