import { oneKindOfTask } from './background-rules.ts';
import { oneClock } from './clock-rules.ts';
import { awaitedProperties, codesNotWords, honestTests, purity, strategiesByTrait } from './code-rules.ts';
import { importDirection, noNodeModules, packagesStayHome } from './import-rules.ts';
import {
  fileNames,
  finishedComments,
  glossaryWords,
  namedExports,
  noBarrels,
  noDeadCode,
  parsesAtAll,
} from './naming-rules.ts';
import { documentedNode } from './node-rules.ts';
import { checkedMessages } from './peer-rules.ts';
import type { Rule } from './rule.ts';
import type { SourceFile } from './source-file.ts';
import { firstComment, termsOfTheField } from './word-rules.ts';

export const rules: readonly Rule[] = [
  importDirection,
  noNodeModules,
  packagesStayHome,
  documentedNode,
  purity,
  oneKindOfTask,
  oneClock,
  honestTests,
  awaitedProperties,
  strategiesByTrait,
  codesNotWords,
  checkedMessages,
  fileNames,
  namedExports,
  noBarrels,
  glossaryWords,
  termsOfTheField,
  firstComment,
  finishedComments,
  noDeadCode,
  parsesAtAll,
];

export interface Violation {
  readonly rule: string;
  readonly path: string;
  readonly line: number;
  readonly message: string;
}

/** Every place in the files that breaks a rule. */
export function findViolations(files: readonly SourceFile[]): Violation[] {
  return files.flatMap((file) =>
    rules.flatMap((rule) => rule.find(file).map((finding) => ({ rule: rule.name, path: file.path, ...finding }))),
  );
}
