import { type Box, between, type Point } from '../../diagram/plane.ts';

/** The boxes of the figures by their names. */
export type Boxes = ReadonlyMap<string, Box>;

const middleOf = ({ x, y, width, height }: Box): Point => ({ x: x + width / 2, y: y + height / 2 });

/** The way from the edge of one figure to the edge of another. `aside` keeps to the right, so that opposite messages pass. */
export function routeOf(boxes: Boxes, ends: { from: string; to: string }, aside = 0): [Point, Point] {
  const [one, other] = [boxes.get(ends.from)!, boxes.get(ends.to)!];
  const [start, end] = [middleOf(one), middleOf(other)];
  const [across, down] = [end.x - start.x, end.y - start.y];
  const shift = aside / (Math.hypot(across, down) || 1);
  const inside = ({ width, height }: Box) =>
    Math.min(0.5, width / 2 / Math.abs(across), height / 2 / Math.abs(down));
  const at = (part: number) => {
    const { x, y } = between(start, end, part);
    return { x: x - down * shift, y: y + across * shift };
  };
  return [at(inside(one)), at(1 - inside(other))];
}
