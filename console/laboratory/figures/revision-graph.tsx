/** Revisions from left to right by generation. Leaves are filled. Equal graphs look equal, in whichever order they grew. */

import type { ShownRevision } from '../../../simulation/laboratory/happening.ts';
import { epochClass } from '../../diagram/epochs.ts';
import { textWidth } from '../../diagram/plane.ts';
import type { Colours } from '../experiment/colours.ts';
import { nameOf } from '../experiment/names.ts';

const cell = { width: 72, height: 28 };

const generationOf = (revision: string) => Number.parseInt(revision, 10);

export function RevisionGraph({ graph, colours }: { graph: readonly ShownRevision[]; colours: Colours }) {
  const names = graph.map(({ revision }) => revision).sort();
  const columns = [...new Set(names.map(generationOf))]
    .sort((left, right) => left - right)
    .map((generation) => names.filter((name) => generationOf(name) === generation));
  const height = Math.max(2, ...columns.map(({ length }) => length)) * cell.height;
  const points = new Map(
    columns.flatMap((column, index) =>
      column.map((name, row) => [
        name,
        { x: (index + 0.5) * cell.width, y: ((row + 0.5) / column.length) * height },
      ]),
    ),
  );
  const edges = graph.flatMap(({ revision, parents }) => {
    const to = points.get(revision)!;
    return parents
      .flatMap((parent) => points.get(parent) ?? [])
      .map(({ x, y }) => `M${x + 28} ${y}C${x + 38} ${y} ${to.x - 38} ${to.y} ${to.x - 28} ${to.y}`);
  });
  return (
    <svg
      class="lab-graph"
      preserveAspectRatio="xMinYMid"
      aria-hidden="true"
      viewBox={`7 0 ${Math.max(2, columns.length) * cell.width - 14} ${height}`}
    >
      <path d={edges.join('')} />
      {graph.map(({ revision, value }) => {
        const { x, y } = points.get(revision)!;
        const word = value && nameOf(value);
        const isLeaf = !graph.some(({ parents }) => parents.includes(revision));
        return (
          <g key={revision} class={epochClass(colours.get(value))} data-leaf={isLeaf}>
            <title>{revision}</title>
            <rect x={x - 28} y={y - 10} width={56} height={20} rx={10} />
            <text x={x} y={y}>
              {word && textWidth(word) < 44 ? word : revision.slice(0, 5)}
            </text>
          </g>
        );
      })}
    </svg>
  );
}
