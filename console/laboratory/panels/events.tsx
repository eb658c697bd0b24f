/** Events as lists of buttons: the latest ones, and the causes of the chosen one. */

import { useComputed, useSignal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { dictionary } from '../../../examples/shared/language.ts';
import { type Arrow, causesOf, type Mark } from '../../diagram/chart.ts';
import { countUpTo } from '../../diagram/scale.ts';
import type { Player } from '../theatre/player.ts';
import { clockText } from '../theatre/transport.tsx';
import './panels.css';

const words = dictionary({
  en: {
    justNow: 'Just now',
    routine: 'with heartbeats and states',
    causes: 'How it came about',
    lost: 'lost',
    nothing: 'Nothing yet. Press Play.',
    invitation: 'Choose a message, an answer or the data of a node. This panel then leads back to its first cause.',
    more: (count: number) => `${count} more steps`,
  },
  ko: {
    justNow: '방금 일어난 일',
    routine: '하트비트와 상태도 보기',
    causes: '여기까지 온 과정',
    lost: '유실',
    nothing: '아직 없습니다. 재생을 눌러 보세요.',
    invitation: '메시지나 응답, 노드의 데이터를 눌러 보세요. 맨 처음 원인까지 거슬러 올라가 보여 줍니다.',
    more: (count: number) => `${count}단계 더 보기`,
  },
});

const recentCount = 5;
const recentCountStopped = 40;
const causesCount = 20;

export function JustNow({ player }: { player: Player }) {
  const isWhole = useSignal(false);
  const events = useComputed(() => (isWhole.value ? player.allEvents : player.events).value);
  const count = useComputed(() => countUpTo(events.value, player.time.value, ({ at }) => at)).value;
  const first = Math.max(0, count - (player.isPlaying.value ? recentCount : recentCountStopped));
  return (
    <section class="lab-recent" aria-label={words().justNow}>
      <header>
        <h2>{words().justNow}</h2>
        <label class="check">
          <input
            type="checkbox"
            onChange={({ currentTarget }) => {
              isWhole.value = currentTarget.checked;
            }}
          />
          <small>{words().routine}</small>
        </label>
      </header>
      <ol>
        {count === 0 && <li class="quiet">{words().nothing}</li>}
        {events.value
          .slice(first, count)
          .reverse()
          .map((event) => (
            <Row key={event.id} player={player} event={event} onClick={() => player.choose(event.id)} />
          ))}
      </ol>
    </section>
  );
}

export function Why({ player, details }: { player: Player; details?: (id: number) => ComponentChildren }) {
  const heading = useRef<HTMLHeadingElement>(null);
  const [shown, setShown] = useState(causesCount);
  // The chain stays whole while the person walks along it.
  const last = useRef<number | undefined>(undefined);
  const isChosen = ({ id }: Arrow | Mark) => id === player.chosen.value;
  if (!causesOf(player.chart.value, last.current).some(isChosen)) last.current = player.chosen.value;
  const chain = causesOf(player.chart.value, last.current);
  const chosen = chain.find(isChosen);
  useLayoutEffect(() => heading.current?.focus(), [last.current]);
  if (!chosen) return <p class="quiet">{words().invitation}</p>;
  const hidden = Math.max(0, chain.length - 1 - shown);
  const row = (event: Arrow | Mark) => (
    <Row key={event.id} player={player} event={event} onClick={() => player.visit(event.id)} />
  );
  return (
    <>
      <h2 class="lab-subject lab-title" ref={heading} tabIndex={-1}>
        <small>{placesText(player, chosen)}</small> {chosen.label}
      </h2>
      {details?.(chosen.id)}
      <h3>{words().causes}</h3>
      <ol class="lab-causes" aria-label={words().causes}>
        {row(chain[0]!)}
        {hidden > 0 && (
          <li>
            <button type="button" class="plain" onClick={() => setShown(chain.length)}>
              {words().more(hidden)}
            </button>
          </li>
        )}
        {chain.slice(1 + hidden).map(row)}
      </ol>
    </>
  );
}

function Row({ player, event, onClick }: { player: Player; event: Arrow | Mark; onClick: () => void }) {
  return (
    <li>
      <button type="button" class="plain lab-event" aria-current={player.chosen.value === event.id} onClick={onClick}>
        <small>{clockText(player, event.at)}</small>{' '}
        <span>
          <b>{placesText(player, event)}</b> {event.label}{' '}
          {'isLost' in event && event.isLost && <span class="error">✕ {words().lost}</span>}
        </span>
      </button>
    </li>
  );
}

function placesText(player: Player, event: Arrow | Mark): string {
  const names = 'lane' in event ? [event.lane] : [event.from, event.to];
  return names.map((name) => player.chart.value.lanes.find((lane) => lane.name === name)?.label).join(' → ');
}
