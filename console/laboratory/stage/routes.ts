/** The ways between figures. A way bends around a third figure, because a line that passes behind one seems to end there. */

import { type Box, between, type Point } from '../../diagram/plane.ts';

/** The boxes of the figures by their names. */
export type Boxes = ReadonlyMap<string, Box>;

/** The points of a way, from the edge of one figure to the edge of another. */
export type Route = readonly Point[];
export type Routes = (ends: { from: string; to: string }) => Route;

/** A point of a way, and the direction of the way there. */
export type Spot = Point & { readonly angle: number };

/** The distance at which a way passes a corner. */
const berth = 14;
const symbolClearance = 24;

const middleOf = ({ x, y, width, height }: Box): Point => ({ x: x + width / 2, y: y + height / 2 });
const distance = (one: Point, other: Point) => Math.hypot(other.x - one.x, other.y - one.y);
const legsOf = (route: Route) => route.slice(1).map((end, index) => [route[index]!, end] as const);
const lengthOf = (route: Route) => legsOf(route).reduce((sum, leg) => sum + distance(...leg), 0);

/** Each way is searched once, because messages ask for theirs in every frame. */
export function routesOf(boxes: Boxes, floorWidth: number): Routes {
  const known = new Map<string, Route>();
  return ({ from, to }) => {
    if (!known.has(`${from}>${to}`)) {
      const route = routeOf(boxes.get(from)!, boxes.get(to)!, [...boxes.values()], floorWidth);
      known.set(`${from}>${to}`, route).set(`${to}>${from}`, route.toReversed());
    }
    return known.get(`${from}>${to}`)!;
  };
}

/** The shortest free way with at most two bends. Without a free way, the line is straight. */
function routeOf(one: Box, other: Box, all: readonly Box[], floorWidth: number): Route {
  const others = all.filter((box) => box !== one && box !== other);
  const by = (...bends: Point[]) => [
    edgeOf(one, bends[0] ?? middleOf(other)),
    ...bends,
    edgeOf(other, bends.at(-1) ?? middleOf(one)),
  ];
  const isFree = (route: Route) => !legsOf(route).some((leg) => others.some((box) => crosses(...leg, box)));
  if (isFree(by())) return by();
  const corners = others.flatMap(cornersOf).filter(({ x }) => x > 0 && x < floorWidth);
  const detours = corners.flatMap((first) => corners.map((next) => (next === first ? by(first) : by(first, next))));
  return detours.filter(isFree).sort((left, right) => lengthOf(left) - lengthOf(right))[0] ?? by();
}

function cornersOf({ x, y, width, height }: Box): Point[] {
  return [x - berth, x + width + berth].flatMap((x) => [y - berth, y + height + berth].map((y) => ({ x, y })));
}

function edgeOf(box: Box, towards: Point): Point {
  const middle = middleOf(box);
  const [across, down] = [Math.abs(towards.x - middle.x), Math.abs(towards.y - middle.y)];
  return between(middle, towards, Math.min(1, box.width / 2 / across, box.height / 2 / down));
}

/** The parts of the line that lie between the sides of the box, and between its top and bottom, have a point in common. */
function crosses(start: Point, end: Point, { x, y, width, height }: Box): boolean {
  const across = [x, x + width].map((side) => (side - start.x) / (end.x - start.x));
  const down = [y, y + height].map((side) => (side - start.y) / (end.y - start.y));
  return Math.max(0, Math.min(...across), Math.min(...down)) < Math.min(1, Math.max(...across), Math.max(...down));
}

/** The point after a part of the way. `aside` keeps to the right, so that opposite messages pass. */
export function along(route: Route, part: number, aside = 0): Spot {
  let [rest, index] = [part * lengthOf(route), 0];
  for (; index < route.length - 2 && rest > distance(route[index]!, route[index + 1]!); index++)
    rest -= distance(route[index]!, route[index + 1]!);
  const [start, end] = [route[index]!, route[index + 1]!];
  const { x, y } = between(start, end, rest / (distance(start, end) || 1));
  const angle = Math.atan2(end.y - start.y, end.x - start.x);
  return { x: x - Math.sin(angle) * aside, y: y + Math.cos(angle) * aside, angle };
}

/** A place near the middle of each marked way. It keeps off the earlier marks, and as far as it can off the other ways. */
export function placeCutSymbols(cutRoutes: readonly Route[], all: readonly Route[]): Map<Route, Spot> {
  const places = new Map<Route, Spot>();
  for (const route of cutRoutes) {
    const legs = all.filter((other) => other !== route).flatMap(legsOf);
    const clearanceAt = (point: Point) =>
      [...places.values()].some((symbol) => distance(symbol, point) < symbolClearance)
        ? -1
        : Math.min(symbolClearance, ...legs.map((leg) => distanceToLeg(point, ...leg)));
    const spots = [0.5, 0.42, 0.58, 0.34, 0.66, 0.26, 0.74].map((part) => along(route, part));
    places.set(
      route,
      spots.reduce((best, spot) => (clearanceAt(spot) > clearanceAt(best) ? spot : best)),
    );
  }
  return places;
}

function distanceToLeg(point: Point, start: Point, end: Point): number {
  const product = (point.x - start.x) * (end.x - start.x) + (point.y - start.y) * (end.y - start.y);
  const part = product / (distance(start, end) ** 2 || 1);
  return distance(point, between(start, end, Math.max(0, Math.min(1, part))));
}
