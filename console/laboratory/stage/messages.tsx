/** The messages in flight, on a canvas above the figures. */

import { effect } from '@preact/signals';
import { useLayoutEffect, useMemo, useRef } from 'preact/hooks';
import type { Arrow } from '../../diagram/chart.ts';
import { type Box, between, overlaps } from '../../diagram/plane.ts';
import type { Player } from '../theatre/player.ts';
import { isDark, wantsLessMotion } from './media.ts';
import { type Boxes, routeOf } from './routes.ts';
import { type Look, spritesOf } from './sprites.ts';

type Size = Pick<Box, 'width' | 'height'>;

interface MessagesProps {
  readonly player: Player;
  readonly boxes: Boxes;
  /** The canvas fills the room pixel for pixel. The floor lies in its middle, scaled by `zoom`. */
  readonly room: Size;
  readonly floor: Size;
  readonly zoom: number;
  /** Messages show only the last part of their labels. */
  readonly isTerse: boolean;
}

const lossPart = 0.5;

export function Messages({ player, boxes, room, floor, zoom, isTerse }: MessagesProps) {
  const density = zoom * devicePixelRatio;
  const [width, height] = [
    Math.round(room.width * devicePixelRatio),
    Math.round(room.height * devicePixelRatio),
  ];
  const canvas = useRef<HTMLCanvasElement>(null);
  const spriteOf = useMemo(
    () => spritesOf(document.querySelector('main')!, { density, isTerse }),
    [density, isTerse, isDark.value],
  );

  useLayoutEffect(() => {
    const element = canvas.current!;
    const pen = element.getContext('2d')!;
    let drawn: (Box & { readonly id: number })[] = [];
    const stop = effect(() => {
      pen.clearRect(0, 0, width, height);
      drawn = inFlight(player).map(({ arrow, part, look }) => {
        const sprite = spriteOf(arrow, look);
        const middle = between(...routeOf(boxes, arrow, arrow.weight === 'quiet' ? 0 : 12), part);
        const left = (middle.x - floor.width / 2) * density + (width - sprite.width) / 2;
        const x = Math.round(Math.max(0, Math.min(width - sprite.width, left)));
        const y = Math.round((middle.y - floor.height / 2) * density + (height - sprite.height) / 2);
        pen.drawImage(sprite, x, y);
        return { id: arrow.id, x, y, width: sprite.width, height: sprite.height };
      });
    });
    // The canvas lets clicks through to the figures, so their parent looks for a message first.
    const choose = (event: MouseEvent) => {
      const hit = drawn.findLast((box) => overlaps(box, fingerOf(element, event)));
      if (!hit || event.detail === 0 || (event.target as Element).closest('.icon')) return;
      event.stopPropagation();
      player.choose(hit.id);
    };
    const stage = element.parentElement!;
    stage.addEventListener('click', choose, true);
    return () => {
      stop();
      stage.removeEventListener('click', choose, true);
    };
  }, [player, boxes, spriteOf, width, height, density]);

  return <canvas ref={canvas} width={width} height={height} />;
}

/** The messages of this moment, each with the part of its way that lies behind it. The most important one is last. */
function inFlight(player: Player): { arrow: Arrow; part: number; look: Look }[] {
  const now = player.frameTime.value;
  const chosen = player.chosen.value;
  const { shareOf } = player.scale.value;
  // Heartbeats that jump would flicker.
  const isCalm = wantsLessMotion.value && player.isPlaying.value;
  const rank = ({ id, weight }: Arrow) =>
    id === chosen ? 3 : ['quiet', undefined, 'strong'].indexOf(weight);
  return player.chart.value.arrows
    .filter(({ at, endsAt, from, to }) => at <= now && now < endsAt && from !== to)
    .filter(({ weight }) => weight !== 'quiet' || !isCalm)
    .sort((left, right) => rank(left) - rank(right))
    .map((arrow) => {
      const start = shareOf(arrow.at);
      const exact = (shareOf(now) - start) / (shareOf(arrow.endsAt) - start || 1);
      const part = 0.1 + 0.8 * (wantsLessMotion.value ? Math.round(exact) : exact);
      if (arrow.isLost && part >= lossPart) return { arrow, part: lossPart, look: 'lost' };
      return { arrow, part, look: arrow.id === chosen ? 'chosen' : 'flying' };
    });
}

/** The surroundings of a click, in pixels of the canvas. */
function fingerOf(canvas: HTMLCanvasElement, { clientX, clientY }: MouseEvent): Box {
  const { left, top, width } = canvas.getBoundingClientRect();
  const ratio = canvas.width / width;
  return {
    x: (clientX - left - 5) * ratio,
    y: (clientY - top - 5) * ratio,
    width: 10 * ratio,
    height: 10 * ratio,
  };
}
