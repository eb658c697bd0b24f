/**
 * Connects an open page to live editing on the node, so that people see each other's cursors and each letter at once. No word
 * depends on this connection: the device stores and sends the same edits, and Yjs takes an edit only once.
 */

import { useEffect, useMemo, useState } from 'preact/hooks';
import { usePresence } from 'tercet/react';
import type { SharedText } from 'tercet/text';
import { Awareness } from 'y-protocols/awareness';
import { WebsocketProvider } from 'y-websocket';
import { tercet } from '../shared/device.ts';
import { personName } from '../shared/person.ts';
import { wiki } from './pages.ts';
import { words } from './words.ts';

export interface Person {
  readonly name: string;
  readonly color: string;
}

const retryMs = 3_000;
const colours = ['#c2410c', '#0f766e', '#7c3aed', '#be185d', '#1d4ed8', '#4d7c0f', '#a16207', '#b91c1c'];

export function useLivePage(id: string, text: SharedText) {
  const awareness = useMemo(() => new Awareness(text.doc), [text]);
  const [attempt, setAttempt] = useState(0);
  const name = personName.value || words().somebody;
  const color = colours[awareness.clientID % colours.length]!;
  const others = usePresence<Person>(tercet, wiki.value.database, { name, color }, { channel: id });
  const { state, node } = wiki.value.sync.value;
  const isOnline = state === 'syncing' || state === 'synced';

  useEffect(() => awareness.setLocalStateField('user', { name, color, colorLight: `${color}33` }), [awareness, name]);

  useEffect(() => {
    if (!isOnline || node === undefined) return;
    let isWanted = true;
    // Each attempt needs a new token.
    const retry = () => setTimeout(() => isWanted && setAttempt(attempt + 1), retryMs);
    const connecting = connect(node, id, text, awareness).catch((error) =>
      console.warn('Live editing has to wait:', error),
    );
    void connecting.then((provider) => (provider ? provider.once('connection-close', retry) : retry()));
    return () => {
      isWanted = false;
      void connecting.then((provider) => provider?.destroy());
    };
  }, [id, text, awareness, isOnline, node, attempt]);

  return { awareness, others };
}

async function connect(node: string, id: string, text: SharedText, awareness: Awareness) {
  const { database } = wiki.value;
  await database.synced();
  // The connection would bring a refused text to the node, also one that a restore has taken away.
  if (text.isGuessed || database.sync.refused.some((edit) => edit.id === id)) return undefined;
  const room = encodeURIComponent(id);
  const answer = await tercet.request(`/${database.name}/_collaborate/${room}`, { method: 'POST' });
  const { token, reason } = await answer.json();
  if (!answer.ok) throw new Error(reason);
  // A presence counts only when it is newer than the last one. After a lost connection people would stay unseen for 15 seconds.
  for (const client of awareness.meta.keys()) if (client !== awareness.clientID) awareness.meta.delete(client);
  awareness.setLocalState(awareness.getLocalState());
  const url = `${node.replace(/^http/, 'ws')}/${database.name}/_collaborate`;
  return new WebsocketProvider(url, room, text.doc, { awareness, params: { token }, disableBc: true });
}
