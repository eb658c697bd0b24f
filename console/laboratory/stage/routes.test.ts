import { expect, it } from 'vitest';
import { overlaps } from '../../diagram/plane.ts';
import { along, placeCutSymbols, routesOf } from './routes.ts';

const box = (x: number, y: number) => ({ x, y, width: 100, height: 60 });

it('leads around a figure in between, on the floor, and by the same way back', () => {
  const boxes = new Map(Object.entries({ top: box(0, 0), middle: box(0, 100), bottom: box(0, 200) }));
  const routes = routesOf(boxes, 400);
  const route = routes({ from: 'bottom', to: 'top' });
  const points = Array.from({ length: 51 }, (_, step) => ({
    ...along(route, step / 50),
    width: 1,
    height: 1,
  }));
  expect(points.filter((point) => point.x < 0 || overlaps(point, boxes.get('middle')!))).toEqual([]);
  expect(routes({ from: 'top', to: 'bottom' })).toEqual(route.toReversed());
  expect(routes({ from: 'top', to: 'middle' })).toEqual([
    { x: 50, y: 60 },
    { x: 50, y: 100 },
  ]);
});

it('keeps the mark of a cut off the line that crosses its middle', () => {
  const down = [0, 200].map((y) => ({ x: 100, y }));
  const across = [0, 200].map((x) => ({ x, y: 100 }));
  expect(placeCutSymbols([down], [down]).get(down)).toMatchObject({ x: 100, y: 100 });
  expect(Math.abs(placeCutSymbols([down], [down, across]).get(down)!.y - 100)).toBeGreaterThan(20);
});
