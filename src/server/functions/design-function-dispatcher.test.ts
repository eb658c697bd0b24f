import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import {
  documentEdit,
  encodeTestBody,
  openTestDatabases,
  writtenRevisionOf,
} from '../../../test/support/memory-database.ts';
import type { RevisionId } from '../../core/document/graph/revision.ts';
import { TercetError } from '../../core/errors/errors.ts';
import type { DesignDocumentText, DocumentRevision } from '../../storage/database/model.ts';
import { DesignFunctionDispatcher } from './design-function-dispatcher.ts';
import { defaultSandboxLimits } from './sandbox.ts';

/** The engine cannot check its time limit during this call. */
const native = 'var a = []; a.length = 4294967295; a.sort();';

let functions: DesignFunctionDispatcher;
beforeAll(() => {
  functions = new DesignFunctionDispatcher({ ...defaultSandboxLimits, timeMsMax: 500, memoryBytesMax: 8_000_000 });
});
afterAll(() => functions.close());

function designWith(source: string, id = '_design/v'): DesignDocumentText {
  const text = JSON.stringify({ _id: id, validate_doc_update: source });
  return { id, digest: text, text };
}

async function validate(design: DesignDocumentText, ...documents: readonly object[]): Promise<readonly unknown[]> {
  const texts = documents.map((document) => JSON.stringify([document, null, {}, {}]));
  const refusals = await functions.runValidation([design], texts, design.id);
  return refusals.map((refusal) => refusal && `${refusal.error}: ${refusal.reason}`);
}

describe('A validation', () => {
  it('is told as what it throws', async () => {
    const design = designWith(`function (doc) {
      if (doc.thrown) throw doc.thrown;
      if (doc.self) throw { forbidden: this._id };
      if (doc.fails) doc.a.b;
    }`);
    const thrown = [{ forbidden: 'no' }, { unauthorized: 'who?' }, { other: 'bar' }, 'text'];
    const documents = [{}, ...thrown.map((one) => ({ thrown: one })), { self: true }, { fails: true }];
    expect(await validate(design, ...documents)).toEqual([
      undefined,
      'forbidden: no',
      'unauthorized: who?',
      'unknown_error: bar',
      'unknown_error: text',
      'forbidden: _design/v',
      expect.stringMatching(/^unknown_error: The validate_doc_update function of _design\/v failed: TypeError: /),
    ]);
  });

  it('that does not compile refuses every write and says why', async () => {
    const [refusal] = await validate(designWith('function (doc) {\n doc..a; }'), {});
    expect(refusal).toMatch(
      /^compilation_error: Compilation of the validate_doc_update function failed: SyntaxError: .*line 2\) \(_design\/v\)$/,
    );
  });

  it.each([
    ['time', 'for (;;);', 'it takes longer than 0.5 seconds'],
    ['time, where nothing stops it', native, 'it takes longer than 0.5 seconds'],
    ['memory', '"x".repeat(1e7);', 'it takes more than 8 MB of memory'],
  ])('that takes too much %s refuses that write alone, while others are validated', async (_, code, why) => {
    const hurting = designWith(`function (doc) { if (doc.hurts) { ${code} } }`);
    const other = designWith(`function (doc) { if (doc.no) throw { forbidden: 'no' }; }`, '_design/other');
    const [mixed, others] = await Promise.all([
      validate(hurting, {}, { hurts: true }, {}),
      validate(other, {}, { no: true }),
    ]);
    const reason = `function_failed: The validate_doc_update function of _design/v was stopped: ${why}`;
    expect(mixed).toEqual([undefined, reason, undefined]);
    expect(others).toEqual([undefined, 'forbidden: no']);
  });

  describe('in a thread whose memory is limited', () => {
    const taking = (id: string) =>
      designWith(
        `function (doc) {
          var all = doc.keeps ? (globalThis.kept = []) : [];
          while (all.length < doc.megabytes) all.push('x'.repeat(1000).repeat(1000));
        }`,
        id,
      );

    function open() {
      const limited = new DesignFunctionDispatcher({ ...defaultSandboxLimits, engineBytesMax: 50_000_000 });
      onTestFinished(() => limited.close());
      return async (id: string, document: object) =>
        (await limited.runValidation([taking(id)], [JSON.stringify([document, null, {}, {}])], id))[0]?.reason;
    }

    it('is stopped when its values together are too large', async () => {
      const judge = open();
      expect(await judge('_design/a', { megabytes: 60 })).toMatch(/_design\/a was stopped: .*memory/);
      expect(await judge('_design/a', { megabytes: 25 })).toBeUndefined();
    });

    it('does not fail for the memory that another one keeps', async () => {
      const judge = open();
      expect(await judge('_design/a', { megabytes: 25, keeps: true })).toBeUndefined();
      expect(await judge('_design/b', { megabytes: 25 })).toBeUndefined();
    });
  });

  it('does not wait for all slow writes of another database', async () => {
    const slow = 'function () { for (var end = Date.now() + 200; Date.now() < end; ); }';
    const quick = designWith('function () {}', '_design/quick');
    await validate(quick, {});
    let done = 0;
    const slowOnes = [1, 2, 3, 4].map(async (n) => {
      await validate(designWith(`${slow} // ${n}`, '_design/slow'), {});
      done += 1;
    });
    await Promise.race(slowOnes);
    await validate(quick, {});
    expect(done).toBeLessThan(4);
    await Promise.all(slowOnes);
  });

  it('shares its time with the other validations of the write', async () => {
    const slow = 'function () { for (var end = Date.now() + 300; Date.now() < end; ); }';
    const designs = [1, 2, 3, 4].map((n) => designWith(slow, `_design/${n}`));
    const [refusal] = await functions.runValidation(designs, ['[{},null,{},{}]'], 'many');
    expect(refusal?.reason).toContain('0.5 seconds');
  });

  it('does not hand a huge reason to the node', async () => {
    const [refusal] = await validate(designWith(`function () { throw { forbidden: 'x'.repeat(200000) }; }`), {});
    expect(refusal).toMatch(/^function_failed: .{1,200}characters$/);
  });

  it('is not tried again and again for the documents of a batch', async () => {
    const hurting = designWith('function () { for (;;); }', '_design/always');
    const refusal = await validate(hurting, ...Array.from({ length: 50 }, () => ({})));
    const counts = ['was stopped', 'was not judged'].map(
      (words) => refusal.filter((one) => String(one).includes(words)).length,
    );
    expect(counts).toEqual([3, 47]);
  });
});

describe('A filter', () => {
  async function passing(filters: object, name: string, documents: readonly DocumentRevision[], request = {}) {
    const database = await (await openTestDatabases()).create('test');
    writtenRevisionOf((await database.edit([documentEdit('_design/f', { filters })]))[0]);
    const filter = functions.filter(database, { kind: 'filter', design: 'f', name }, request);
    if (filter.kind !== 'function') throw new Error('no function');
    return filter.passes(documents);
  }

  const documents = [1, 2, 3].map((n): DocumentRevision => {
    const revision = `1-${String(n).repeat(32)}` as RevisionId;
    return { id: `d${n}`, revision, deleted: false, body: encodeTestBody({ n }), attachments: [] };
  });

  it('gets the request, or emits as a map function does', async () => {
    const filters = {
      above: 'function (doc, req) { return doc.n > req.query.n; }',
      odd: { map: 'function (doc) { if (doc.n % 2) emit(); }' },
    };
    expect(await passing(filters, 'above', documents, { query: { n: '1' } })).toEqual([false, true, true]);
    expect(await passing(filters, 'odd', documents)).toEqual([true, false, true]);
  });

  it('that fails names the document', async () => {
    const filters = { f: 'function (doc) { return doc.n < 2 || doc.a.b; }' };
    await expect(passing(filters, 'f', documents)).rejects.toThrow(/filter function 'f' .*TypeError.*"d2"/);
  });

  it('that does not come to an end names the document, too', async () => {
    const filters = { f: `function (doc) { if (doc.n === 2) { ${native} } return true; }` };
    await expect(passing(filters, 'f', documents)).rejects.toThrow(/longer than 0.5 seconds .document "d2"/);
  });
});

describe('A design document', () => {
  const fine = 'function () {}';

  it('is taken when all of its functions compile', async () => {
    await functions.mustCompile(
      {
        views: { lib: { a: 'not ( compiled' }, v: { map: fine, reduce: '_sum' }, w: { map: fine, reduce: fine } },
        filters: { f: 'function f(doc, req) { return true; };', m: { map: fine } },
        validate_doc_update: '(doc) => {}',
      },
      'user:ann',
    );
    await functions.mustCompile({ language: 'erlang', views: { v: { map: 'fun({Doc}) -> ok end.' } } }, 'user:ann');
  });

  it.each([
    [{ views: { v: { map: 'function (doc {' } } }, "map function in the 'v' view"],
    [{ views: { v: { map: fine, reduce: 'values.length' } } }, "reduce function in the 'v' view"],
    [{ filters: { f: 'return true' } }, "filter function 'f'"],
    [{ filters: { f: {} } }, "filter function 'f'"],
    [{ validate_doc_update: '42' }, 'validate_doc_update function'],
  ])('is refused with the name of what does not compile: %j', async (design, name) => {
    const error = await functions.mustCompile(design, 'user:ann').catch((cause: unknown) => cause);
    expect(error).toBeInstanceOf(TercetError);
    expect(error).toMatchObject({ code: 'compilation_error' });
    expect((error as TercetError).reason).toMatch(new RegExp(`^Compilation of the ${name} failed: \\w+Error: `));
  });
});
