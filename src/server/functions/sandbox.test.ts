import { afterEach, describe, expect, it, vi } from 'vitest';
import { loadQuickJsEngine } from './quickjs-engine.ts';
import { defaultSandboxLimits, JavaScriptSandbox, SandboxFault } from './sandbox.ts';

const engine = await loadQuickJsEngine(defaultSandboxLimits.engineBytesMax);
const limits = { ...defaultSandboxLimits, timeMsMax: 200, memoryBytesMax: 8_000_000 };
const open = new Set<JavaScriptSandbox>();

afterEach(() => {
  for (const sandbox of open) sandbox.close();
  open.clear();
  vi.unstubAllEnvs();
});

function openSandbox(library: unknown = {}): JavaScriptSandbox {
  const sandbox = new JavaScriptSandbox(engine, { limits, library });
  open.add(sandbox);
  return sandbox;
}

function mapped(source: string, documents: readonly object[], library?: unknown): unknown {
  const sandbox = openSandbox(library);
  return JSON.parse(sandbox.call('map', sandbox.compile(source), JSON.stringify(documents), 10));
}

function faultOf(work: () => unknown): SandboxFault {
  try {
    work();
  } catch (error) {
    if (error instanceof SandboxFault) return error;
    throw error;
  }
  throw new Error('nothing went wrong');
}

describe('A map function', () => {
  it('gives the rows of each document', () => {
    const source = 'function (doc) { for (var tag in doc.tags) emit([doc.tags[tag], doc._id], { n: 1 }); };';
    expect(mapped(source, [{ _id: 'a', tags: ['x', 'y'] }, { _id: 'b' }])).toEqual([
      [
        [['x', 'a'], { n: 1 }],
        [['y', 'a'], { n: 1 }],
      ],
      [],
    ]);
  });

  it('has no rows of a document for which it throws, and tells why', () => {
    expect(mapped('(doc) => { emit(1); emit(doc.a.b, null); }', [{ a: { b: 2 } }, {}])).toEqual([
      [
        [1, null],
        [2, null],
      ],
      { error: expect.stringContaining('TypeError') },
    ]);
  });

  it('emits a bounded number of rows', () => {
    const source = 'function (doc) { for (var i = 0; i < 11; i++) emit(i, null); }';
    expect(mapped(source, [{}])).toEqual([{ error: 'it emits 11 rows' }]);
  });

  it('changes no document for the next function', () => {
    expect(mapped('function (doc) { doc.a = 1; emit(doc.a, doc.b); }', [{ a: 0, b: { c: 1 } }])).toEqual([
      [[0, { c: 1 }]],
    ]);
  });

  it('finds modules of its design document', () => {
    const library = { views: { lib: { tax: 'exports.of = require("./rate").rate * 2;', rate: 'exports.rate = 4' } } };
    const source = 'function (doc) { emit(require("views/lib/tax").of, toJSON([1])); }';
    expect(mapped(source, [{}], library)).toEqual([[[8, '[1]']]]);
    expect(mapped('function (doc) { require("views/lib/none"); }', [{}], library)).toEqual([
      { error: 'Error: Module views/lib/none does not exist.' },
    ]);
  });
});

describe('Functions of other kinds', () => {
  it('reduce values and reductions', () => {
    const sandbox = openSandbox();
    const reduce = sandbox.compile(
      'function (keys, values, rereduce) { return rereduce ? sum(values) : values.length; }',
    );
    expect(sandbox.call('reduce', reduce, '[["a","x"]]', '[7]', false)).toBe('1');
    expect(sandbox.call('reduce', reduce, 'null', '[1,2]', true)).toBe('3');
  });

  it('refuse writes', () => {
    const sandbox = openSandbox();
    const validate = sandbox.compile(`function (doc, old, user, security) {
      if (!user.name) throw { unauthorized: 'sign in' };
      if (old && old.owner !== user.name) throw { forbidden: 'not yours' };
      doc.title.length;
    }`);
    const judge = (...values: readonly unknown[]) => sandbox.call('validate', validate, JSON.stringify(values));
    expect(judge({ title: '' }, null, { name: 'kim' }, {})).toBe('');
    expect(judge({}, null, {}, {})).toBe('{"unauthorized":"sign in"}');
    expect(judge({}, { owner: 'lee' }, { name: 'kim' }, {})).toBe('{"forbidden":"not yours"}');
    expect(judge({}, null, { name: 'kim' }, {})).toContain('TypeError');
  });

  it('filter documents', () => {
    const sandbox = openSandbox();
    const filter = sandbox.compile('function (doc, req) { return doc.kind === req.query.kind; }');
    const request = '{"query":{"kind":"a"}}';
    expect(sandbox.call('filter', filter, '[{"kind":"a"},{"kind":"b"}]', request)).toBe('[1,0]');
    const map = sandbox.compile('function (doc) { if (doc.kind) emit(null, null); }');
    expect(sandbox.call('filterByMap', map, '[{"kind":"a"},{}]')).toBe('[1,0]');
  });
});

describe('A function that hurts', () => {
  it.each([
    ['never ends', 'function () { for (;;); }', 'time', 'it takes longer than 0.2 seconds'],
    ['catches everything', 'function () { for (;;) try { for (;;); } catch (_) {} }', 'time', '0.2 seconds'],
  ])('that %s is stopped, and others go on', (_, source, kind, message) => {
    const sandbox = openSandbox();
    const fault = faultOf(() => sandbox.call('map', sandbox.compile(source), '[{}]', 10));
    expect(fault.kind).toBe(kind);
    expect(fault.message).toContain(message);
    const usual = sandbox.compile('function (doc) { emit(1, 2); }');
    expect(sandbox.call('map', usual, '[{}]', 10)).toBe('[[[1,2]]]');
  });

  it.each([
    [
      'takes all memory',
      'function () { var all = []; for (;;) all.push("x".repeat(1e5).split("")); }',
      'out of memory',
    ],
    [
      'hides memory in buffers',
      'function () { emit([typeof ArrayBuffer, typeof Uint8Array], 1); }',
      '["undefined","undefined"]',
    ],
    ['calls itself for ever', 'function f() { return f(); }', 'stack overflow'],
    ['sees the node', 'function () { emit([typeof process, typeof fetch, typeof setTimeout], null); }', 'undefined'],
  ])('that %s has no rows', (_, source, message) => {
    expect(JSON.stringify(mapped(source, [{}]))).toContain(message);
  });

  it.each([
    ['function (doc) { emit(doc.a, }', /SyntaxError: .*line 1/],
    ['function (doc) {\n emit(doc.a, ;\n}', /SyntaxError: .*line 2/],
    ['42', /it is no function/],
  ])('that does not compile is told with its line: %j', (source, message) => {
    const fault = faultOf(() => openSandbox().compile(source));
    expect(fault.kind).toBe('compilation');
    expect(fault.message).toMatch(message);
  });
});

describe('The source of a function', () => {
  it.each([
    'function (doc) { emit(1); }; // function (other) {}',
    'var k = 1; function (doc) { emit(k); }',
    'const k = 1\nfunction (doc) { [k].forEach(function (one) { emit(one); }); }',
    'function one() { return function () { return 1; }; } function (doc) { emit(one()()); }',
    'function (doc) { emit(one()); } function one() { return 1; }',
    'function one() { return 1; } function map(doc) { emit(one()); }',
    'function one() { return 1; }; (doc) => emit(one())',
    '"use strict"; var text = "function ("; function (doc) { emit(text.length - 9); } /* } */',
  ])('may be %j', (source) => {
    expect(mapped(source, [{}])).toEqual([[[1, null]]]);
  });

  it('keeps its variables from other functions', () => {
    const sandbox = openSandbox();
    const [first] = [1, 2].map((k) => sandbox.compile(`var k = ${k}; function () { emit(k); }`));
    expect(sandbox.call('map', first!, '[{}]', 10)).toBe('[[[1,null]]]');
  });

  it('is refused with the line of its mistake', () => {
    const fault = faultOf(() => openSandbox().compile('var k;\nfunction (doc) {\n  emit(1 1);\n}'));
    expect(fault.message).toContain('line 3');
  });
});

describe('On a machine in Seoul', () => {
  it.each([
    ['new Date("2018-06-14T20:00:00Z").getDate()', 14],
    ['[new Date(1970, 0, 1).getTime(), Date.parse("1970-01-01T00:00")]', [0, 0]],
    ['[new Date("2018-02-30"), Date.parse("2018-04-31T10:00Z"), new Date("2016-02-29").getDate()]', [null, null, 29]],
    ['[new Date() instanceof Date, new Date().constructor === Date, typeof Date()]', [true, true, 'string']],
    ['/(\\d+)(x)?/.test("a12b") && [RegExp.$1, RegExp.$2, RegExp["$`"], RegExp.rightContext]', ['12', '', 'a', 'b']],
    ['"a1b2".replace(/(\\d)/g, () => RegExp.$1 * 2)', 'a2b4'],
    ['"a1b2".replace(/(\\d)/g, "") + RegExp.$1', 'ab2'],
    ['["é", "f", "e"].sort((a, b) => a.localeCompare(b))', ['e', 'é', 'f']],
    ['["10", "9"].sort(new Intl.Collator("en", { numeric: true }).compare)', ['9', '10']],
    ['[(1234.5).toLocaleString(), [1234.5].toLocaleString("de")]', ['1,234.5', '1.234,5']],
    ['new Date(0).toLocaleString("en-US", { month: "long" })', 'January'],
    ['new Date(0).toLocaleString()', '1/1/1970, 12:00:00 AM'],
    ['new Date(0).toLocaleTimeString("de", { timeZone: "Europe/Berlin" })', '01:00:00'],
    ['"I".toLocaleLowerCase("tr")', 'ı'],
  ])('%s is %j', (expression, value) => {
    vi.stubEnv('TZ', 'Asia/Seoul');
    expect(new Date(0).getHours()).toBe(9);
    const rows = [[[value, null]]];
    expect(mapped(`function () { emit(${expression}); }`, [{}])).toEqual(rows);
    expect(mapped('() => emit(require("a").value)', [{}], { a: `exports.value = ${expression}` })).toEqual(rows);
  });

  it('a wrong language is an error of the function', () => {
    expect(mapped('() => emit((1).toLocaleString("no such"))', [{}])).toEqual([
      { error: expect.stringContaining('RangeError') },
    ]);
  });
});
