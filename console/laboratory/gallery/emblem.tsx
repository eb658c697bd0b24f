/** A small picture of the decisive moment of each scenario. */

import { epochClass } from '../../diagram/epochs.ts';
import { between } from '../../diagram/plane.ts';

/** Three or four places, and the pairs of them that are joined. */
const forms = {
  fan: {
    points: [
      [48, 50],
      [150, 22],
      [150, 78],
    ],
    pairs: [
      [0, 1],
      [0, 2],
      [1, 2],
    ],
  },
  row: {
    points: [
      [24, 50],
      [100, 50],
      [176, 50],
    ],
    pairs: [
      [0, 1],
      [1, 2],
    ],
  },
  pair: {
    points: [
      [40, 50],
      [160, 50],
    ],
    pairs: [[0, 1]],
  },
  ring: {
    points: [
      [100, 20],
      [48, 76],
      [152, 76],
    ],
    pairs: [
      [0, 1],
      [0, 2],
      [1, 2],
    ],
  },
  merge: {
    points: [
      [28, 50],
      [100, 22],
      [100, 78],
      [172, 50],
    ],
    pairs: [
      [0, 1],
      [0, 2],
      [1, 3],
      [2, 3],
    ],
  },
} as const;

/** A place is a sign and the number of its colour. A line carries a message (>), is cut (x), slow (~), idle (-) or absent. */
const emblems: Readonly<Record<string, readonly [form: keyof typeof forms, places: string, lines: string]>> = {
  'three-copies': ['fan', '★1 ●1 ●1', '>>'],
  'one-dies': ['fan', '★1 ●1 ✕0', '>~'],
  'copy-nearby': ['pair', '★1 ●1', '~'],
  'wait-for-all': ['fan', '…1 ✓1 ✕0', '>>'],
  'wait-for-nobody': ['fan', '✓1 ?0 ?0', '>>'],
  'wait-for-some': ['fan', '✓1 ✓1 …0', '>~'],
  'own-writes': ['row', 'B2 ✎0 A1', '>>'],
  'wavering-reads': ['row', '1:02 ?0 0:01', '>>'],
  'follower-returns': ['fan', '★1 ●1 ↻0', '->'],
  'new-follower': ['fan', '★1 ●1 +0', '->'],
  'leader-dies': ['fan', '✕0 ▲2 ●2', '~~>'],
  'leader-cut-off': ['fan', '★1 ★2 ●2', 'xx>'],
  'sleeping-leader': ['fan', 'zZ1 ★2 ●2', '~~>'],
  'appointed-leader': ['fan', '✕0 ?1 ?1', '~~-'],
  'no-backup': ['fan', '???2 ???2 ???2', '>>'],
  'silent-damage': ['fan', '≠2 =1 =1', '--'],
  'two-datacenters': ['pair', 'A2 B3', 'x'],
  'calendar-on-a-plane': ['row', '✈\uFE0E2 ★0 ✎3', 'x>'],
  'wiki-for-two': ['merge', '¶1 A2 B3 AB4', '----'],
  'lost-vote': ['merge', '31 +12 +13 ?4', '----'],
  'add-never-change': ['fan', '11 2a2 2b3', '--'],
  topologies: ['merge', '●1 ●1 ●1 ●1', '>>>>'],
  'versions-6-and-7': ['ring', '72 72 61', '->-'],
  'what-nobody-reads': ['ring', '72 72 61', '-~~'],
  'no-order': ['ring', '?0 A2 B3', '>>-'],
  'no-failover': ['ring', '✕0 ✓1 ✓1', '~~>'],
  'n-r-w': ['row', 'W1 N3 R2', '--'],
  'sloppy-quorum': ['fan', '✓2 ●1 ✉\uFE0E2', 'x>'],
  'consistent-prefix': ['pair', '?!1 !2', '>'],
  'only-a-cut-asks': ['fan', '?2 ●1 ●1', 'xx-'],
};

export function Emblem({ scenario }: { scenario: string }) {
  const [form, places, lines] = emblems[scenario] ?? ['ring', '●1 ●1 ●1', '>>>'];
  const points = forms[form].points.map(([x, y]) => ({ x, y }));
  return (
    <svg class="lab-emblem" viewBox="0 0 200 100" aria-hidden="true">
      {forms[form].pairs.slice(0, lines.length).map((pair, index) => {
        const [from, to] = [points[pair[0]]!, points[pair[1]]!];
        const { x, y } = between(from, to, 0.5);
        return (
          <g key={pair} data-line={lines[index]}>
            <line x1={from.x} y1={from.y} x2={to.x} y2={to.y} />
            {lines[index] === '>' && <circle cx={x} cy={y} r={3} />}
            {lines[index] === 'x' && <path d={`M${x - 5} ${y - 5}l10 10m0 -10l-10 10`} />}
          </g>
        );
      })}
      {places.split(' ').map((place, index) => {
        const point = points[index]!;
        return (
          <g key={point} class={epochClass(Number(place.at(-1)))}>
            <rect x={point.x - 19} y={point.y - 15} width={38} height={30} rx={9} />
            <text {...point}>{place.slice(0, -1)}</text>
          </g>
        );
      })}
    </svg>
  );
}
