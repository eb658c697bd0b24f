/** The words in the diagram. Each takes the first free place near its subject, and a word without a place is left out. */

import type { Arrow, Band, Chart, Mark } from './chart.ts';
import { type Box, between, overlaps, type Plane, type Point, shortened, textWidth } from './plane.ts';
import { durationText, type Scale } from './scale.ts';

interface Caption {
  readonly text: string;
  readonly kind: 'time' | 'event';
  readonly places: readonly Point[];
}

const lettersMax = 32;

export function placeCaptions(plane: Plane, captions: readonly Caption[], taken: readonly Box[]): (Caption & Box)[] {
  const placed: (Caption & Box)[] = [];
  // Words keep off the names of the lanes.
  const leftMin = plane.isDown ? 0 : plane.timeStart - 8;
  for (const caption of captions) {
    const width = textWidth(caption.text) + 10;
    const free = caption.places
      .map(({ x, y }) => {
        const left = Math.max(leftMin, Math.min(plane.width - width, x - width / 2));
        return { x: left, y: y - 6, width, height: 12 };
      })
      .find((box) => ![...taken, ...placed].some((other) => overlaps(box, other)));
    if (free) placed.push({ ...caption, ...free });
  }
  return placed;
}

/** The place of the words on a band. Undefined: the band is too thin or too short for them. */
export function bandLabelBox(plane: Plane, band: Band): Box | undefined {
  const [from, to] = [plane.point(band.lane, band.from), plane.point(band.lane, band.to)];
  const length = textWidth(band.label ?? '');
  const isWide = ['leads', 'holds', 'off'].includes(band.kind);
  if (!isWide || length + 12 >= to.x - from.x + to.y - from.y) return undefined;
  // The letters on a band are bold, and so wider than the estimate.
  const boldLength = 1.1 * length;
  return plane.isDown
    ? { x: from.x - 6, y: from.y + 8, width: 12, height: boldLength }
    : { x: from.x + 8, y: from.y - 6, width: boldLength, height: 12 };
}

/** The marks of people's requests and answers, which no words may cover. Where time runs down, words need the room of the lanes. */
export function personMarkBoxes(plane: Plane, { lanes, marks }: Chart): Box[] {
  const people = lanes.filter(({ isPerson }) => isPerson).map(({ name }) => name);
  return marks
    .filter(({ lane, weight }) => !plane.isDown && weight !== 'quiet' && people.includes(lane))
    .map(({ lane, at }) => plane.point(lane, at))
    .map(({ x, y }) => ({ x: x - 5, y: y - 5, width: 10, height: 10 }));
}

export function eventCaption(plane: Plane, event: Arrow | Mark): Caption {
  const caption = { text: shortened(event.label, lettersMax), kind: 'event' } as const;
  if ('lane' in event) {
    const { x, y } = plane.point(event.lane, event.at);
    // The words stand before their mark, where the cursor has uncovered them, and on the side that has fewer lines.
    const before = plane.isDown ? x : x - textWidth(caption.text) / 2;
    const shifts = !plane.isDown && y > plane.height / 2 ? [14, -14] : [-14, 14];
    return {
      ...caption,
      places: [before, 2 * x - before].flatMap((middle) => shifts.map((shift) => ({ x: middle, y: y + shift }))),
    };
  }
  const [from, to] = [plane.point(event.from, event.at), plane.point(event.to, event.endsAt)];
  return { ...caption, places: [0.5, 0.75, 0.25].map((part) => between(from, to, part)) };
}

/** The lengths of the folds until a time, the longest first. A plus tells them from the times that an axis without folds shows. */
export function timeCaptions(plane: Plane, chart: Chart, scale: Scale, until: number): Caption[] {
  const sign = scale.folds.length > 0 ? '+' : '';
  const ticks = [0, 0.25, 0.5, 0.75, 1].map(scale.timeOf);
  const spans =
    scale.folds.length > 0
      ? scale.folds.map((fold) => ({ ...fold, length: fold.to - fold.from }))
      : ticks.map((at) => ({ from: at, to: at, length: at - chart.from }));
  return spans
    .filter(({ to }) => to <= until)
    .sort((left, right) => right.length - left.length)
    .map((span) => {
      const { x, y, width, height } = plane.across(span);
      const place = plane.isDown ? { x: x / 2, y: y + height / 2 } : { x: x + width / 2, y: y + height + 9 };
      return { text: sign + durationText(span.length), kind: 'time', places: [place] };
    });
}
