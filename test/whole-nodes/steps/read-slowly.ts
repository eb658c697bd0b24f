/** Somebody downloads a backup slowly, while people save large notes again and again, so that LevelDB flushes and compacts. */

import type { SeededRandom } from '../../../simulation/random.ts';
import { basicAuthorization } from '../../../src/sdk/client/requests/wire.ts';
import { editOf, readAndWrite } from '../edits.ts';
import { admin } from '../machines/cluster.ts';
import { BrokenPromise } from '../model/broken-promise.ts';
import { type Revision, tokensOf } from '../model/documents.ts';
import type { Step } from '../steps.ts';
import type { Database, World } from '../world.ts';

/**
 * Together they are larger than the buffers between a node and its reader. One scan shows one moment by itself. But a backup scans the
 * ids before and after `_design/` apart, so its scan of the last two notes begins after the pause.
 */
const noteIds = Array.from({ length: 8 }, (_, at) => `${at < 6 ? 'Note' : 'note'}-${at}`);
const noteBytes = 80_000;

export const step: Step = {
  weight: 1,
  needsLevelDb: true,
  async run(world, random) {
    const database = world.pickDatabase(random, ({ quotaBytes }) => quotaBytes === 0);
    if (database === undefined) return;
    await saveNotes(world, random, database);
    const beganAtMs = world.time.monotonic();
    const laterTokens: string[] = [];
    const url = `${random.pick(world.cluster.urls)}/_backup?database=${encodeURIComponent(database.name)}`;
    const [header, ...lines] = await downloadWithPause(world, url, async () => {
      for (let round = 0; round < 3; round += 1) laterTokens.push(...(await saveNotes(world, random, database)));
    });
    const notes: Revision[] = lines.flatMap(({ doc }) => (noteIds.includes(doc?._id) && !doc._deleted ? doc : []));
    world.say(`a slow backup has ${notes.length} notes, from before ${laterTokens.length} edits`);
    const later = notes.flatMap(tokensOf).find((token) => laterTokens.includes(token));
    if (later !== undefined)
      throw new BrokenPromise('a backup shows one moment', `${database.name} has ${later}, which was written later`);
    const isWhole = header?.databases.length === 1 && header.behind.length === 0 && !lines.some(({ lacks }) => lacks);
    if (isWhole)
      for (const id of noteIds) world.endings.check.push(() => database.documents.judge(notes, beganAtMs, id));
  },
};

/** @returns the tokens of the edits */
async function saveNotes(world: World, random: SeededRandom, database: Database): Promise<string[]> {
  const tokens: string[] = [];
  const save = (id: string, own: SeededRandom) =>
    readAndWrite(world, own, { database, id, kind: 'edit', person: 'anna' }, (calls, read, write) => {
      tokens.push(write.token);
      return calls.put(editOf(own, { ...read, drawing: own.hex(noteBytes / 2) }, write));
    });
  await Promise.all(noteIds.map((id) => save(id, random.fork(random.hex(4)))));
  return tokens;
}

/** Reads the first bytes, pauses, and reads the rest. @returns the parsed lines, or none if a fault has ended the download */
async function downloadWithPause(world: World, url: string, pause: () => Promise<void>) {
  const chunks: Uint8Array[] = [];
  try {
    const headers = { authorization: basicAuthorization(admin.name, admin.password) };
    const answer = await world.fetchOf('admin')(url, { headers });
    if (!answer.ok) throw new TypeError(await answer.text());
    for await (const chunk of answer.body!) if (chunks.push(chunk) === 1) await pause().catch(world.fail);
  } catch (error) {
    if (!(error instanceof TypeError)) throw error;
    world.say(`the slow backup ends: ${error}`);
    return [];
  }
  return Buffer.concat(chunks)
    .toString()
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line));
}
