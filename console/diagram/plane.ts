/** The geometry of the diagram. Time runs to the right, and down where the page is narrow. */

import type { Chart } from './chart.ts';
import type { Scale } from './scale.ts';

export interface Point {
  readonly x: number;
  readonly y: number;
}

export interface Box extends Point {
  readonly width: number;
  readonly height: number;
}

export interface Plane {
  readonly isDown: boolean;
  readonly width: number;
  readonly height: number;
  /** The place at which the axis of time begins. */
  readonly timeStart: number;
  point(lane: string, at: number): Point;
  /** A stretch of time over all lanes. */
  across(span: { readonly from: number; readonly to: number }): Box;
}

const narrowWidthMax = 560;

export function planeOf(chart: Chart, scale: Scale, available: { width: number; laneGap: number }): Plane {
  const { width } = available;
  const isDown = width <= narrowWidthMax;
  const count = chart.lanes.length;
  const time = isDown
    ? { start: 40, length: Math.min(2_400, Math.max(520, scale.units * 18)) }
    : { start: 92, length: width - 112 };
  const space = isDown ? { start: 52, length: width - 56 } : { start: 0, length: count * available.laneGap + 22 };
  const margin = isDown ? 0 : 11;
  const lanes = new Map(
    chart.lanes.map(({ name }, index) => [name, margin + ((index + 0.5) / count) * (space.length - 2 * margin)]),
  );
  const along = (at: number) => time.start + scale.shareOf(at) * time.length;
  return {
    isDown,
    width,
    timeStart: time.start,
    height: 18 + (isDown ? time.start + time.length : space.start + space.length),
    point(lane, at) {
      const side = space.start + (lanes.get(lane) ?? (isDown ? space.length / 2 : 21));
      return isDown ? { x: side, y: along(at) } : { x: along(at), y: side };
    },
    across({ from, to }) {
      const [start, length] = [along(from), along(to) - along(from)];
      return isDown
        ? { x: space.start, y: start, width: space.length, height: length }
        : { x: start, y: space.start, width: length, height: space.length };
    },
  };
}

export function between(from: Point, to: Point, part: number): Point {
  return { x: from.x + (to.x - from.x) * part, y: from.y + (to.y - from.y) * part };
}

export function overlaps(one: Box, other: Box): boolean {
  return (
    one.x < other.x + other.width &&
    other.x < one.x + one.width &&
    one.y < other.y + other.height &&
    other.y < one.y + one.height
  );
}

export function shortened(text: string, lettersMax: number): string {
  const letters = [...text];
  return letters.length > lettersMax ? `${letters.slice(0, lettersMax - 1).join('')}…` : text;
}

/** An estimate for letters of 11 pixels. Hangul is about twice as wide as Latin. */
export function textWidth(text: string): number {
  return [...text].reduce((sum, letter) => sum + (letter > '\u1100' ? 11 : 6.4), 0);
}
