// Makes the table of Unicode's root collation from which sort keys are computed: the order in which CouchDB sorts texts.
//
// Done once at build time, because the package that has Unicode's files is some hundred times as large as the result.
// Format of the table: src/core/query/text-collation.ts. Source and licence: see NOTICE.
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { gunzipSync, gzipSync } from 'node:zlib';

const directory = fileURLToPath(new URL('../dist/collation/', import.meta.url));
const target = `${directory}root.json.gz`;
const manifest = findManifest();

if (!isUpToDate()) make();

function findManifest() {
  try {
    return createRequire(import.meta.url).resolve('cldr/package.json');
  } catch (error) {
    // Whoever brings the table along needs no source for it.
    if (error.code === 'MODULE_NOT_FOUND' && existsSync(target)) return undefined;
    throw error;
  }
}

function sourceOf(path) {
  return `cldr ${JSON.parse(readFileSync(path, 'utf8')).version}`;
}

function isUpToDate() {
  if (manifest === undefined) return true;
  return existsSync(target) && JSON.parse(gunzipSync(readFileSync(target))).source === sourceOf(manifest);
}

function make() {
  const source = sourceOf(manifest);
  const files = `${dirname(manifest)}/3rdparty/cldr/common/uca`;
  const weights = readWeights(readFileSync(`${files}/allkeys_CLDR.txt`, 'utf8'));
  const ideographs = readIdeographs(readFileSync(`${files}/FractionalUCA.txt`, 'utf8'));
  mkdirSync(directory, { recursive: true });
  const table = JSON.stringify({ source, weights, ideographs });
  writeFileSync(`${target}.new`, gzipSync(table, { level: 9 }));
  renameSync(`${target}.new`, target);
}

// `00E9 ; [.1D10.0020.0002][.0000.0024.0002]` → ['é', [0x1d10, 0x20, 2, 0, 0x24, 2]]. What normalisation takes apart is
// looked up in its parts, so it needs no line.
function readWeights(text) {
  return text
    .split('\n')
    .map((line) => /^([0-9A-F ]+?)\s*;\s*((?:\[[^\]]*\])+)/.exec(line))
    .filter((match) => match !== null)
    .map(([, codePoints, elements]) => [
      String.fromCodePoint(...codePoints.split(' ').map((digits) => Number.parseInt(digits, 16))),
      [...elements.matchAll(/[0-9A-F]{4,}/g)].map(([digits]) => Number.parseInt(digits, 16)),
    ])
    .filter(([characters]) => characters.normalize('NFD') === characters);
}

// `[radical 1=⼀一:一𪛙丁-丆]` → the ranges '一', '𪛙', '丁-丆', in the order in which ideographs sort: by radical and strokes.
function readIdeographs(text) {
  const ranges = [...text.matchAll(/^\[radical [^=]*=[^:]*:(.*)\]$/gmu)].map(([, listed]) => listed);
  return ranges.join('');
}
