/** Polls a node until a switch of a database's replication strategy ends, for the client and `tercet switch`. */

import { abortableSleep } from '../requests/waiting.ts';
import type { SwitchOptions, SwitchProgress } from '../types/switch-types.ts';

/** The answer of `GET /{db}/_replication`. */
export interface StrategySwitchStatusResponse {
  readonly strategy: string;
  readonly switch?: SwitchProgress;
  readonly last_switch?: { readonly id: string; readonly reason: string | null };
}

export type StrategySwitchOutcome =
  { readonly kind: 'succeeded' } | { readonly kind: 'taken_back' | 'unknown'; readonly reason: string };

const pollMs = 250;
/** A node that lags may not know a switch yet. One that keeps saying nothing of it has seen a later switch end. */
const unknownAnswersMax = 120;

export async function waitForStrategySwitch(
  id: string,
  fetchStatus: () => Promise<StrategySwitchStatusResponse>,
  { onProgress, signal }: SwitchOptions,
): Promise<StrategySwitchOutcome> {
  for (let unknownAnswers = 0; ; await abortableSleep(pollMs, signal)) {
    const { last_switch: last, strategy, switch: present } = await fetchStatus();
    if (last?.id === id)
      return last.reason === null ? { kind: 'succeeded' } : { kind: 'taken_back', reason: last.reason };
    unknownAnswers = present?.id === id ? 0 : unknownAnswers + 1;
    if (present?.id === id) onProgress?.(present);
    if (unknownAnswers > unknownAnswersMax)
      return { kind: 'unknown', reason: `The node knows nothing of the switch. The database is ${strategy}.` };
  }
}
