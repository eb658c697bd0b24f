/** One line of epochs for the cluster, and one for each region. It ends at the present, and scrolls back. */

import { Fragment } from 'preact';
import type { ObservedClusterState } from '../../src/core/overview/observed-cluster-state.ts';
import { epochClass, roleSymbol } from '../diagram/epochs.ts';
import { shownSpan } from '../parts/spans.ts';
import { type Epoch, epochsOf } from './history.ts';
import { clusterNow, exactTime } from './times.ts';
import { events } from './watch.ts';
import { words } from './words.ts';

const epochsShownMax = 100;

export function EpochLines({ now: { group, regions, view } }: { readonly now: ObservedClusterState }) {
  return (
    <section class="card">
      <h2>{words().epochs}</h2>
      <EpochLine
        label={words().cluster}
        epochs={epochsOf(events.value, undefined, view.epochs)}
        leader={group.leader}
      />
      {regions.map(({ leader, name }) => (
        <EpochLine key={name} label={words().region(name)} epochs={epochsOf(events.value, name)} leader={leader} />
      ))}
    </section>
  );
}

interface EpochLineProps {
  readonly label: string;
  readonly epochs: readonly Epoch[];
  readonly leader: string | undefined;
}

function EpochLine({ label, epochs, leader }: EpochLineProps) {
  const shown = epochs.slice(-epochsShownMax);
  const endOf = (next: Epoch | undefined) => {
    if (next === undefined) return leader === undefined ? undefined : clusterNow();
    return next.from && next.from - (next.vacancyMs ?? 0);
  };
  return (
    <div>
      <small>{label}</small>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard scrolls the line. */}
      <section class="cluster-epochs" aria-label={`${words().epochs}: ${label}`} tabIndex={0}>
        <ol>
          {shown.map((epoch, at) => (
            <Fragment key={epoch.term}>
              {at > 0 && Boolean(epoch.vacancyMs) && (
                <Vacancy label={words().election} length={shownSpan(epoch.vacancyMs!)} />
              )}
              <Rule epoch={epoch} end={endOf(shown[at + 1])} />
            </Fragment>
          ))}
          {leader === undefined && <Vacancy label={words().noLeader} length={words().now} />}
        </ol>
      </section>
    </div>
  );
}

/** The width grows with the logarithm of the time, so an epoch of a second stays visible beside one of a month. */
function Rule({ epoch: { from, leader, term }, end }: { readonly epoch: Epoch; readonly end: number | undefined }) {
  const lengthMs = from && end ? Math.max(0, end - from) : undefined;
  return (
    <li class={epochClass(term)} style={{ flexGrow: 1 + Math.log2(1 + (lengthMs ?? 0) / 1_000) }}>
      <p>
        <span aria-hidden="true">{roleSymbol('leader')}</span> <strong>{leader}</strong> · {words().epoch(term)}
      </p>
      <small>
        {from === undefined ? words().earlier : exactTime(from)}
        {lengthMs !== undefined && ` · ${shownSpan(lengthMs)}`}
      </small>
    </li>
  );
}

function Vacancy({ label, length }: { readonly label: string; readonly length: string }) {
  return (
    <li class="is-vacant">
      <p>{label}</p>
      <small>{length}</small>
    </li>
  );
}
