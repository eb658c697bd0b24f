/** The messages in flight, on a canvas above the figures. */

import { effect } from '@preact/signals';
import { useLayoutEffect, useMemo, useRef } from 'preact/hooks';
import type { Arrow } from '../../diagram/chart.ts';
import { type Box, overlaps } from '../../diagram/plane.ts';
import type { Player } from '../theatre/player.ts';
import { freePlace } from './free-place.ts';
import { isDark, wantsLessMotion } from './media.ts';
import { along, type Routes } from './routes.ts';
import { type Look, spritesOf } from './sprites.ts';

type Size = Pick<Box, 'width' | 'height'>;

interface MessagesProps {
  readonly player: Player;
  readonly routes: Routes;
  /** The parts of the floor that have words on them. */
  readonly taken: readonly Box[];
  /** The canvas fills the room pixel for pixel. The floor lies in its middle, scaled by `zoom`. */
  readonly viewport: Size;
  readonly floor: Size;
  readonly zoom: number;
  /** Messages show only the last part of their labels. */
  readonly isTerse: boolean;
}

const lossPart = 0.5;
/** How far a label may leave its way, in units of the floor. */
const reach = 72;

export function Messages({ player, routes, taken, viewport, floor, zoom, isTerse }: MessagesProps) {
  const density = zoom * devicePixelRatio;
  const [width, height] = [
    Math.round(viewport.width * devicePixelRatio),
    Math.round(viewport.height * devicePixelRatio),
  ];
  const canvas = useRef<HTMLCanvasElement>(null);
  const spriteOf = useMemo(
    () => spritesOf(document.querySelector('main')!, { density, isTerse }),
    [density, isTerse, isDark.value],
  );

  useLayoutEffect(() => {
    const element = canvas.current!;
    const pen = element.getContext('2d')!;
    let drawn: (Box & { readonly id: number; readonly sprite: HTMLCanvasElement })[] = [];
    const onCanvas = (box: Box): Box => ({
      x: (box.x - floor.width / 2) * density + width / 2,
      y: (box.y - floor.height / 2) * density + height / 2,
      width: box.width * density,
      height: box.height * density,
    });
    const stop = effect(() => {
      // Labels that dodged in flight would jump about, so they make room only while the picture stands still.
      const isStill = !player.isPlaying.value || player.restMs.value > 0;
      const covered = taken.map(onCanvas);
      drawn = inFlight(player).map(({ arrow, part, look }) => {
        const point = along(routes(arrow), part, arrow.weight === 'quiet' ? 0 : 12);
        const middle = onCanvas({ ...point, width: 0, height: 0 });
        const placed = (sprite: HTMLCanvasElement) => ({
          id: arrow.id,
          sprite,
          x: Math.round(Math.max(0, Math.min(width - sprite.width, middle.x - sprite.width / 2))),
          y: Math.round(middle.y - sprite.height / 2),
          width: sprite.width,
          height: sprite.height,
        });
        const label = placed(spriteOf(arrow, look));
        if (!isStill || (arrow.weight === 'quiet' && look !== 'chosen')) return label;
        const free = freePlace(label, { width, height }, covered, reach * density);
        if (free) covered.push(free);
        if (free || look === 'chosen') return { ...label, ...free };
        return placed(spriteOf({ ...arrow, weight: 'quiet' }, look));
      });
      pen.clearRect(0, 0, width, height);
      for (const { sprite, x, y } of drawn.toReversed()) pen.drawImage(sprite, x, y);
    });
    // The canvas lets clicks through to the figures, so their parent looks for a message first.
    const choose = (event: MouseEvent) => {
      const hit = drawn.find((box) => overlaps(box, fingerOf(element, event)));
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
  }, [player, routes, taken, spriteOf, width, height, density]);

  return <canvas ref={canvas} width={width} height={height} />;
}

/** The messages of this moment, each with the part of its way that lies behind it. The most important one is first. */
function inFlight(player: Player): { arrow: Arrow; part: number; look: Look }[] {
  const now = player.frameTime.value;
  const chosen = player.chosen.value;
  const { shareOf } = player.scale.value;
  // Heartbeats that jump would flicker.
  const isCalm = wantsLessMotion.value && player.isPlaying.value;
  const rank = ({ id, weight }: Arrow) => (id === chosen ? 3 : ['quiet', undefined, 'strong'].indexOf(weight));
  return player.chart.value.arrows
    .filter(({ at, endsAt, from, to }) => at <= now && now < endsAt && from !== to)
    .filter(({ weight }) => weight !== 'quiet' || !isCalm)
    .sort((left, right) => rank(right) - rank(left))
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
