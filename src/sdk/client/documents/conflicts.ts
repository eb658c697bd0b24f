/** Fetches a database's open conflicts and their revisions from a node, for the client library's `conflicts()`. */

import { formatFieldPath } from '../../../core/document/json/field-paths.ts';
import { undefinedIfNotFound } from '../client-errors.ts';
import { checkCallOptions } from '../input/options.ts';
import { documentUrlPath } from '../requests/url-paths.ts';
import type { Call, Conflict, Doc, Side } from '../types/client-types.ts';
import type { DatabaseNameAndCallExecutor } from './document-lists.ts';
import type { SideReads } from './removal.ts';

type Difference = Conflict<unknown>['differences'][number];

interface Explanation {
  readonly differences: readonly Difference[];
  readonly attachments?: readonly (Omit<Difference, 'field'> & { readonly name: string })[];
  readonly in_conflict: boolean;
  readonly merge_refused?: string;
  readonly ancestor?: { readonly rev: string };
  readonly sides: readonly Omit<Side<unknown>, 'document'>[];
}

export async function* listRemoteConflicts<Body>(
  target: DatabaseNameAndCallExecutor,
  sideReads: SideReads,
  call: Call,
): AsyncIterable<Conflict<Body>> {
  checkCallOptions(call);
  const { calls, database } = target;
  let after: string | undefined;
  do {
    const page = await calls.json<{ rows: { id: string }[]; next?: string }>({
      ...call,
      database,
      path: '/_conflicts',
      query: { after },
    });
    for (const { id } of page.rows) {
      const conflict = await readConflict<Body>(target, id, call);
      sideReads.noteSides(id);
      if (conflict !== undefined) yield conflict;
    }
    after = page.next;
  } while (after !== undefined);
}

/** Undefined: the conflict was resolved meanwhile. */
async function readConflict<Body>(
  { calls, database, upgrader }: DatabaseNameAndCallExecutor,
  id: string,
  call: Call,
): Promise<Conflict<Body> | undefined> {
  const read = <Answer = Doc<Body>>(query: Record<string, string | boolean>) =>
    undefinedIfNotFound(calls.json<Answer>({ ...call, database, path: `/${documentUrlPath(id)}`, query }), true).then(
      (answer) => (query.rev && upgrader ? upgrader.upgrade(answer) : answer),
    );
  const explanation = await read<Explanation>({ explain_conflicts: true });
  if (!explanation?.in_conflict) return undefined;
  // An explanation names only the first of very many sides.
  const further = 'side_count' in explanation ? (await read({ conflicts: true }))?._conflicts : undefined;
  const sides: Side<Body>[] = [];
  for (const rev of new Set([...explanation.sides.map((side) => side.rev), ...(further ?? [])])) {
    const document = await read({ rev });
    if (document === undefined) return undefined;
    sides.push({ ...explanation.sides[sides.length], rev, document });
  }
  const ancestor = explanation.ancestor && (await read({ rev: explanation.ancestor.rev }));
  const { attachments = [], merge_refused: mergeRefused } = explanation;
  const files = attachments.map(({ name, ...values }) => ({
    field: formatFieldPath(['_attachments', name]),
    ...values,
  }));
  const differences = [...explanation.differences, ...files];
  return { id, sides, ancestor, differences, ...(mergeRefused !== undefined && { mergeRefused }) };
}
