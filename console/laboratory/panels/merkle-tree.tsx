/** The hash tree of anti-entropy, as far as two replicas have gone down it. */

import { dictionary } from '../../../examples/shared/language.ts';
import { merkleTreeFanOut } from '../../../src/core/leaderless/merkle-buckets.ts';
import { type Comparison, levels } from '../experiment/comparison.ts';
import { listOf } from '../experiment/names.ts';
import type { Player } from '../theatre/player.ts';
import { clockText } from '../theatre/transport.tsx';

const words = dictionary({
  en: {
    title: (from: string, to: string) => `Merkle trees of ${from} and ${to}`,
    root: 'root ≠',
    key: '≠ sums differ, = equal, blank: no documents.',
    level: (level: number) => `The descent is at level ${level} of ${levels}.`,
    found: (documents: string) => `Found in 65,536 buckets: ${documents}`,
  },
  ko: {
    title: (from: string, to: string) => `${from}, ${to}의 머클 트리`,
    root: '루트 ≠',
    key: '≠ 요약값 다름, = 같음, 빈칸은 문서 없음.',
    level: (level: number) => `${levels}단계 중 ${level}단계까지 내려왔습니다.`,
    found: (documents: string) => `버킷 65,536개에서 찾은 문서: ${documents}`,
  },
});

const [cell, rowHeight] = [20, 29];
const width = merkleTreeFanOut * cell;
const signs = { differs: '≠', equal: '=', empty: '' };

export function MerkleTreePanel({ player, comparison }: { player: Player; comparison: Comparison }) {
  const { at, documents, from, rows, to } = comparison;
  const title = words().title(from, to);
  const middles = [width / 2, ...rows.map((row) => (row.indexOf('differs') + 0.5) * cell)];
  return (
    <section class="lab-tools lab-tree" aria-label={title}>
      <h2>
        {title} · {clockText(player, at)}
      </h2>
      <svg aria-hidden="true" viewBox={`0 0 ${width} ${levels * rowHeight + cell}`}>
        {rows.map((row, level) => (
          <g key={level} transform={`translate(0 ${(level + 1) * rowHeight})`}>
            <path
              d={row.map((_, child) => `M${middles[level]} ${cell - 3 - rowHeight}L${(child + 0.5) * cell} 1`).join('')}
            />
            {row.map((kind, child) => (
              <Part key={child} kind={kind} x={(child + 0.5) * cell} width={cell - 3} text={signs[kind]} />
            ))}
          </g>
        ))}
        <Part kind="differs" x={width / 2} width={56} text={words().root} />
      </svg>
      <p>
        <b>{rows.length < levels ? words().level(rows.length) : words().found(listOf(documents))}</b>
        <small>{words().key}</small>
      </p>
    </section>
  );
}

function Part({ kind, x, width, text }: { kind: string; x: number; width: number; text: string }) {
  return (
    <g data-part={kind}>
      <rect x={x - width / 2} y={1} width={width} height={cell - 4} rx={4} />
      <text x={x} y={cell / 2 - 1}>
        {text}
      </text>
    </g>
  );
}
