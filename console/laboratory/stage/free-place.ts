import { type Box, overlaps } from '../../diagram/plane.ts';

const steps = 12;

/** All shifts within a circle of radius 1, the shortest first. */
const shifts = Array.from({ length: (2 * steps + 1) ** 2 }, (_, index) => ({
  x: (index % (2 * steps + 1)) / steps - 1,
  y: Math.floor(index / (2 * steps + 1)) / steps - 1,
}))
  .filter(({ x, y }) => Math.hypot(x, y) <= 1)
  .sort((left, right) => Math.hypot(left.x, left.y) - Math.hypot(right.x, right.y));

/** The nearest place within reach at which a box lies inside the room, and covers none of the others. */
export function freePlace(
  box: Box,
  bounds: Pick<Box, 'width' | 'height'>,
  taken: readonly Box[],
  reach: number,
): Box | undefined {
  return shifts
    .map(({ x, y }) => ({ ...box, x: Math.round(box.x + x * reach), y: Math.round(box.y + y * reach) }))
    .filter(({ x, y }) => x >= 0 && y >= 0 && x + box.width <= bounds.width && y + box.height <= bounds.height)
    .find((moved) => !taken.some((other) => overlaps(moved, other)));
}
