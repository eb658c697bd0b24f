/**
 * No recipe of the manual lets one disk acknowledge a write in a cluster. test/end-to-end/lost-disk.test.ts shows with real nodes
 * what a missing region costs.
 */

import { readdirSync, readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';

const root = new URL('../../', import.meta.url);
const read = (path: string) => readFileSync(new URL(path, root), 'utf8');
const filesIn = (folder: string) =>
  readdirSync(new URL(folder, root), { recursive: true, encoding: 'utf8' }).map(
    (path) => `${folder}/${path.replaceAll('\\', '/')}`,
  );

const files = [
  ...['README.md', 'README.ko.md', 'examples/README.md', 'compose.yaml'],
  ...filesIn('deploy'),
  ...filesIn('docs').filter((path) => path.endsWith('.md')),
];

/** Its last step shows a node that takes writes alone. */
const tutorial = 'docs/start/tutorial.md';

const startsPeer = /--(peers|join)\b|TERCET_(PEERS|JOIN)\b|\b(peers|join)"?: |openTestCluster\((?!{ nodes: 1\b)/;
const namesRegion = /--region\b|TERCET_REGION\b|(?<!-)\bregion"?: /;
const waitsForOneDisk = /\back\W+async\b|\bw"?(=|: ?)1\b/;

/** The lines of a recipe that can cost an acknowledged write with one disk. */
function unsafeLines(recipe: string): readonly string[] {
  const lines = recipe
    .replaceAll('\\\n', '')
    .split('\n')
    .map((line) => line.replace(/(^|\s)(#|\/\/) .*/, '').trim());
  const isCommand = (line: string) => line.includes('tercet serve');
  const hasCommonRegion = lines.some((line) => !isCommand(line) && namesRegion.test(line));
  // A command that ends in "…" shows only the flags of its topic.
  const lacksRegion = (line: string) =>
    startsPeer.test(line) && !namesRegion.test(line) && !hasCommonRegion && !line.endsWith('…');
  return lines.filter((line) => lacksRegion(line) || waitsForOneDisk.test(line));
}

function unsafeLinesIn(path: string): readonly string[] {
  const text = read(path);
  const recipes = path.endsWith('.md') ? (text.match(/^ *```.*?^ *```/gms) ?? []) : [text];
  return recipes.flatMap(unsafeLines).map((line) => `${path}: ${line}`);
}

describe('a recipe with several nodes gives them a region, and waits for more than one disk', () => {
  it.each([
    'tercet serve --node n1 \\\n  --peers $peers --s3-region eu',
    'tercet serve --region main --peers $peers\ntercet serve --join http://n1:5984',
    '{\n  "peers": {},\n  "s3-region": "eu"\n}',
    'environment:\n  TERCET_PEERS: n1=http://n1:5984\n  # TERCET_REGION: main',
    'await openTestCluster();',
    "curl -X PUT 'localhost:5984/orders?ack=async'",
    '{"replication": {"strategy": "leaderless", "w": 1}}',
  ])('is red on %j', (recipe) => {
    expect(unsafeLines(recipe)).toHaveLength(1);
  });

  it.each([
    'tercet serve --admin admin:secret',
    'await openTestCluster({ nodes: 1 });',
    'tercet serve --region main \\\n  --peers $peers',
    'export TERCET_REGION=main\ntercet serve --join http://n1:5984',
    'tercet serve --tls-cert n1.pem --peers $peers …',
  ])('is green on %j', (recipe) => {
    expect(unsafeLines(recipe)).toEqual([]);
  });

  it('is green on the manual', () => {
    expect(files.flatMap(unsafeLinesIn)).toEqual([]);
  });

  it('leads from the tutorial to the price and its remedy', () => {
    expect(read(tutorial).includes('multi-leader.md#one-node-in-each-region')).toBe(true);
  });
});
