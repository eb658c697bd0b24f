import { afterEach, expect, test } from 'vitest';
import {
  closePeerNodes,
  linkPeerNodes,
  retryUntilPassing,
  startPeerNode,
  untilLinkUp,
} from '../../test/support/peer-nodes.ts';
import { PeerInbox } from '../peers/inbox.ts';
import { createContentLoggingCheck, requirePeersKnowFieldRules } from './release-checks.ts';

afterEach(closePeerNodes);

test('a peer of an older release forbids sweeps, also while it is down, until it is upgraded', async () => {
  const own = await startPeerNode('n1');
  const { transport } = own;
  const check = createContentLoggingCheck({ inbox: new PeerInbox('n1'), transport, peers: () => ['n2'] });
  const older = await startPeerNode('n2', { onRequest: new PeerInbox('n2').onRequest });
  linkPeerNodes(own, older);
  await untilLinkUp(own, older);
  expect(await check()).toBe(false);
  await older.close();
  expect(await check()).toBe(false);
  const inbox = new PeerInbox('n2');
  const upgraded = await startPeerNode('n2', { onRequest: inbox.onRequest, port: older.port });
  createContentLoggingCheck({ inbox, transport: upgraded.transport, peers: () => ['n1'] });
  upgraded.transport.addPeer({ name: 'n1', url: own.url });
  upgraded.transport.start();
  await untilLinkUp(own, upgraded);
  await retryUntilPassing(async () => expect(await check()).toBe(true));
});

test('an older peer always forbids rules for fields, and a silent one forbids the first of them', async () => {
  const own = await startPeerNode('n1');
  const older = await startPeerNode('n2', { onRequest: new PeerInbox('n2').onRequest });
  linkPeerNodes(own, older);
  await untilLinkUp(own, older);
  const check = (hasPassedBefore: boolean) => requirePeersKnowFieldRules(own.transport, ['n2'], hasPassedBefore);
  await expect(check(true)).rejects.toThrow('upgrade n2');
  await older.close();
  await expect(check(false)).rejects.toThrow('no answer from n2');
  await check(true);
});
