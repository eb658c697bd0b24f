/** The headline figures, and their picture: one panel of bars for each, with Tercet beside its peers. */

import { manyCallers } from '../programs/rows.ts';
import type { Work } from '../programs/works.ts';
import type { RowId } from '../rows.ts';
import { type Figures, formatFigure } from './figures.ts';

interface Headline {
  readonly title: string;
  readonly scale: string;
  /** All these rows have the same figure of Tercet. */
  readonly peers: readonly (readonly [name: string, row: RowId])[];
}

const ofPrograms = (title: string, work: Work, callers: number): Headline => ({
  title,
  scale: 'calls per second, more is better',
  peers: [
    ['MongoDB', `programs-${work}-${callers}-mongodb`],
    ['PostgreSQL', `programs-${work}-${callers}-postgres`],
  ],
});

const headlines: readonly Headline[] = [
  ofPrograms(`Adding a document, ${manyCallers} callers`, 'add', manyCallers),
  ofPrograms(`A query of 20 rows, ${manyCallers} callers`, 'find', manyCallers),
  ofPrograms('Reading a document, one caller', 'get', 1),
  {
    title: 'Writes on 64 raw connections',
    scale: 'requests per second, more is better',
    peers: [
      ['etcd', 'three-put-64-etcd-grpc'],
      ['CouchDB', 'three-put-64-couchdb'],
    ],
  },
  {
    title: 'Pause in writes when the leader is killed',
    scale: 'milliseconds, less is better',
    peers: [['etcd', 'three-gap-killed-etcd-http']],
  },
  {
    title: "A browser's first sync of 10,000 documents",
    scale: 'milliseconds, less is better',
    peers: [['PouchDB', 'device-first']],
  },
];

const panel = { width: 390, height: 144, barsLeft: 100, barWidthMax: 225, barsTop: 56, barPitch: 26 };
const [width, height] = [2 * panel.width, 3 * panel.height - 12];

// The picture brings its own background, because a page's theme may differ from the system's.
const style = `.page{fill:#fff}text{fill:#1f2328}.scale{fill:#59636e}.tercet{fill:#0969da}.peer{fill:#818b98}
@media(prefers-color-scheme:dark){.page{fill:#151b23}text{fill:#f0f6fc}.scale{fill:#b0b9c4}.tercet{fill:#4493f8}}`;

function barsOf(figures: Figures, { peers }: Headline): (readonly [name: string, value: number])[] {
  return [
    ['Tercet', figures.summary(peers[0]![1], 'tercet').median],
    ...peers.map(([name, row]) => [name, figures.summary(row, 'peer').median] as const),
  ];
}

function drawPanel(figures: Figures, headline: Headline, at: number): string {
  const bars = barsOf(figures, headline);
  const longest = Math.max(...bars.map(([, value]) => value));
  const drawn = bars.map(([name, value], line) => {
    const [top, length] = [panel.barsTop + line * panel.barPitch, Math.ceil((panel.barWidthMax * value) / longest)];
    return [
      `<text x="16" y="${top + 14}">${name}</text>`,
      `<rect class="${line === 0 ? 'tercet' : 'peer'}" x="${panel.barsLeft}" y="${top}" width="${length}" height="18"/>`,
      `<text x="${panel.barsLeft + length + 6}" y="${top + 14}">${formatFigure(value)}</text>`,
    ].join('');
  });
  return `<g transform="translate(${(at % 2) * panel.width} ${Math.floor(at / 2) * panel.height})">
<text x="16" y="26" font-weight="bold">${headline.title}</text><text class="scale" x="16" y="44">${headline.scale}</text>
${drawn.join('\n')}
</g>`;
}

export function drawPicture(figures: Figures): string {
  return `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 ${width} ${height}" font-family="sans-serif" font-size="13">
<title>Tercet beside MongoDB, PostgreSQL, etcd, CouchDB and PouchDB</title>
<style>${style}</style>
<rect class="page" width="${width}" height="${height}" rx="6"/>
${headlines.map((headline, at) => drawPanel(figures, headline, at)).join('\n')}
</svg>
`;
}
