import { existsSync, readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { PeerInbox } from './inbox.ts';
import { type PeerMessageRegistryRow, peerMessageRegistry } from './messages.ts';
import { PeerRequestRefusal } from './peer-acceptor.ts';

function inboxWithout(left?: PeerMessageRegistryRow): PeerInbox {
  const inbox = new PeerInbox('n1');
  for (const message of Object.values(peerMessageRegistry).filter((one) => one !== left)) {
    if (message.form === 'notice') inbox.handleNotice(message, () => {});
    else inbox.handleRequest(message, () => Uint8Array.of(message.kind));
  }
  return inbox;
}

it('gives a request to the handler of its kind, and refuses one of a later release', () => {
  const inbox = inboxWithout();
  inbox.start();
  expect(inbox.onRequest('n2', 40, new Uint8Array())).toEqual(Uint8Array.of(40));
  expect(() => inbox.onRequest('n2', 239, new Uint8Array())).toThrow(PeerRequestRefusal);
});

it('refuses an unknown kind in the words that nodes of 0.3.0 look for', () => {
  expect(() => inboxWithout().onRequest('n2', 239, new Uint8Array())).toThrow('does not know requests of kind');
});

it('does not start while a kind has no handler', () => {
  for (const [name, message] of Object.entries(peerMessageRegistry))
    expect(() => inboxWithout(message).start()).toThrow(name);
});

it('refuses a second handler', () => {
  expect(() => inboxWithout().handleRequest(peerMessageRegistry.feedProgress, () => undefined)).toThrow(
    'only one handler',
  );
  expect(() => inboxWithout().handleNotice(peerMessageRegistry.raftMessage, () => {})).toThrow('only one handler');
});

it('names for each kind a file that handles it', () => {
  for (const [name, { by }] of Object.entries(peerMessageRegistry)) {
    const file = ['replication', 'server']
      .map((wing) => new URL(`../../${wing}/${by}`, import.meta.url))
      .find(existsSync);
    expect(readFileSync(file ?? by, 'utf8')).toMatch(
      new RegExp(`(peerMessageRegistry|PeerRequests)\\.${name}|${name}PeerRequest`),
    );
  }
});
