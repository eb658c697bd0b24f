/** Translates the contents and questions of regions. Each line of a value is one member of the body, so lines merge separately. */

import type { HeldDocument, SimulatedReplicaContent } from '../../../regions/content.ts';
import type { RegionRequest, RegionResponse } from '../../../regions/requests.ts';
import type { LabMessage, ShownDocument, ShownRevision } from '../../happening.ts';
import { shownGraph } from '../shown-graph.ts';
import type { multiLeaderWords } from './words.ts';

const wholeNumber = /^(0|-?[1-9]\d{0,8})$/;
const encoder = new TextEncoder();
const decoder = new TextDecoder();
/** Contents never change, and the recorder looks at one after every tick. */
const shown = new WeakMap<SimulatedReplicaContent['documents'], readonly ShownDocument[]>();

export function bodyOf({ line, value }: { readonly line?: number; readonly value: string }, before = ''): Uint8Array {
  const lines = line === undefined ? { ...value.split('\n') } : { ...before.split('\n'), [line]: value };
  // A counter needs a number.
  const typed = (_: string, each: unknown) =>
    typeof each === 'string' && wholeNumber.test(each) ? Number(each) : each;
  return encoder.encode(JSON.stringify(lines, typed));
}

function textOf(body: Uint8Array): string {
  return Object.assign([], JSON.parse(decoder.decode(body))).join('\n');
}

/** The live leaves, the winner first. */
export function sidesOf({ documents }: SimulatedReplicaContent, id: string) {
  const document = documents.get(id);
  return (document?.graph.leaves ?? []).flatMap(({ deleted, revision }) => {
    const held = document?.bodies.get(revision);
    return deleted || held === undefined ? [] : [{ revision, value: textOf(held.body) }];
  });
}

export function documentsOf(content: SimulatedReplicaContent): readonly ShownDocument[] {
  const documents =
    shown.get(content.documents) ??
    [...content.documents.keys()].sort().map((id) => ({
      id,
      values: sidesOf(content, id).map(({ value }) => value),
      graph: graphOf(content.documents.get(id)!),
    }));
  shown.set(content.documents, documents);
  return documents;
}

function graphOf({ bodies, graph }: HeldDocument): readonly ShownRevision[] {
  return shownGraph(graph, (revision) => {
    const held = bodies.get(revision);
    return held && textOf(held.body);
  });
}

export function labMessageOfRequest(request: RegionRequest): LabMessage {
  switch (request.kind) {
    case 'changes':
      return said('ask_changes', 'routine', request);
    case 'missing':
      return said('offer', 'replication', request);
    case 'fetch':
      return said('fetch', 'replication', request);
    case 'write':
      return said('revisions', 'replication', request);
    default:
      return said('checkpoint', 'routine', request);
  }
}

export function labMessageOfResponse(answer: RegionResponse, request: RegionRequest): LabMessage {
  switch (answer.kind) {
    case 'changes':
      return answer.rows.length === 0 ? said('no_changes', 'routine', answer) : said('changes', 'replication', answer);
    case 'missing':
      return said(answer.named.length === 0 ? 'known' : 'fetch', 'replication', answer);
    case 'fetched':
      return said('revisions', 'replication', answer);
    case 'refused':
    case 'unknown':
      return said('not_now', 'routine', answer);
    default:
      return request.kind === 'write' ? said('stored', 'replication', answer) : said('checkpoint', 'routine', answer);
  }
}

function said(
  kind: keyof typeof multiLeaderWords,
  topic: LabMessage['topic'],
  content: RegionRequest | RegionResponse,
): LabMessage {
  if (!('revisions' in content)) return { kind, topic, values: [], detail: content };
  const revisions = content.revisions.map(({ body, path: _, ...rest }) => ({ ...rest, value: textOf(body) }));
  const values = revisions.filter(({ deleted }) => !deleted).map(({ value }) => value);
  return { kind, topic, values, detail: { ...content, revisions } };
}
