import { describe, expect, it } from 'vitest';
import { applyUpdate, encodeStateAsUpdate } from 'yjs';
import { sha256Digest128 } from '../../runtime/digest.ts';
import type { RevisionId } from '../graph/revision.ts';
import { canonicalJson } from '../json/canonical-json.ts';
import type { JsonObject } from '../json/json-values.ts';
import {
  attachCrdtState,
  createEmptyYjsDoc,
  plainTextOfYjsDoc,
  type RevisionWithJsonBody,
  yjsDocOfRevision,
  yjsDocToBodyFields,
} from './shared-text.ts';

const bytes = (body: JsonObject) => new TextEncoder().encode(canonicalJson(body, 10));
const kept = { digest: sha256Digest128, always: false };
const parsed = (body: Uint8Array) => JSON.parse(new TextDecoder().decode(body)) as JsonObject;

/** The revisions of one document, oldest first; only the last `kept` bodies are stored. */
function history(bodies: readonly JsonObject[], kept = bodies.length) {
  const all = bodies.map((body, at): RevisionWithJsonBody => ({ revision: `${at + 1}-a` as RevisionId, body }));
  const stored = all.slice(all.length - kept);
  const parentOf = (revision: RevisionId) => stored[stored.findIndex((each) => each.revision === revision) - 1];
  return { newest: all.at(-1)!, sources: { parentOf, digest: sha256Digest128 } };
}

function open(bodies: readonly JsonObject[], kept?: number) {
  const { newest, sources } = history(bodies, kept);
  return yjsDocOfRevision(newest, sources);
}

function typed(text: string, before = createEmptyYjsDoc()) {
  before.getText('text').insert(before.getText('text').length, text);
  return before;
}

/** What a live document shows that got both texts. */
function union(...texts: readonly ReturnType<typeof createEmptyYjsDoc>[]): string {
  const all = createEmptyYjsDoc();
  for (const text of texts) applyUpdate(all, encodeStateAsUpdate(text));
  return plainTextOfYjsDoc(all);
}

describe('a text that was stored', () => {
  it('is not there twice when an editor comes back with it', () => {
    const editor = typed('Hello');
    const stored = yjsDocToBodyFields(editor);
    expect(union(open([stored]), editor)).toBe('Hello');
    const changed = parsed(attachCrdtState(bytes({ text: 'Hello world' }), bytes(stored), kept));
    expect(union(open([stored, changed]), editor)).toBe('Hello world');
    expect(union(open([changed]), editor)).toBe('Hello world');
  });

  it.each([
    ['with the state that it had', (now: JsonObject) => now.yjs],
    ['with an old state', (_now: JsonObject, old: JsonObject) => old.yjs],
    ['without a state', () => undefined],
    ['with nonsense for a state', () => 'nonsense'],
    ['with a state that announces thirty million edits', () => 'AYCHpw4FAAAB'],
  ])('takes a change of the plain text as an edit, written %s', (_how, state) => {
    const editor = typed('one\n');
    const old = yjsDocToBodyFields(editor);
    const now = yjsDocToBodyFields(typed('two\n', editor));
    const yjs = state(now, old);
    const edited = parsed(
      attachCrdtState(bytes({ text: 'one\nzero\ntwo\n', ...(yjs !== undefined && { yjs }) }), bytes(now), kept),
    );
    typed('three\n', editor);
    expect(union(open([edited]), editor)).toBe('one\nzero\ntwo\nthree\n');
  });

  it('can be put back to an old revision with the state of that time', () => {
    const editor = typed('good');
    const old = yjsDocToBodyFields(editor);
    const now = yjsDocToBodyFields(typed(' bad', editor));
    const restored = parsed(attachCrdtState(bytes(old), bytes(now), kept));
    expect(union(open([restored]), editor)).toBe('good');
  });

  it('keeps other fields and their edits as they are', () => {
    const before = bytes({ ...yjsDocToBodyFields(typed('Hello')), title: 'a' });
    const edited = bytes({ ...parsed(before), title: 'b' });
    expect(attachCrdtState(edited, before, kept)).toBe(edited);
    const foreign = bytes({ yjs: 'the name of a yacht' });
    expect(attachCrdtState(edited, foreign, kept)).toBe(edited);
    const without = bytes({ text: 'plain again', yjs: null });
    expect(attachCrdtState(without, before, kept)).toBe(without);
  });
});

describe('revisions that a replicator brings', () => {
  it('are the same edits on every node and in every order', () => {
    const stored = yjsDocToBodyFields(typed('a'));
    const bodies = [stored, { ...stored, text: 'ab' }, { ...stored, text: 'abc' }];
    const whole = open(bodies);
    expect(union(open(bodies.slice(0, 2)), whole, open(bodies))).toBe('abc');
    expect(union(open([{ text: 'a' }]), open([{ text: 'a' }, { text: 'ab' }]))).toBe('ab');
  });

  it('merge with what people type at the same time', () => {
    const editor = typed('Hello');
    const stored = yjsDocToBodyFields(editor);
    typed(' world', editor);
    expect(union(open([stored, { ...stored, text: 'Oh, Hello' }]), editor)).toBe('Oh, Hello world');
  });

  it('of which a deletion takes the text away, but not what is typed meanwhile', () => {
    const editor = typed('Hello');
    const stored = yjsDocToBodyFields(editor);
    typed('!', editor);
    expect(union(open([stored, {}]), editor)).toBe('!');
  });
});
