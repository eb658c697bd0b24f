/** Brings the changes of a save into a stored body that the person may not have seen, for draft-saves.ts and refused-merges.ts. */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import type { JsonObject } from '../../../core/document/json/json-values.ts';
import { parseStoredJson } from '../../../core/document/json/stored-json.ts';
import { listDeclaredMoves } from '../../../core/document/merge/field-rules.ts';
import { mergeConflictingLeaves } from '../../../core/document/merge/merge-leaves.ts';
import { parseRevisionHistory } from '../../../core/sync/synced-document.ts';
import type { DeviceWriteContext } from './document-entry.ts';
import { canonicalDocumentBodyOf, decodeUtf8 } from './edits.ts';
import { deviceHistoryReaderOf, toResolvableLeaf } from './history-reader.ts';

/** A stored body with the person's changes. Undefined when they clash. */
export function mergedInto(
  stored: string,
  saving: { readonly seen: string; readonly wanted: string },
  context: DeviceWriteContext,
): string | undefined {
  if (stored === saving.seen) return saving.wanted;
  const seen = parseStoredJson(saving.seen);
  const wanted = parseStoredJson(saving.wanted);
  const present = parseStoredJson(stored);
  // Only the changed fields take part. So a text that was typed without a state of Yjs is merged as a plain one.
  const changed = Object.keys({ ...seen, ...wanted }).filter(
    (name) =>
      canonicalDocumentBodyOf({ value: seen[name] }) !== canonicalDocumentBodyOf({ value: wanted[name] }) ||
      (name === 'text' && seen.yjs !== wanted.yjs),
  );
  const names = withOtherNamesOfMoves(changed, Object.keys(present), context);
  const changedOf = (body: JsonObject) => Object.fromEntries(names.map((name) => [name, body[name]]));
  if (canonicalDocumentBodyOf(changedOf(seen)) === canonicalDocumentBodyOf(changedOf(present)))
    return canonicalDocumentBodyOf({ ...present, ...changedOf(wanted) });
  const merged = mergeSave(
    [wanted, present, seen].map((body) => canonicalDocumentBodyOf(changedOf(body))),
    context,
  );
  return merged && canonicalDocumentBodyOf({ ...present, ...changedOf(parseStoredJson(merged)) });
}

/** The old and the new name of a moved field are one value, so a save of one clashes with an unseen change of the other. */
function withOtherNamesOfMoves(changed: readonly string[], present: readonly string[], { rules }: DeviceWriteContext) {
  const matching = (names: readonly string[], [first]: readonly string[]) =>
    names.filter((name) => first === name || first === '*');
  const moves = listDeclaredMoves(rules).filter(({ from, to }) =>
    [from, to].some((path) => matching(changed, path)[0]),
  );
  return [...changed, ...moves.flatMap(({ from, to }) => [...matching(present, from), ...matching(present, to)])];
}

/**
 * Merges a save as a document of its own with two sides, of which the save is the later one. Undefined when they clash.
 * @param bodies the wanted one, the present one, and the seen one
 */
function mergeSave(
  bodies: readonly string[],
  { digest, lacksTextRule, rule = 'merge', rules }: DeviceWriteContext,
): string | undefined {
  // `latest` would choose one of two texts, which a node can merge.
  if (lacksTextRule && new Set(bodies.map((body) => JSON.parse(body).text)).size > 2) return undefined;
  const graph = parseRevisionHistory('2-b<1-a 2-a 1-a');
  const versions = bodies.map((body, at) => ({ rev: graph.nodes[at]!.revision, body }));
  const history = deviceHistoryReaderOf({ id: '', history: '', sides: 2, versions }, graph, { digest, rules });
  const timeOf = (revision: RevisionId) => versions.length - versions.findIndex(({ rev }) => rev === revision);
  const merge = mergeConflictingLeaves({
    rule,
    history: { ...history, isSynthetic: true, timeOf },
    leaves: versions.slice(0, 2).map(toResolvableLeaf),
    joinsAllSides: true,
  });
  return merge.kind === 'merged' && merge.revision.parents.length > 1 ? decodeUtf8(merge.revision.body) : undefined;
}

/** A program has read `stored` with its long numbers rounded. Fields that it has not changed get their digits back. */
export function unrounded(body: string, stored = '{}'): string {
  const [given, rounded, exact] = [JSON.parse(body), JSON.parse(stored), parseStoredJson(stored)];
  for (const name of Object.keys(given))
    if (JSON.stringify(given[name]) === JSON.stringify(rounded[name])) given[name] = exact[name];
  return canonicalDocumentBodyOf(given);
}
