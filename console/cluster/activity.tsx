/** The changes that each node has stored per second, over the last minutes that the page has seen. */

import { signal } from '@preact/signals';
import { shownCount } from '../parts/figures.ts';
import { overview } from './watch.ts';
import { words } from './words.ts';

const shownMs = 180_000;
/** An event brings an overview early. A rate over such a short time would jump. */
const sampleMsMin = 900;

const samples = signal(new Map<string, readonly { readonly at: number; readonly changes: number }[]>());

overview.subscribe((next) => {
  const all = new Map(samples.peek());
  for (const { health, name } of next?.nodes ?? []) {
    if (health === undefined) continue;
    const at = Date.parse(health.counted_at);
    const kept = (all.get(name) ?? []).filter((sample) => at - sample.at < shownMs);
    if (at - (kept.at(-1)?.at ?? 0) >= sampleMsMin) all.set(name, [...kept, { at, changes: health.changes }]);
  }
  samples.value = all;
});

export function Activity({ node }: { readonly node: string }) {
  const own = samples.value.get(node) ?? [];
  const now = own.at(-1)?.at ?? 0;
  const rates = own.slice(1).map(({ at, changes }, before) => ({
    at,
    // The count falls when a database is deleted.
    rate: (1_000 * Math.max(0, changes - own[before]!.changes)) / (at - own[before]!.at),
  }));
  const highest = Math.max(10, ...rates.map(({ rate }) => rate));
  const spanMs = Math.max(shownMs / 6, now - (rates[0]?.at ?? now));
  const points = rates.map(({ at, rate }) => `${1 - (now - at) / spanMs},${1 - rate / highest}`);
  const last = rates.at(-1);
  return (
    <div>
      <dt>{words().rate}</dt>
      <dd class="cluster-activity">
        <svg viewBox="0 0 1 1" preserveAspectRatio="none" aria-hidden="true">
          <polyline points={points.join(' ')} />
        </svg>
        <span>{shownCount(last && Math.round(last.rate))}</span>
      </dd>
    </div>
  );
}
