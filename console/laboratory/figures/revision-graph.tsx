/** Revisions from left to right by generation. Leaves are filled. Equal graphs look equal, in whichever order they grew. */

import { dictionary } from '../../../examples/shared/language.ts';
import type { ShownRevision } from '../../../simulation/laboratory/happening.ts';
import { epochClass } from '../../diagram/epochs.ts';
import { shortened, textWidth } from '../../diagram/plane.ts';
import type { Colours } from '../experiment/colours.ts';
import { listOf } from '../experiment/names.ts';

const words = dictionary({
  en: { unsent: 'not sent', merge: 'merged' },
  ko: { unsent: '안 받음', merge: '병합' },
});

const [rowHeight, gap, lettersMax] = [28, 14, 11];

const generationOf = (revision: string) => Number.parseInt(revision, 10);

export function RevisionGraph({ graph, colours }: { graph: readonly ShownRevision[]; colours: Colours }) {
  const revisions = graph
    .map((one) => ({ ...one, word: shortened(wordOf(one, graph), lettersMax) }))
    .sort((left, right) => (left.revision < right.revision ? -1 : 1));
  const columns = [...new Set(revisions.map(({ revision }) => generationOf(revision)))]
    .sort((left, right) => left - right)
    .map((generation) => revisions.filter(({ revision }) => generationOf(revision) === generation));
  const height = Math.max(2, ...columns.map(({ length }) => length)) * rowHeight;
  let end = -gap;
  const boxes = columns.flatMap((column) => {
    const [x, width] = [end + gap, Math.max(...column.map(({ word }) => textWidth(word))) + 14];
    end = x + width;
    return column.map((one, row) => ({ ...one, x, width, y: ((row + 0.5) / column.length) * height }));
  });
  const edges = boxes.flatMap((to) =>
    boxes
      .filter(({ revision }) => to.parents.includes(revision))
      .map(({ x, y, width }) => `M${x + width} ${y}C${x + width + 10} ${y} ${to.x - 10} ${to.y} ${to.x} ${to.y}`),
  );
  return (
    <svg
      class="lab-graph"
      preserveAspectRatio="xMinYMid"
      aria-hidden="true"
      viewBox={`-1 0 ${Math.max(130, end) + 2} ${height}`}
    >
      <path d={edges.join('')} />
      {boxes.map(({ revision, value, word, x, y, width }) => (
        <g
          key={revision}
          class={epochClass(colours.get(value))}
          data-leaf={!graph.some(({ parents }) => parents.includes(revision))}
          data-unsent={value === undefined}
        >
          <title>{revision}</title>
          <rect x={x} y={y - 10} width={width} height={20} rx={10} />
          <text x={x + width / 2} y={y}>
            {word}
          </text>
        </g>
      ))}
    </svg>
  );
}

/** A value of several lines shows only the lines that its revision changed. */
function wordOf({ value, parents }: ShownRevision, graph: readonly ShownRevision[]): string {
  if (value === undefined) return words().unsent;
  const lines = value.split('\n');
  if (lines.length > 1 && parents.length > 1) return words().merge;
  const before = graph.find(({ revision }) => revision === parents[0])?.value?.split('\n');
  const changed = lines.filter((line) => !before?.includes(line));
  return listOf(changed.length > 0 ? changed : lines);
}
