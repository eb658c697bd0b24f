/**
 * A query may wait long for its index. If its replica is replaced meanwhile, as when the node enters a region, the query begins
 * again with the new one.
 */

import { TercetError } from '../../errors.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { holdSmallBody } from './at-leader.ts';

export function readsIndex({ segments }: Exchange): boolean {
  return segments[1] === '_find' || (segments[1] === '_design' && segments[3] === '_view');
}

/** Resolves with whether the request has to begin again. */
export async function answerUnlessReplaced(
  exchange: Exchange,
  name: string,
  answer: () => Promise<void> | void,
): Promise<boolean> {
  const { databases } = exchange.services;
  const replica = databases.get(name);
  const isRepeatable = await holdSmallBody(exchange);
  try {
    await answer();
    return false;
  } catch (error) {
    const isUnavailable = error instanceof TercetError && error.code === 'service_unavailable';
    if (!isUnavailable || !isRepeatable || exchange.response.headersSent) throw error;
    await databases.exchanged();
    if (databases.get(name) === replica) throw error;
    return true;
  }
}
