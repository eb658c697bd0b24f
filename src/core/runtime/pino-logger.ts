/** Implements the node's Logger with pino. wiring/host-machine.ts creates it when a node opens. */

import { type DestinationStream, pino } from 'pino';
import type { LogLevel } from '../config/config.ts';
import { TercetError } from '../errors/errors.ts';
import type { Logger } from './logger.ts';

/** The bytes that may wait while the log's reader takes nothing; further lines are lost. */
const waitingBytesMax = 1_000_000;

/**
 * Writes to standard error: one JSON object a line, or plain sentences on a terminal. Each line is written at once, not
 * buffered, because the last line before a crash matters most. Logging never blocks or throws: lines that a full disk or
 * a slow reader does not take are written again with the next line.
 */
export function createLogger(level: LogLevel, node: string, fileDescriptor = 2): Logger {
  const stream = process.stderr.isTTY
    ? { write: (line: string) => process.stderr.write(formatLogLineForTerminal(line)) }
    : linesTo(fileDescriptor);
  const lines = pino({ level, base: { node }, serializers: { err: serializeError } }, stream);
  const at = (wanted: keyof Logger) => (fields: object, message: string) =>
    lines[isCausedByDisk(fields) ? 'debug' : wanted](fields, message);
  return { info: at('info'), warn: at('warn'), error: at('error') };
}

/** The store reports the beginning and the end of trouble with its disk. Each piece of work that fails in between adds nothing. */
function isCausedByDisk({ err }: { readonly err?: unknown }): boolean {
  return err instanceof TercetError && (err.code === 'insufficient_storage' || err.code === 'disk_failure');
}

/** A stack helps with a defect. An operating error says everything in its message. */
function serializeError(error: Error): object {
  const serialized = pino.stdSerializers.err(error);
  return error instanceof TercetError ? { ...serialized, stack: undefined } : serialized;
}

function linesTo(fileDescriptor: number): DestinationStream {
  const lines = pino.destination({
    fd: fileDescriptor,
    sync: true,
    maxLength: waitingBytesMax,
    retryEAGAIN: () => false,
  });
  // A failing log has no place to report its failure. Without this handler, the error would be thrown at the code that logs.
  lines.on('error', () => {});
  return lines;
}

interface LogLine {
  readonly level: number;
  readonly time: number;
  readonly node: string;
  readonly msg?: string;
  readonly [field: string]: unknown;
}

/** One line of pino in a form for people: `12:30:00 n1 warn: message (field: value)`. */
export function formatLogLineForTerminal(line: string): string {
  const { level, time, node, msg, err, ...fields } = JSON.parse(line) as LogLine;
  const clock = new Date(time).toTimeString().slice(0, 8);
  // Users choose the texts of an audit line. Without quotes a name could pass for further fields.
  const fieldTexts = Object.entries(fields).map(
    ([name, value]) =>
      `${name}: ${escapeControls(typeof value === 'string' && !('audit' in fields) ? value : JSON.stringify(value))}`,
  );
  const details = fieldTexts.length === 0 ? '' : ` (${fieldTexts.join(', ')})`;
  const { stack, message } = (err ?? {}) as Partial<Error>;
  const cause = err === undefined ? '' : `\n  ${stack ?? message ?? JSON.stringify(err)}`;
  return `${clock} ${node} ${pino.levels.labels[level]}: ${msg ?? ''}${details}${cause}\n`;
}

/** A terminal would take these for a new line, a command, or a change of the writing direction. */
function escapeControls(text: string): string {
  return text.replaceAll(
    /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu,
    (control) => `\\u${control.codePointAt(0)!.toString(16).padStart(4, '0')}`,
  );
}
