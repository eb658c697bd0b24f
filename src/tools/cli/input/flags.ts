/**
 * The argument parser of every `tercet` command: checks a command line against a table of flags, and formats `--help`.
 *
 *   parseCommandLine({ port: { value: 'PORT', help: '…' } }, ['--port', '80']) → { kind: 'values', values: { port: ['80'] } }
 *
 * The value of a flag is the next argument, or the text after `=`. The only short flag is `-h`. Words without a flag
 * are refused unless the command names them (its operands), because a stray word is usually a mistake.
 */

import { OptionsError } from '../../../core/config/config.ts';
import { formatUnknownNameMessage } from '../../../core/errors/nearest-name.ts';

export interface CliFlagDefinition {
  /** The name of the value in the help text. A flag without one is on or off. */
  readonly value?: string;
  readonly help: string;
  /** The flag may be given several times. */
  readonly repeatable?: true;
}

export type CliFlagTable = Readonly<Record<string, CliFlagDefinition>>;

/** The values of each flag in the order given; a flag that is on has an empty list. */
export type CliFlagValues = ReadonlyMap<string, readonly string[]>;

export type ParsedCommandLine =
  | { readonly kind: 'help' }
  | { readonly kind: 'values'; readonly values: CliFlagValues; readonly operands: readonly string[] };

/**
 * @param names the operands of the command, as the help text writes them
 * @throws OptionsError for an unknown flag, a missing value or operand, or one too many
 */
export function parseCommandLine(
  table: CliFlagTable,
  argv: readonly string[],
  names: readonly string[] = [],
): ParsedCommandLine {
  const values = new Map<string, readonly string[]>();
  const operands: string[] = [];
  for (let index = 0; index < argv.length; index += 1) {
    const argument = argv[index]!;
    if (argument === '--help' || argument === '-h') return { kind: 'help' };
    const [, name, inline] = /^--([^=]+)(?:=(.*))?$/s.exec(argument) ?? [];
    // A dash alone names standard input or output.
    if (!/^-./.test(argument) && operands.length < names.length) {
      operands.push(argument);
      continue;
    }
    if (name === undefined) {
      // A stray word may be a password that a space has parted from its name.
      const secret = [...values.keys()].find((given) => table[given]?.value?.includes('PASSWORD'));
      const word = secret === undefined ? `"${argument}"` : `A word after --${secret}`;
      throw new OptionsError(`${word} is not a flag: flags start with "--"; see --help.`);
    }
    const flag = Object.hasOwn(table, name) ? table[name] : undefined;
    if (flag === undefined) {
      const known = Object.keys(table).map((each) => `--${each}`);
      throw unknownCliNameError('flag', `--${name}`, known);
    }
    if (values.has(name) && flag.repeatable === undefined)
      throw new OptionsError(`--${name} is given twice: keep one.`);
    if (flag.value === undefined) {
      if (inline !== undefined) throw new OptionsError(`--${name} takes no value: write it alone.`);
      values.set(name, []);
      continue;
    }
    const value = inline ?? argv[index + 1];
    if (value === undefined || (inline === undefined && value.startsWith('--'))) {
      throw new OptionsError(`--${name} needs a value: write --${name} ${flag.value}.`);
    }
    if (inline === undefined) index += 1;
    values.set(name, [...(values.get(name) ?? []), value]);
  }
  const missing = names[operands.length];
  if (missing !== undefined) throw new OptionsError(`${missing} is missing; see --help.`);
  return { kind: 'values', values, operands };
}

export function unknownCliNameError(what: string, name: string, known: readonly string[]): OptionsError {
  return new OptionsError(formatUnknownNameMessage(what, name, known));
}

export function formatCommandHelp(usage: string, description: string, table: CliFlagTable, epilog = ''): string {
  const left = Object.entries(table).map(([name, { value }]) => `  --${name}${value === undefined ? '' : ` ${value}`}`);
  const width = Math.max(...left.map((text) => text.length)) + 2;
  const rows = Object.values(table).map(({ help }, index) => {
    const [first, ...more] = help.split('\n');
    return [left[index]!.padEnd(width) + first, ...more.map((line) => ' '.repeat(width) + line)].join('\n');
  });
  return `usage: ${usage}\n\n${description}\n\n${rows.join('\n')}\n${epilog === '' ? '' : `\n${epilog}\n`}`;
}
