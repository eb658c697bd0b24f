/** The screen of a run: the stage, a panel beside it, the controls of time, and the diagram. */

import { useSignalEffect } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { dictionary } from '../../../examples/shared/language.ts';
import { SpaceTime } from '../../diagram/space-time.tsx';
import { useKeys } from './keys.ts';
import type { Player } from './player.ts';
import { Cursor, Transport } from './transport.tsx';
import './theatre.css';

const words = dictionary({
  en: { diagram: 'Space-time diagram. The list “Just now” has the same events.' },
  ko: { diagram: '시공간 다이어그램. 같은 사건을 ‘방금 일어난 일’ 목록에서도 볼 수 있습니다.' },
});

interface TheatreProps {
  readonly player: Player;
  readonly stage: ComponentChildren;
  readonly panel: ComponentChildren;
}

export function Theatre({ player, stage, panel }: TheatreProps) {
  const main = useRef<HTMLElement>(null);
  useKeys(player);
  // On a phone the person may have scrolled away from the stage, to answer or to act.
  useSignalEffect(() => {
    if (player.starts.value > 0) main.current?.querySelector('.lab-stage')?.scrollIntoView({ block: 'nearest' });
  });
  useEffect(() => () => player.pause(), [player]);
  return (
    <main class="lab lab-theatre" ref={main}>
      <Transport player={player} />
      <div class="lab-scene">{stage}</div>
      <div class="lab-panel">{panel}</div>
      <div class="lab-timeline">
        <SpaceTime
          chart={player.chart.value}
          scale={player.scale.value}
          label={words().diagram}
          chosen={player.chosen.value}
          namedUntil={player.secretFrom.value}
          onChoose={(id) => player.visit(id)}
          onSeek={(at) => player.seek(at)}
        >
          <Cursor player={player} />
          <Curtain player={player} />
        </SpaceTime>
      </div>
    </main>
  );
}

/** Hides the part of the diagram that would answer an open question. */
function Curtain({ player }: { player: Player }) {
  const at = player.secretFrom.value;
  if (at === undefined) return null;
  return (
    <div
      class="lab-cursor lab-curtain"
      aria-hidden="true"
      style={{ '--share': `${player.scale.value.shareOf(at) * 100}%` }}
    />
  );
}
