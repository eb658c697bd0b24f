/** One page that several people have open: its text, their cursors, and the connection to a node. */

import { signal } from '@preact/signals';
import { diffChars } from 'diff';
import { readAuthMessage } from 'y-protocols/auth';
import { Awareness } from 'y-protocols/awareness';
import { messageAuth, WebsocketProvider } from 'y-websocket';
import { Doc } from 'yjs';
import { findNodes, type TercetNode } from '../shared/nodes.ts';
import { personName } from '../shared/person.ts';

export interface Person {
  readonly name: string;
  readonly color: string;
}

/** Lines that two people changed apart. The text has the words of both. */
export interface Clash {
  readonly key: string;
  readonly sides: readonly string[];
}

export type LivePage = ReturnType<typeof openLivePage>;

const connectMsMax = 8_000;
const colours = ['#c2410c', '#0f766e', '#7c3aed', '#be185d', '#1d4ed8', '#4d7c0f', '#a16207', '#b91c1c'];

/** @param id of the document in the database `wiki` */
export function openLivePage(id: string) {
  const doc = new Doc();
  const shared = doc.getText('text');
  const notes = doc.getMap<Omit<Clash, 'key'>>('clashes');
  /** What the others see of this person: name and cursor. */
  const awareness = new Awareness(doc);
  const text = signal('');
  const clashes = signal<readonly Clash[]>([]);
  const people = signal<readonly Person[]>([]);
  const isConnected = signal(false);
  /** The reason why the node does not take the text. */
  const refusal = signal<string | undefined>(undefined);
  const isReadOnly = signal(false);
  let provider: WebsocketProvider | undefined;
  let isClosed = false;

  const refuse = (reason: string) => {
    if (isReadOnly.value) return;
    refusal.value = reason;
    // A text that cannot be stored needs somebody who corrects it.
    isReadOnly.value = !reason.startsWith('The text cannot be stored');
  };
  const connect = (nodes: readonly TercetNode[]) => {
    if (isClosed || nodes.length === 0) return;
    const addresses = nodes.map(({ url }) => `${url.replace(/^http/, 'ws')}/wiki/_collaborate`);
    const made = new WebsocketProvider(addresses[0]!, encodeURIComponent(id), doc, {
      awareness,
      connect: false,
    });
    provider = made;
    // The text stays in `doc`, so the next node hears of everything that the last one did not pass on.
    made.on('connection-close', () => {
      const next = addresses.indexOf(made.serverUrl) + 1;
      made.serverUrl = addresses[next % addresses.length]!;
    });
    made.messageHandlers[messageAuth] = (_encoder, decoder) =>
      readAuthMessage(decoder, doc, (_doc, reason) => refuse(reason));
    made.on('closed', ({ reason }) => refuse(reason));
    made.on('sync', (isSynced) => {
      isConnected.value = isSynced;
    });
    made.on('status', ({ status }) => {
      if (status === 'disconnected') isConnected.value = false;
      // The provider would wait without end for a node that answers nothing.
      const { ws } = made;
      setTimeout(() => ws?.readyState === WebSocket.CONNECTING && ws.close(), connectMsMax);
    });
    made.connect();
  };

  const user: Person = { name: personName.value, color: colours[doc.clientID % colours.length]! };
  awareness.setLocalStateField('user', user);
  awareness.on('change', () => {
    const states = [...awareness.getStates().values()];
    people.value = states
      .map((state) => state.user as Person | undefined)
      .filter((each) => each !== undefined);
  });
  shared.observe(() => {
    text.value = shared.toString();
    if (!isReadOnly.value) refusal.value = undefined;
  });
  notes.observe(() => {
    clashes.value = [...notes].map(([key, { sides }]) => ({ key, sides }));
  });
  void findNodes().then(connect);

  return {
    shared,
    text,
    clashes,
    people,
    isConnected,
    refusal,
    isReadOnly,
    awareness,
    /** Changes only what differs, so that the cursors of others stay where they are. */
    replace(next: string) {
      doc.transact(() => {
        let at = 0;
        for (const { added, removed, value } of diffChars(shared.toString(), next)) {
          if (removed) shared.delete(at, value.length);
          else if (added) shared.insert(at, value);
          if (!removed) at += value.length;
        }
      });
    },
    forget(clash: Clash) {
      notes.delete(clash.key);
    },
    close() {
      isClosed = true;
      provider?.destroy();
      doc.destroy();
    },
  };
}
