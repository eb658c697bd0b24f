import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { SeededRandom } from '../../../../simulation/random.ts';
import { sizeOfRun } from '../../../../test/runner/cases.ts';
import { collectLines } from '../../../../test/support/memory-chain.ts';
import { mergePieces } from './merge-pieces.ts';

/** In the order of a backup. */
const ids = ['_design/a', '_design/b', 'A', '_x', 'a', 'a"}', 'b', '\uff5e', '😀'];
const localIds = ['_local/a', '_local/b'];

/** The model is a map from each id to its lines. Returns the pieces, and the lines that the model has at the end. */
function drawChain(seed: number, length: number): { readonly pieces: string[][]; readonly expected: string[] } {
  const random = new SeededRandom(seed);
  const model = new Map<string, string[]>();
  const present = (some: readonly string[]) => some.flatMap((id) => model.get(id) ?? []);
  const leaf = (_id: string) => {
    const doc = JSON.stringify({ doc: { _id, n: random.word() } });
    return random.chance(0.3) ? [`{"attachments":[${random.word()}]}`, doc, `{"data":"${random.hex(2)}"}`] : [doc];
  };
  const change = (_id: string) => {
    if (random.chance(0.7)) return [];
    if (random.chance(0.2)) return model.delete(_id) ? [JSON.stringify({ removed: _id })] : [];
    const isLocal = localIds.includes(_id);
    model.set(
      _id,
      isLocal
        ? [JSON.stringify({ local: { _id, n: random.word() } })]
        : [...leaf(_id), ...(random.chance(0.3) ? leaf(_id) : [])],
    );
    return model.get(_id)!;
  };
  const purges = ['{"attachments":[],"purges":[1]}', '{"attachments":[],"purges":[2]}'];
  let expected: string[] = [];
  const pieces = Array.from({ length }, (_, at) => {
    const settings = `{"database":"d","documents":${at}}`;
    const lacks = random.chance(0.3) ? [`{"lacks":"${at}","database":"d"}`] : [];
    const [documents, locals] = [ids.flatMap(change), localIds.flatMap(change)];
    expected = [settings, ...purges, ...present(ids), ...present(localIds), ...lacks];
    if (at === 0) return expected;
    return [
      settings,
      ...documents,
      ...(random.chance(0.2) ? ['{"all_locals":true}', ...present(localIds)] : locals),
      ...lacks,
    ];
  });
  return { pieces, expected };
}

async function merge(pieces: readonly string[][], failing?: number) {
  const open = { now: 0, most: 0 };
  const openers = pieces.map(
    (lines, at) =>
      async function* () {
        open.most = Math.max(open.most, ++open.now);
        try {
          yield* lines;
          if (at === failing) throw new Error('damaged');
        } finally {
          open.now -= 1;
        }
      },
  );
  return { open, lines: await collectLines(mergePieces(openers)).catch((error: Error) => error.message) };
}

test('a whole piece and its changes give the lines of the last state', async () => {
  for (let seed = 0; seed < 100; seed += 1) {
    const { expected, pieces } = drawChain(seed, 1 + (seed % 20));
    expect((await merge(pieces)).lines, `seed ${seed}`).toEqual(expected);
  }
});

test('a long chain has at most 17 pieces open at once', async () => {
  const { expected, pieces } = drawChain(1, sizeOfRun(600, 10_000));
  const { lines, open } = await merge(pieces);
  expect(lines).toEqual(expected);
  expect(open.most).toBeLessThanOrEqual(17);
}, 60_000);

test.each([0, 3, 39])('the failure of piece %i ends the merge, and closes all pieces', async (failing) => {
  expect(await merge(drawChain(1, 40).pieces, failing)).toMatchObject({ lines: 'damaged', open: { now: 0 } });
});

test('a line of an unknown kind is refused', async () => {
  expect((await merge([['{"database":"d"}'], ['{"database":"d"}', '{"new":1}']])).lines).toContain('does not know');
});

test('a merge that is killed would leave no file with documents behind', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'tercet-test-'));
  vi.stubEnv('TMPDIR', directory);
  onTestFinished(async () => {
    vi.unstubAllEnvs();
    await rm(directory, { recursive: true });
  });
  const long = JSON.stringify({ doc: { _id: 'a', text: '가'.repeat(100_000) } });
  const piece = async function* () {
    yield* ['{"database":"d"}', long];
  };
  const seen = [];
  for await (const line of mergePieces(Array(20).fill(piece))) seen.push(line, ...(await readdir(directory)));
  expect(seen).toEqual(['{"database":"d"}', long]);
});
