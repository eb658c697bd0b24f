/** Turns documents into index rows for index-batch-job.ts, by a view's map function or a Mango index's fields. */

import { parseFieldPath, valueAtFieldPath } from '../../../core/document/json/field-paths.ts';
import { compileSelector } from '../../../core/query/selector.ts';
import { runAllowingThreadTermination } from '../../../core/runtime/safepoints.ts';
import type { IndexDefinition } from '../../../replication/services/indexes.ts';
import { SandboxFault } from '../../functions/sandbox.ts';
import type { EmittedViewRow } from './row-store.ts';
import type { CompiledSandboxFunction } from './user-reducer.ts';

const rowsPerDocumentMax = 10_000;
/** The rows of one document together. The main thread passes each row on in one piece. */
const emittedLengthMax = 16_000_000;

/** The rows of a document, or the reason why it has none. */
export type MapFunctionResult = readonly EmittedViewRow[] | Failed;

export interface IndexRowMapper {
  readonly mapOne: (text: string) => MapFunctionResult;
  /** Faster for many documents. Undefined: one of them failed, and mapping them one by one gives the others their rows. */
  readonly mapAll?: (texts: readonly string[]) => readonly MapFunctionResult[] | undefined;
  readonly close?: () => void;
}

interface Failed {
  readonly error: string;
  readonly isOverLimit?: boolean;
}

export function createViewMapper(open: () => CompiledSandboxFunction): IndexRowMapper {
  let { number, sandbox } = open();
  const mapTexts = (texts: readonly string[]): readonly MapFunctionResult[] | SandboxFault => {
    if (texts.length === 0) return [];
    try {
      const text = sandbox.call('map', number, `[${texts.join(',')}]`, rowsPerDocumentMax, emittedLengthMax);
      const found = JSON.parse(text) as readonly (readonly [unknown, unknown][] | Failed)[];
      return found.map((rows) => ('error' in rows ? rows : rows.map(([key, value]) => ({ key, value }))));
    } catch (error) {
      if (!(error instanceof SandboxFault)) throw error;
      // The failed function may have left the sandbox in any state, so a new one is opened.
      sandbox.close();
      ({ number, sandbox } = open());
      return error;
    }
  };
  return {
    mapOne: (text) => {
      const mapped = mapTexts([text]);
      return mapped instanceof SandboxFault ? { error: mapped.message, isOverLimit: true } : mapped[0]!;
    },
    mapAll: (texts) => {
      const mapped = mapTexts(texts);
      return mapped instanceof SandboxFault ? undefined : mapped;
    },
    close: () => sandbox.close(),
  };
}

export function createMangoIndexMapper({
  fields,
  filter,
}: Extract<IndexDefinition, { kind: 'fields' }>): IndexRowMapper {
  const paths = fields.map(parseFieldPath);
  const matches = filter === undefined ? () => true : runAllowingThreadTermination(() => compileSelector(filter));
  const rowsOf = (text: string): MapFunctionResult => {
    const document: unknown = JSON.parse(text);
    const key = paths.map((path) => valueAtFieldPath(document, path));
    return key.includes(undefined) || !matches(document) ? [] : [{ key, value: null }];
  };
  return { mapOne: (text) => runAllowingThreadTermination(() => rowsOf(text)) };
}
