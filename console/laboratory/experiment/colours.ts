import type { LabRun } from '../../../simulation/laboratory/run.ts';

export type Colours = ReadonlyMap<string | undefined, number>;

/**
 * Numbers the values of a run in the order of their appearance, so that a replica with another value has another colour.
 * Under a single leader the colours belong to the epochs, and values have none.
 */
export function coloursOf({ events, setup }: LabRun): Colours {
  if (setup.strategy === 'single-leader') return new Map();
  const values = events.flatMap((event) => {
    if (event.kind === 'changed') return event.state.documents.flatMap((document) => document.values);
    return event.kind === 'sent' && event.message.topic !== 'client' ? event.message.values : [];
  });
  return new Map([...new Set(values)].map((value, index) => [value, index + 1]));
}
