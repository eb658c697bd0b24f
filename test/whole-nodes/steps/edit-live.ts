/** Somebody types a word into a live text, and stays until a node shows it in the stored document, or gives up. */

import { WebSocket } from 'ws';
import { WebsocketProvider } from 'y-websocket';
import { Doc } from 'yjs';
import { drawWriter } from '../edits.ts';
import { tokensOf } from '../model/documents.ts';
import type { Step } from '../steps.ts';
import { credentialsOf, isOk } from '../world.ts';

export const step: Step = {
  weight: 3,
  async run(world, random) {
    const { cluster, network, time } = world;
    const database = random.pick(world.databases);
    const [person, host] = [drawWriter(random, database), random.pick(cluster.members)];
    const { name, password } = credentialsOf(person);
    const left = new AbortController();
    const options = { agent: network.attach(person, left.signal).agent, auth: `${name}:${password}` };
    class Socket extends WebSocket {
      constructor(address: string) {
        super(address, options);
      }
    }
    const doc = new Doc();
    doc.clientID = random.word();
    const opened = database.rights.watch(person, 'edit live');
    const provider = new WebsocketProvider(
      `${host.url.replace('http', 'ws')}/${database.name}/_collaborate`,
      'page',
      doc,
      {
        WebSocketPolyfill: Socket as unknown as typeof globalThis.WebSocket,
        disableBc: true,
      },
    );
    const leave = () => {
      provider.destroy();
      doc.destroy();
      left.abort();
    };
    world.endings.close.push(leave);
    await time.wait(random.pick([100, 1_000]));
    if (!provider.synced) return leave();
    opened();
    const text = doc.getText('text');
    const write = database.documents.begin('edit', { _id: 'page', text: text.toString() });
    text.insert(random.pick([0, text.length]), ` ${write.token} `);
    for (let looks = random.pick([1, 10]); looks > 0 && write.outcome === 'open'; looks -= 1) {
      await time.wait(700);
      const stored = await world.ask('admin', host, `GET /${database.name}/page`);
      if (!isOk(stored)) continue;
      world.see(database, stored.json);
      if (tokensOf(stored.json).includes(write.token)) database.documents.end(write, 'acknowledged');
    }
    world.say(`${person} at ${host.name} has typed ${write.token} into ${database.name}: ${write.outcome}`);
    leave();
  },
};
