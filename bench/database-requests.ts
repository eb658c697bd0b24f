/** The requests that prepare and check a measurement, and single ones that are timed. Load goes through the load client. */

import { type HostAndPort, HttpConnection, requestText } from './http-connection.ts';
import type { LoadResult } from './load-client.ts';
import { load } from './processes.ts';
import { median } from './rows.ts';
import type { RunningNode } from './systems.ts';

export const database = 'bench';
export const defaultDatabase = 'bench-default';

export async function requestJson(address: string, method = 'GET', body?: unknown): Promise<unknown> {
  const url = new URL(address);
  const { password, username } = url;
  [url.username, url.password] = ['', ''];
  const signature = `Basic ${Buffer.from(`${username}:${password}`).toString('base64')}`;
  const response = await fetch(url, {
    method,
    ...(body !== undefined && { body: JSON.stringify(body) }),
    headers: {
      // Minutes may pass until the next request, and a server closes idle connections.
      Connection: 'close',
      ...(body !== undefined && { 'Content-Type': 'application/json' }),
      ...(username !== '' && { Authorization: signature }),
    },
    signal: AbortSignal.timeout(600_000),
  });
  const text = await response.text();
  if (!response.ok) throw new Error(`${method} ${url.href} was answered ${response.status}: ${text.slice(0, 500)}`);
  return JSON.parse(text) as unknown;
}

/** For what the local store does with a write: multi-leader, for systems that know the word. */
export async function createDatabase(node: RunningNode): Promise<void> {
  await requestJson(`${node.url}/${database}?strategy=multi-leader`, 'PUT');
}

/** As whoever names no strategy gets it. */
export async function createDefaultDatabase(node: RunningNode): Promise<void> {
  await requestJson(`${node.url}/${defaultDatabase}`, 'PUT');
}

export async function countDocuments(url: string): Promise<number> {
  const info = (await requestJson(url)) as { doc_count: number };
  return info.doc_count;
}

const documentsPerRequest = 500;

/** Loads documents `prefix00000000…` and makes sure that they are all there. */
export async function loadDocuments(
  node: Pick<RunningNode, 'address' | 'url'>,
  prefix: string,
  documents: number,
): Promise<LoadResult> {
  const requests = Math.ceil(documents / documentsPerRequest);
  const result = await load({
    address: node.address,
    database,
    load: { kind: 'bulk', prefix, documentsPerRequest },
    connections: 2,
    warmUpSeconds: 0,
    secondsMax: Number.MAX_SAFE_INTEGER,
    requestsMax: requests,
    firstIndex: 0,
  });
  const found = await countDocuments(`${node.url}/${database}`);
  if (found !== requests * documentsPerRequest) throw new Error(`${found} of ${documents} documents were loaded`);
  return result;
}

/** Sends a PUT to the paths of each number from `from` up to `to`. Returns the milliseconds for each number. */
export async function putAll(
  { address, url }: RunningNode,
  [from, to]: readonly [number, number],
  pathsOf: (number: number) => readonly string[],
  connections = 8,
): Promise<number> {
  const { password, username } = new URL(url);
  const signature = username === '' ? '' : `Authorization: Basic ${btoa(`${username}:${password}`)}\r\n`;
  const beganMs = performance.now();
  let next = from;
  const putSome = async () => {
    const connection = await HttpConnection.open(address, true);
    while (next < to) {
      for (const path of pathsOf(next++)) {
        const { body, status } = await connection.send(
          requestText('PUT', path, path.includes('/', 1) ? '{}' : '').replace('\r\n', `\r\n${signature}`),
        );
        if (status !== 201) throw new Error(`PUT ${path} was answered ${status}: ${body}`);
      }
    }
    connection.close();
  };
  await Promise.all(Array.from({ length: connections }, putSome));
  return (performance.now() - beganMs) / (to - from);
}

const timedTurns = 41;
const timedMsMax = 2_000;

/** Sends the requests in turns, and returns the median time of each. The first half of the turns warms up; slow requests get few. */
export async function medianMilliseconds(address: HostAndPort, requests: readonly string[]): Promise<number[]> {
  const connection = await HttpConnection.open(address, true);
  const times = requests.map((): number[] => []);
  const endMs = performance.now() + timedMsMax;
  try {
    for (let turn = 0; turn < 2 * timedTurns && (turn < 6 || performance.now() < endMs); turn++) {
      for (const [at, request] of requests.entries()) {
        const beganMs = performance.now();
        const { body, status } = await connection.send(request);
        if (status !== 200) throw new Error(`${request.split('\r')[0]} was answered ${status}: ${body}`);
        times[at]!.push(performance.now() - beganMs);
      }
    }
  } finally {
    connection.close();
  }
  return times.map((each) => median(each.slice(each.length / 2)));
}
