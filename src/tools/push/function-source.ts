/**
 * Turns a function of a config file into the text that nodes run, for design-functions.ts. The text loses the function's closure. So a
 * function that uses a name from outside itself is refused here, and not at some later write.
 */

import { type Expression, parse, parseExpressionAt } from 'acorn';
import { analyze, type Scope } from 'eslint-scope';
import { OptionsError } from '../../core/config/config.ts';

/** The globals of the language that the nodes' sandbox has. */
export const sandboxGlobals: ReadonlySet<string> = new Set(
  `undefined NaN Infinity isFinite isNaN parseFloat parseInt decodeURI decodeURIComponent encodeURI encodeURIComponent
   Array BigInt Boolean Date Error Intl JSON Map Math Number Object RangeError Reflect RegExp Set String Symbol TypeError
   WeakMap WeakSet`.split(/\s+/),
);

const syntax = { ecmaVersion: 'latest', ranges: true } as const;

/**
 * @param modules the code of the loaded files, in which a variable may hide a global
 * @returns an expression
 * @throws OptionsError
 */
export function functionSourceOf(value: unknown, modules: readonly string[]): string {
  if (typeof value !== 'function') throw new OptionsError('It must be a function.');
  const written = Function.prototype.toString.call(value);
  const { node, source } = parseFunction(written.replaceAll('\r\n', '\n'));
  if (node.async || node.generator) throw new OptionsError('Nodes run no async functions and no generators.');
  const scopes = scopesOf(`(${source})`);
  if (scopes.some((scope) => scope.thisFound && hasOuterThis(scope)))
    throw new OptionsError('Nodes run it without `this`.');
  const declared = modules.filter((code) => code.includes(written)).flatMap(namesDeclaredIn);
  const outside = scopes[0]!.through
    .map(({ identifier }) => identifier.name)
    .find((name) => !sandboxGlobals.has(name) || declared.includes(name));
  if (outside === undefined) return source;
  // The compiler writes an imported name as a member of its module.
  const [, imported] = outside.startsWith('_') ? (source.split(`${outside}.`)[1]?.match(/^([\w$]+)/) ?? []) : [];
  const isOfNode = outside in globalThis && !declared.includes(outside);
  const remedy =
    outside === 'emit'
      ? 'Take it as the second argument.'
      : isOfNode
        ? 'They have only the globals of the language.'
        : 'Declare that inside the function.';
  throw new OptionsError(`It uses ${imported ?? outside} from outside itself, which nodes do not have. ${remedy}`);
}

/** Whether `this` is that of the whole function, which begins behind the parenthesis. An arrow function has that of its surroundings. */
function hasOuterThis({ block, upper }: Scope): boolean {
  return block.range?.[0] === 1 || (block.type === 'ArrowFunctionExpression' && hasOuterThis(upper!.variableScope));
}

/** A method is no expression, so it becomes a plain function. */
function parseFunction(text: string) {
  const plain = expressionIn(text);
  if (plain?.type === 'FunctionExpression' || plain?.type === 'ArrowFunctionExpression')
    return { node: plain, source: text };
  const object = expressionIn(`{${text}}`);
  const method = object?.type === 'ObjectExpression' ? object.properties[0] : undefined;
  if (method?.type !== 'Property' || method.value.type !== 'FunctionExpression')
    throw new OptionsError('It has no source that nodes could run. Write the function out, without `bind`.');
  return { node: method.value, source: `function ${text.slice(method.value.start - 1)}` };
}

function expressionIn(text: string): Expression | undefined {
  try {
    return parseExpressionAt(text, 0, syntax);
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
}

/** The global scope is the first. */
function scopesOf(code: string): readonly (Scope & { readonly thisFound?: boolean })[] {
  const program = parse(code, { ...syntax, allowAwaitOutsideFunction: true });
  // The two packages declare the same tree in their own words.
  return analyze(program as never, { ecmaVersion: 2022, ignoreEval: true }).scopes;
}

function namesDeclaredIn(code: string): readonly string[] {
  return scopesOf(code).flatMap(({ variables }) => variables.map(({ name }) => name));
}
