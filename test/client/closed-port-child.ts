/** A program of the client that runtimes/runtimes.test.ts runs under Bun and Deno. It prints the outcomes of its writes. */

import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { connect, type TercetError } from '../../src/sdk/client/client.ts';

const [closedUrl = '', nodeUrl = ''] = process.argv.slice(2);
const outcomeOf = (write: Promise<unknown>) =>
  write.then(
    () => 'done',
    (error: TercetError) => error.writeOutcome,
  );

// This server ends when it has got a write. The runtime then tries a new connection, and reports only that it was refused.
const dying = createServer((socket) =>
  socket.on('data', (request) => {
    if (String(request).startsWith('GET')) return void socket.write('HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}');
    dying.close();
    socket.destroy();
  }),
);
await once(dying.listen(0, '127.0.0.1'), 'listening');

/** A proxy that has a route only for the database. */
const withoutRoot: typeof fetch = async (url) =>
  String(url).endsWith('/') ? new Response('No route', { status: 503 }) : Response.json({ ok: true });

const outcomes = {
  closed: await Promise.all([
    outcomeOf(connect(closedUrl).deleteDatabase('doomed')),
    outcomeOf(connect(closedUrl).database('doomed').put({ _id: 'a' })),
  ]),
  nextAddress: await outcomeOf(connect([closedUrl, nodeUrl]).deleteDatabase('doomed')),
  withoutRoot: await outcomeOf(connect(nodeUrl, { fetch: withoutRoot, deadlineMs: 5_000 }).deleteDatabase('doomed')),
  broken: await outcomeOf(
    connect(`http://127.0.0.1:${(dying.address() as AddressInfo).port}`).deleteDatabase('doomed'),
  ),
};
process.stdout.write(JSON.stringify(outcomes), () => process.exit(0));
