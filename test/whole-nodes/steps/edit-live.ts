/**
 * Somebody types a word into a live text, and stays until a node shows it in the stored document, or leaves earlier. A second editor
 * at the same node sees whether that node has taken the word. If so, the node has to store it, unless the node dies.
 * One page has a plain text, and the other one a rich text.
 */

import { WebSocket } from 'ws';
import { WebsocketProvider } from 'y-websocket';
import { Doc } from 'yjs';
import type { SeededRandom } from '../../../simulation/random.ts';
import { blocksOf, paragraph } from '../../support/rich-texts.ts';
import { drawWriter } from '../edits.ts';
import type { Host } from '../machines/host.ts';
import { tokensOf, type Write } from '../model/documents.ts';
import { Operator } from '../operator.ts';
import type { Step } from '../steps.ts';
import { credentialsOf, type Database, isOk, type Person, type World } from '../world.ts';

const lookMs = 700;
/** These take longer than the longest pause between two attempts to store a page. */
const lastLooks = 60;

interface Place {
  readonly world: World;
  readonly database: Database;
  readonly host: Host;
  readonly id?: 'page' | 'rich-page';
}

export const step: Step = {
  weight: 3,
  async run(world, random) {
    const database = random.pick(world.databases);
    const [person, host] = [drawWriter(random, database), random.pick(world.cluster.members)];
    const id = random.fork('kind').pick(['page', 'rich-page'] as const);
    const place = { world, database, host, id };
    const wordsIn = ({ doc, text }: typeof writer) => (id === 'page' ? String(text) : String(blocksOf(doc)));
    const opened = database.rights.watch(person, 'edit live');
    const writer = openEditor(place, person, random);
    const witness = openEditor(place, person, random.fork('witness'));
    await world.time.wait(random.pick([100, 1_000]));
    if (writer.provider.synced) {
      opened();
      const write = database.documents.begin('edit', { _id: id, text: wordsIn(writer) });
      const onChange = () => {
        if (!tokensOf({ _id: id, text: wordsIn(witness) }).includes(write.token)) return;
        witness.doc.off('update', onChange);
        world.say(`${host.name} has taken ${write.token}`);
        expectStored(place, write);
      };
      witness.doc.on('update', onChange);
      const [blocks, word] = [blocksOf(writer.doc), ` ${write.token} `];
      if (id === 'page') writer.text.insert(random.pick([0, writer.text.length]), word);
      else blocks.insert(random.pick([0, blocks.length]), [paragraph(word)]);
      await lookFor(place, write, random.pick([1, 10]));
      world.say(`${person} at ${host.name} has typed ${write.token} into ${database.name}/${id}: ${write.outcome}`);
    }
    writer.leave();
    witness.leave();
  },
};

export function openEditor(
  { database, host, id = 'page', world }: Omit<Place, 'database'> & { readonly database: Pick<Database, 'name'> },
  person: Person | 'admin',
  random: SeededRandom,
) {
  const { name, password } = credentialsOf(person);
  const left = new AbortController();
  const options = { agent: world.network.attach(person, left.signal).agent, auth: `${name}:${password}` };
  class Socket extends WebSocket {
    constructor(address: string) {
      super(address, options);
    }
  }
  const doc = new Doc();
  doc.clientID = random.word();
  const provider = new WebsocketProvider(`${host.url.replace('http', 'ws')}/${database.name}/_collaborate`, id, doc, {
    WebSocketPolyfill: Socket as unknown as typeof globalThis.WebSocket,
    disableBc: true,
  });
  const leave = () => {
    provider.destroy();
    doc.destroy();
    left.abort();
  };
  world.endings.close.push(leave);
  return { doc, provider, text: doc.getText('text'), leave };
}

/** A word that a read has shown is acknowledged. */
async function lookFor({ database, host, world }: Place, write: Write, looks: number): Promise<void> {
  for (let left = looks; left > 0 && write.outcome === 'open'; left -= 1) {
    await world.time.wait(lookMs);
    const stored = await world.ask('admin', host, `GET /${database.name}/${write.id}`);
    if (!isOk(stored)) continue;
    world.see(database, stored.json);
    if (tokensOf(stored.json).includes(write.token)) database.documents.end(write, 'acknowledged');
  }
}

/** The word counts as acknowledged at the end, if its node is still running or could stop in peace. A full quota may refuse it. */
function expectStored(place: Place, write: Write): void {
  const { database, host, world } = place;
  if (host.serving === undefined || database.quotaBytes > 0) return;
  const hadOtherFaults = Operator.of(world).faultsSince(1);
  const { kills } = host;
  let mayBeLost = false;
  host.serving.ended.addEventListener('abort', () => {
    mayBeLost = host.kills > kills || hadOtherFaults();
  });
  world.endings.send.push(async () => {
    if (mayBeLost) return;
    await lookFor({ ...place, host: world.cluster.members[0]! }, write, lastLooks);
    database.documents.end(write, 'acknowledged');
  });
}
