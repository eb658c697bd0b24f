/** The revisions as a list of links, with their branches drawn beside it. */

import { RevisionName, shortRevision, shownAuthor } from '../documents/revision-name.tsx';
import { words } from '../documents/words.ts';
import { linkWith, place } from '../shell/place.ts';
import type { History, ListedRevision } from './history.ts';
import { type Line, layOut } from './lanes.ts';

/** In rem, as in the style sheet. */
const rowHeight = 3;
const widthMax = 5;
const tones = { winner: 'good', conflict: 'warn', deleted: 'bad', gone: 'gone', earlier: '' };

export function RevisionGraph({ history: { rev: winner, revisions } }: { readonly history: History }) {
  const { lanes, lines } = layOut(revisions);
  const lastLane = Math.max(0, ...lanes, ...lines.map(({ lane }) => lane));
  // Many lanes move together, so that the list stays in view.
  const gap = Math.min(1, widthMax / lastLane);
  const width = lastLane * gap + 1;
  const height = revisions.length * rowHeight;
  return (
    <div class="graph">
      <svg
        aria-hidden="true"
        viewBox={`-0.5 ${-rowHeight / 2} ${width} ${height}`}
        style={{ width: `${width}rem`, height: `${height}rem` }}
      >
        <path d={lines.map((line) => curveOf(line, lanes, gap)).join('')} />
        {revisions.map((revision, row) => (
          <circle
            key={revision.rev}
            cx={lanes[row]! * gap}
            cy={row * rowHeight}
            r={0.32}
            class={tones[revisionStatusOf(revision, winner)]}
          />
        ))}
      </svg>
      <ol>
        {revisions.map((revision) => (
          <Row key={revision.rev} revision={revision} winner={winner} />
        ))}
      </ol>
    </div>
  );
}

function curveOf({ from, to, lane }: Line, lanes: readonly number[], gap: number): string {
  const [start, middle, end] = [lanes[from]!, lane, lanes[to] ?? lane].map((each) => each * gap);
  const [top, bottom, bend] = [from * rowHeight, to * rowHeight, rowHeight / 2];
  return `M${start} ${top}Q${middle} ${top} ${middle} ${top + bend}V${bottom - bend}Q${middle} ${bottom} ${end} ${bottom}`;
}

function revisionStatusOf({ rev, deleted, leaf, available }: ListedRevision, winner: string) {
  if (deleted) return 'deleted';
  if (leaf) return rev === winner ? 'winner' : 'conflict';
  return available ? 'earlier' : 'gone';
}

function Row({ revision, winner }: { readonly revision: ListedRevision; readonly winner: string }) {
  const { rev, parents, available } = revision;
  const status = revisionStatusOf(revision, winner);
  return (
    <li>
      <a {...(available && { href: linkWith({ rev, with: undefined }) })} aria-current={rev === place.value.query.rev}>
        <span>
          <RevisionName rev={rev} />{' '}
          {status !== 'earlier' && <span class={`badge ${tones[status]}`}>{words()[status]}</span>}{' '}
          {parents.length > 1 && <span class="badge">{words().merge}</span>}
        </span>
        <small>{shownAuthor(revision)}</small>
        {parents.length > 0 && <span class="unseen">← {parents.map(shortRevision).join(', ')}</span>}
      </a>
    </li>
  );
}
