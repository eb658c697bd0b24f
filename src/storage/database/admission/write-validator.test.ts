import { Readable } from 'node:stream';
import { describe, expect, it } from 'vitest';
import {
  documentEdit,
  openTestDatabases,
  readBodyValue,
  replicatedRevision,
  runValidationInThread,
  writeDocument,
  writtenRevisionOf,
} from '../../../../test/support/memory-database.ts';
import { createMemoryStore } from '../../store/memory-store.ts';
import type { Database } from '../database.ts';
import type { DocumentEdit, EditOutcome, WriteUserContext } from '../model.ts';
import type { ValidationFunctionRunner } from './write-validator.ts';

const kim: WriteUserContext = { name: 'kim', roles: ['clerk'], isAdmin: false };
const limited = `function (doc, old, user, security) { if (doc.n > 9) throw 'above 9'; }`;
const shown = `function () { throw JSON.stringify([...arguments]); }`;

function by(author: WriteUserContext, written: DocumentEdit): DocumentEdit {
  return { ...written, author };
}

function reasonsOf(outcomes: readonly EditOutcome[]): readonly (string | undefined)[] {
  return outcomes.map((outcome) => (outcome.kind === 'failed' ? outcome.error.reason : undefined));
}

/** A judge that waits, and tells when it was asked. */
function slowJudge() {
  const asked: (() => void)[] = [];
  let tell = (): void => undefined;
  const judge: ValidationFunctionRunner = async (functions, texts, database) => {
    await new Promise<void>((answer) => {
      asked.push(answer);
      tell();
    });
    return runValidationInThread(functions, texts, database);
  };
  const nextAsked = async (): Promise<() => void> => {
    if (asked.length === 0) await new Promise<void>((resolve) => (tell = resolve));
    return asked.shift()!;
  };
  return { judge, nextAsked };
}

async function open(judge?: ValidationFunctionRunner): Promise<Database> {
  return (await openTestDatabases(createMemoryStore(), undefined, undefined, 'n1', judge)).create('test');
}

describe('A function that decides on writes', () => {
  it('refuses single documents of a request', async () => {
    const database = await open();
    await writeDocument(database, '_design/v', { validate_doc_update: limited });
    const outcomes = await database.edit([
      by(kim, documentEdit('a', { n: 1 })),
      by(kim, documentEdit('b', { n: 10 })),
      by(kim, documentEdit('c', { n: 2 })),
    ]);
    expect(reasonsOf(outcomes)).toEqual([undefined, 'above 9', undefined]);
    expect(database.read('b').kind).toBe('missing');
  });

  it('changes nothing in which stubs of attachments are found, and which are missing', async () => {
    const answers = async (design: object) => {
      const database = await open();
      await writeDocument(database, '_design/v', design);
      const blob = await database.storeBlob(Readable.from([Buffer.from('tea')]), 100);
      const stub = (name: string) => ({ kind: 'keep', name }) as const;
      const content = (name: string) => ({ kind: 'stored', name, contentType: 'text/plain', blob }) as const;
      const revisions = [
        { ...replicatedRevision('lost', 2, ['b', 'a']), attachments: [stub('x')] },
        { ...replicatedRevision('chain', 1, ['a']), attachments: [content('x')] },
        { ...replicatedRevision('chain', 2, ['b', 'a']), attachments: [stub('x'), content('y')] },
        { ...replicatedRevision('chain', 3, ['c', 'b', 'a']), attachments: [stub('y')] },
        { ...replicatedRevision('chain', 4, ['d', 'c', 'b', 'a']), attachments: [stub('z')] },
      ];
      const failed = await database.insert(revisions.map((each) => ({ ...each, author: kim })));
      return [failed.map((each) => each.kind === 'failed' && [each.id, each.error.code]), database.read('chain')];
    };
    const expected = [
      [
        ['lost', 'missing_stub'],
        ['chain', 'missing_stub'],
      ],
      { document: { revision: '3-c' } },
    ];
    expect(await answers({})).toMatchObject(expected);
    expect(await answers({ validate_doc_update: limited })).toMatchObject(expected);
  });

  it('gets the document as it would be, the one that it replaces, who writes, and who may', async () => {
    const database = await open();
    const first = await writeDocument(database, 'a', { n: 1 });
    await writeDocument(database, '_design/v', { validate_doc_update: shown });
    const security = database.security();
    const user = { db: 'test', name: 'kim', roles: ['clerk'] };
    const [told] = reasonsOf(await database.edit([by(kim, documentEdit('b', { n: 1 }))]));
    expect(JSON.parse(told!)).toEqual([{ _id: 'b', n: 1 }, null, user, security]);
    const deletion = by({ name: undefined, roles: [], isAdmin: true }, documentEdit('a', {}, first, true));
    const [toldOfDeletion] = reasonsOf(await database.edit([deletion]));
    const names = { _id: 'a', _rev: first, _revisions: { start: 1, ids: [first.slice(2)] } };
    expect(JSON.parse(toldOfDeletion!)).toEqual([
      { ...names, _deleted: true },
      { ...names, n: 1 },
      { db: 'test', name: null, roles: ['_admin'] },
      security,
    ]);
  });

  it('judges a revision from elsewhere against its newest ancestor, and one that is known not at all', async () => {
    const database = await open();
    await database.insert([replicatedRevision('a', 1, ['1'.repeat(32)])]);
    await writeDocument(database, '_design/v', { validate_doc_update: shown });
    const known = { ...replicatedRevision('a', 1, ['1'.repeat(32)]), author: kim };
    const next = {
      ...replicatedRevision(
        'a',
        3,
        ['3', '2', '1'].map((digit) => digit.repeat(32)),
      ),
      author: kim,
    };
    const outcomes = await database.insert([known, next]);
    expect(outcomes).toHaveLength(1);
    const [proposed, former] = JSON.parse(reasonsOf(outcomes)[0]!);
    expect([proposed._rev, former._rev]).toEqual([next.revision, known.revision]);
  });

  it('leaves a row in the refusals when it refuses a merge from elsewhere', async () => {
    const databases = await openTestDatabases(createMemoryStore());
    const database = await databases.create('test');
    const [base, left, right, joint] = ['1'.repeat(32), '2'.repeat(32), '3'.repeat(32), '4'.repeat(32)];
    const sides = [
      replicatedRevision('a', 2, [left, base], { x: 1 }),
      replicatedRevision('a', 2, [right, base], { y: 1 }),
    ];
    await database.insert([replicatedRevision('a', 1, [base]), ...sides]);
    await writeDocument(database, '_design/v', {
      validate_doc_update: `function (doc) { if (doc.x && doc.y) throw 'both'; }`,
    });
    const merge = replicatedRevision('a', 3, [joint, left, base], { x: 1, y: 1 });
    const parents = sides.map(({ revision }) => revision);
    expect(reasonsOf(await database.insert([{ ...merge, parents, author: kim }]))).toEqual(['both']);
    expect(databases.refusals.latestOf('test')).toMatchObject([{ by: 'validation', id: 'a', user: 'kim', count: 1 }]);
  });

  it('is not asked about what the node itself writes, or about design documents', async () => {
    const database = await open();
    await writeDocument(database, '_design/v', { validate_doc_update: `function () { throw 'never'; }` });
    await writeDocument(database, 'a', {});
    await database.insert([replicatedRevision('b', 1, ['1'.repeat(32)])]);
    const outcomes = await database.edit([by(kim, documentEdit('_design/w', {})), by(kim, documentEdit('c', {}))]);
    expect(reasonsOf(outcomes)).toEqual([undefined, 'never']);
  });

  it('does not count for the documents that come with it', async () => {
    const database = await open();
    const outcomes = await database.edit([
      by(kim, documentEdit('_design/v', { validate_doc_update: limited })),
      by(kim, documentEdit('a', { n: 10 })),
    ]);
    expect(reasonsOf(outcomes)).toEqual([undefined, undefined]);
    expect(reasonsOf(await database.edit([by(kim, documentEdit('b', { n: 10 }))]))).toEqual(['above 9']);
  });

  it('is in force after a restart, and no more once its document is deleted', async () => {
    const store = createMemoryStore();
    const first = await (await openTestDatabases(store)).create('test');
    const design = await writeDocument(first, '_design/v', { validate_doc_update: limited });
    const again = (await openTestDatabases(store)).get('test');
    expect(reasonsOf(await again.edit([by(kim, documentEdit('a', { n: 10 }))]))).toEqual(['above 9']);
    writtenRevisionOf((await again.edit([documentEdit('_design/v', {}, design, true)]))[0]);
    expect(reasonsOf(await again.edit([by(kim, documentEdit('a', { n: 10 }))]))).toEqual([undefined]);
  });
});

describe('Nothing gets past the functions in force', () => {
  it('when a design document is written while a write is judged', async () => {
    const { judge, nextAsked } = slowJudge();
    const database = await open(judge);
    const design = await writeDocument(database, '_design/v', { validate_doc_update: 'function () {}' });
    const writing = database.edit([by(kim, documentEdit('a', { n: 10 }))]);
    const letPass = await nextAsked();
    await writeDocument(database, '_design/v', { validate_doc_update: limited }, design);
    letPass();
    (await nextAsked())();
    expect(reasonsOf(await writing)).toEqual(['above 9']);
  });

  it('when the first design document goes to the disk together with a write', async () => {
    const database = await open();
    const [, outcomes] = await Promise.all([
      writeDocument(database, '_design/v', { validate_doc_update: limited }),
      database.edit([by(kim, documentEdit('a', { n: 10 }))]),
    ]);
    expect(reasonsOf(outcomes)).toEqual(['above 9']);
  });

  it('when two writes of a document are judged at the same time', async () => {
    const { judge, nextAsked } = slowJudge();
    const database = await open(judge);
    const base = await writeDocument(database, 'a', { n: 8 });
    const onlyUp = `function (doc, old) { if (old && doc.n < old.n) throw 'down'; }`;
    await writeDocument(database, '_design/v', { validate_doc_update: onlyUp });
    const writes = [20, 9].map((n) => database.edit([by(kim, documentEdit('a', { n }, base))]));
    const answers = [await nextAsked(), await nextAsked()];
    for (const answer of answers) answer();
    const [first, second] = reasonsOf((await Promise.all(writes)).flat());
    expect([first, second]).toEqual([undefined, 'Document update conflict.']);
    expect(readBodyValue(database, 'a')).toEqual({ n: 20 });
  });
});
