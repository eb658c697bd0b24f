import { expect, it, vi } from 'vitest';
import { routeLeaderlessRequest } from './leaderless.ts';

it.each([
  ['in two segments', ['_design', 'app']],
  ['with an encoded slash', ['_design/app']],
  ['with an encoded slash and an attachment', ['_design/app', 'logo.png']],
])('reads a design document by quorum when the path names it %s', async (_how, path) => {
  const placement = { isOwner: true, isCaughtUp: true, settings: { n: 3, r: 2 } };
  const read = vi.fn(async () => ({ from: ['n1', 'n2'], n: 3 }));
  const services = {
    node: { name: 'n1' },
    databases: { get: () => ({ place: 0 }) },
    leaderless: { placementOf: () => placement, read },
  };
  const exchange = { method: 'GET', segments: ['carts', ...path], query: new Map(), services };
  await routeLeaderlessRequest(exchange as never, { removal: () => undefined } as never, 'read');
  expect(read).toHaveBeenCalledWith('carts', '_design/app', {});
});
