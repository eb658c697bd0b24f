/** Refusals that callers tell apart. Released callers search the sentences, so these stay. Today's callers read the subcode. */

import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import {
  ClusterMembershipAdmin,
  type ClusterMembershipAdminContext,
} from '../../src/replication/cluster/membership-admin.ts';
import { connect } from '../../src/sdk/client/client.ts';
import { openTestCluster, testProvider } from '../../src/testing.ts';
import { replaceClusterNode } from '../../src/tools/admin/cluster-members.ts';
import { createRunningNodeClient } from '../../src/tools/admin/running-node-client.ts';
import { createCliProgressReporter } from '../../src/tools/reporting/progress.ts';
import { serve } from '../client/faulty-line.ts';
import { type FakeNode, startFakeNode } from './fake-cluster.ts';

let node: FakeNode;
beforeAll(async () => {
  node = await startFakeNode('n1');
  await node.app.request('PUT', '/ledger?strategy=single-leader');
  const { json } = await node.app.request('PUT', '/ledger/gone', {});
  await node.app.request('DELETE', `/ledger/gone?rev=${json.rev}`);
});
afterAll(() => node.app.close());

describe('a node', () => {
  it.each([
    ['/nothing/a', '4-100', 404, 'not_found', /^Database does not exist\.$/, 'no_database'],
    ['/ledger/a', '4-100', 404, 'not_found', /^missing$/, null],
    ['/ledger/gone', '4-100', 404, 'not_found', /^deleted$/, null],
    ['/ledger/a', 'crumbs', 400, 'bad_request', /^Tercet-After must be a position/, 'session_unreadable'],
    ['/ledger/a', '4-101', 503, 'consistency_unavailable', /as far as Tercet-After/, 'session_not_reached'],
  ])('refuses %s after %s with %d %s', async (path, after, status, error, reason, subcode) => {
    const answer = await node.app.request('GET', path, undefined, { 'tercet-after': after });
    expect([answer.status, answer.json, answer.headers.get('tercet-subcode')]).toEqual([
      status,
      { error, reason: expect.stringMatching(reason) },
      subcode,
    ]);
  });

  it('names the right or the credential that a request lacks', async ({ onTestFinished }) => {
    const { providers } = testProvider();
    const { close, urls } = await openTestCluster({ nodes: 1, admins: { admin: 'secret' }, providers });
    onTestFinished(close);
    const as = (name: string, password = 'secret') => `Basic ${btoa(`${name}:${password}`)}`;
    const put = async (authorization: string, path: string, body = {}) => {
      const { headers, status } = await fetch(urls[0] + path, {
        method: 'PUT',
        headers: { authorization, 'content-type': 'application/json' },
        body: JSON.stringify(body),
      });
      return [status, headers.get('tercet-subcode')];
    };
    for (const name of ['anna', 'ben', 'kim'])
      await put(as('admin'), `/_users/org.couchdb.user:${name}`, {
        name,
        password: 'secret',
        roles: [],
        type: 'user',
      });
    await put(as('admin'), '/notes');
    await put(as('admin'), '/notes/_security', {
      members: { names: ['anna'] },
      tercet_readers: { names: ['ben'] },
    });

    expect(await put(as('anna'), '/notes/a')).toEqual([201, null]);
    expect(await put(as('ben'), '/notes/b')).toEqual([403, 'read_only']);
    expect(await put(as('kim'), '/notes/b')).toEqual([403, 'no_access']);
    expect(await put(as('anna'), '/notes/_design/b')).toEqual([403, 'not_admin']);
    expect(await put(as('anna'), '/more')).toEqual([401, 'not_admin']);
    expect(await put(as('anna', 'guess'), '/notes/b')).toEqual([401, 'wrong_password']);
    expect(await put('Bearer a.b.c', '/notes/b')).toEqual([401, 'invalid_token']);
  });

  it('refuses the vote to a learner that lags', async () => {
    const group = {
      status: () => ({ members: [{ name: 'n4', id: 'n4#ff', kind: 'learner', lagEntries: 7 }] }),
      survey: async () => [],
      promoteLearner: async () => 'lagging',
    };
    const nodes = new ClusterMembershipAdmin({ group: () => group } as unknown as ClusterMembershipAdminContext);
    await expect(nodes.promote('n4')).rejects.toMatchObject({
      status: 412,
      error: 'precondition_failed',
      reason: 'n4 lacks 7 entries: try again when it has caught up.',
      subcode: 'learner_lags',
    });
  });

  it('gives the trouble with its disk a code', async ({ onTestFinished }) => {
    const { app } = await startFakeNode('n1', {
      storeHealth: () => ({ kind: 'writable', silentMs: 60_000 }),
    });
    onTestFinished(() => app.close());
    expect((await app.request('GET', '/_cluster')).json).toMatchObject({
      disk: expect.stringContaining('not answered'),
      disk_code: 'disk_silent',
    });
  });
});

type Refuse = (status: number, subcode: string, reason: string) => Response;

describe.each<[string, Refuse]>([
  [
    'other words',
    (status, subcode) => Response.json({ reason: 'No.' }, { status, headers: { 'tercet-subcode': subcode } }),
  ],
  ['the words of 0.3.0 and no subcode', (status, _, reason) => Response.json({ reason }, { status })],
])('at a node with %s', (_, refuse) => {
  const withSession = (refusal: () => Response) => {
    const fetch: typeof globalThis.fetch = async (_url, init) =>
      new Headers(init?.headers).has('tercet-after') ? refusal() : Response.json({ _id: 'a' });
    return connect({ fetch }, { session: 'notes=1-2', deadlineMs: 2_000 }).database('notes');
  };

  it('a strict client tells a missing database from a missing document', async () => {
    const fetch = async () => refuse(404, 'no_database', 'Database does not exist.');
    await expect(connect({ fetch }, { strict: true }).database('notes').get('a')).rejects.toMatchObject({
      subcode: 'no_database',
    });
  });

  it('a client reads without a session that is unreadable', async () => {
    const notes = withSession(() => refuse(400, 'session_unreadable', 'Tercet-After must be a position.'));
    expect(await notes.get('a')).toEqual({ _id: 'a' });
  });

  it('a client forgets a session that is out of reach', async () => {
    const reason = 'This node has not got as far as Tercet-After says.';
    const notes = withSession(() => refuse(503, 'session_not_reached', reason));
    await expect(notes.get('a')).rejects.toMatchObject({ status: 503 });
    expect(await notes.get('a')).toEqual({ _id: 'a' });
  });

  const listing = (kind: string) => Response.json({ nodes: [{ name: 'n4', kind }] });
  const isVoter = () => Response.json({ error: 'conflict', reason: 'n4 is a voter already.' }, { status: 409 });
  it.for([
    [
      'waits for a learner that lags',
      () => [refuse(412, 'learner_lags', 'n4 lacks 7 entries: try again when it has caught up.'), Response.json({})],
    ],
    [
      'goes on after a promotion whose outcome it has missed',
      () => [isVoter(), listing('learner'), isVoter(), listing('voter')],
    ],
  ] as const)('`tercet node replace` %s', async ([, promotion], { onTestFinished }) => {
    const answers = [listing('learner'), ...promotion(), listing('voter'), Response.json({})];
    const { close, url } = await serve(async () => answers.shift()!);
    onTestFinished(() => void close());
    const progress = createCliProgressReporter({ write: () => true }, Date.now);
    await replaceClusterNode(createRunningNodeClient(url), { name: 'n3', by: 'n4', url }, progress);
    expect(answers).toEqual([]);
  });
});
