/** Rules that keep the product readable without a glossary. */

import { wordsOf } from './naming-rules.ts';
import { example, type Rule } from './rule.ts';
import type { SourceFile, SyntaxNode } from './source-file.ts';

/** Everyday words that stood for several terms of the field, or hid one, and the terms to use. */
const vagueWords: readonly (readonly [RegExp, string])[] = [
  [/^mark(s|ed)?$/, 'version vector, position, placeholder or marker'],
  [/^turns?$/, 'batch, tick or time slice'],
  [/^(un)?settl(es?|ed|er|ing|ement)$/, 'resolve, route, acknowledge or provision'],
  [/^(standings?|holdings?|verdicts?)$/, 'its subject, with state, status, progress or result'],
  [/^wholeness$/, 'readiness'],
  [/^(filling|unfilled)$/, 'bootstrap'],
  [/^mend(s|ed|ing)?$/, 'repair'],
  [/^(un)?seal(s|ed|ing)?$/, 'checksum'],
  [/^(questions?|errands?)$/, 'request'],
  [/^wish(es|ed)?$/, 'options or request'],
  [/^(leeway|patience)$/, 'retry budget or timeout'],
  [/^rooms?$/, 'semaphore, capacity or quota'],
  [/^moments?$/, 'batch or time'],
  [/^guess(es|ed)?$/, 'inferred edit or estimate'],
  [/^(hindrances?|obstacles?)$/, 'blocker'],
  [/^troubles?$/, 'failure'],
  [/^upkeep$/, 'maintenance'],
];

/** Programs know these names from releases, but for the last one, which is Unicode's. */
const keptNames: ReadonlySet<string> = new Set([
  ...['settle', 'settled', 'holding', 'patienceMs', 'isGuessed', 'SwitchHindrance', 'mend', 'mending'],
  'byteOrderMark',
]);

const isProduct = ({ isTest, path }: SourceFile) => path.startsWith('src/') && !isTest;

/** The name that a declaration gives. Properties are left out: many of them are keys in stored data or in messages. */
function declaredName({ node, parent }: SyntaxNode): string | undefined {
  if ((node.type !== 'Identifier' && node.type !== 'PrivateIdentifier') || parent === undefined) return undefined;
  const isMember = /^(MethodDefinition|PropertyDefinition|TSMethodSignature)$/.test(parent.type);
  const declared = isMember && 'key' in parent ? [parent.key] : 'id' in parent ? [parent.id] : [];
  const parameters = 'params' in parent && Array.isArray(parent.params) ? parent.params : [];
  return [...declared, ...parameters].includes(node as never) ? node.name : undefined;
}

export const termsOfTheField: Rule = {
  name: 'the product names things by the terms of the field',
  why: 'an engineer should need no glossary to read it',
  broken: [
    example('src/storage/store/keys.ts', 'export function sealValue() {}'),
    example('src/storage/store/keys.ts', 'class Writer { #nextTurn = 1; }'),
    example('src/storage/store/keys.ts', 'const read = (wish: string) => 1;'),
    example('src/storage/store/keys.ts', 'type Verdict = 1;'),
    example('src/storage/store/stored-marks.ts', ''),
  ],
  allowed: [
    example('src/storage/store/keys.ts', 'interface Stored { readonly marks: string }'),
    example('src/storage/store/keys.ts', 'const { marks: fieldVersions, bookmark } = stored;'),
  ],
  find(file) {
    if (!isProduct(file)) return [];
    const declared = file.nodes.map((each) => [declaredName(each), file.lineOf(each.node.start)] as const);
    return [[file.path.replace(/\W/g, '_'), 1] as const, ...declared].flatMap(([name, line]) => {
      if (name === undefined || keptNames.has(name)) return [];
      const [, term] = vagueWords.find(([word]) => wordsOf(name).some((each) => word.test(each))) ?? [];
      return term === undefined ? [] : [{ line, message: `${name}: say ${term}` }];
    });
  },
};

export const firstComment: Rule = {
  name: 'a file of the product begins with a comment',
  why: 'it tells a stranger what the file is for and who calls it',
  broken: [example('src/storage/store/keys.ts', "import { a } from './a.ts';\n/** Keys. */\nexport const keys = a;")],
  allowed: [
    example('src/storage/store/keys.ts', '/** Keys. */'),
    example('src/main.ts', '#!/usr/bin/env node\n/** The program. */'),
    example('src/storage/store/keys.test.ts', ''),
  ],
  find: (file) =>
    isProduct(file) && !/^(#!.*\n)?\/\*\*/.test(file.text) ? [{ line: 1, message: 'no first comment' }] : [],
};

/** The client, the texts and the embedded node were released with these names, each for a thing of its own. */
const releasedTwice: ReadonlySet<string> = new Set(['Change', 'Database', 'Databases', 'TercetError']);

/** Names that several files of the product declare and export: `Name: src/one.ts, src/other.ts`. */
export function namesExportedTwice(files: readonly SourceFile[]): readonly string[] {
  const homes = new Map<string, Set<string>>();
  for (const { path, text } of files.filter(isProduct))
    for (const [, name] of text.matchAll(
      /^export (?:abstract |async )?(?:class|const|function\*?|interface|type) (\w+)/gm,
    ))
      homes.set(name!, (homes.get(name!) ?? new Set<string>()).add(path));
  return [...homes]
    .filter(([name, paths]) => paths.size > 1 && !releasedTwice.has(name))
    .map(([name, paths]) => `${name}: ${[...paths].join(', ')}`);
}
