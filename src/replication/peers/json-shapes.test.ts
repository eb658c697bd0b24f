import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { type JsonShape, json } from './json-shapes.ts';
import { MalformedMessageError } from './peer-frames.ts';

/** A shape, a value that fits it, and for each part of the value a copy in which only that part is wrong. */
interface Sample {
  readonly shape: JsonShape<unknown>;
  readonly value: unknown;
  readonly faults: readonly (readonly [path: string, value: unknown])[];
}

function leaf<Value>(shape: JsonShape<Value>, value: unknown, wrong: unknown): Sample {
  return { shape: shape as JsonShape<unknown>, value, faults: [['', wrong]] };
}

function around<Value>(
  shape: JsonShape<Value>,
  inner: Sample,
  step: string,
  wrap: (value: unknown) => unknown,
): Sample {
  const outer = leaf(shape, wrap(inner.value), 'flat');
  return {
    ...outer,
    faults: [...outer.faults, ...inner.faults.map(([path, wrong]) => [step + path, wrap(wrong)] as const)],
  };
}

const nestings: readonly ((inner: Sample) => Sample)[] = [
  (inner) => around(json.array(inner.shape), inner, '[1]', (item) => [inner.value, item]),
  (inner) => around(json.tuple(json.string, inner.shape), inner, '[1]', (item) => ['a', item, 'later']),
  (inner) => around(json.record(inner.shape), inner, '.n2', (n2) => ({ n1: inner.value, n2 })),
  (inner) =>
    around(json.object({ absent: json.number.optional(), a: inner.shape }), inner, '.a', (a) => ({ a, later: 1 })),
  (inner) => around(json.object({ a: inner.shape.optional() }), inner, '.a', (a) => ({ a })),
  (inner) =>
    around(json.union('op', { x: { b: json.string }, y: { b: inner.shape } }), inner, '.b', (b) => ({ op: 'y', b })),
];

const anyLeaf = fc.oneof(
  fc.string().map((text) => leaf(json.string, text, 1)),
  fc.integer().map((number) => leaf(json.number, number, Number.NaN)),
  fc.boolean().map((flag) => leaf(json.boolean, flag, 'true')),
  fc.constantFrom('a', 'b').map((name) => leaf(json.oneOf('a', 'b'), name, 'c')),
  fc.constantFrom(null, 1).map((value) => leaf(json.number.nullable(), value, '1')),
);

it('gives back every value that fits, with its unknown fields, and names the path of a wrong part', async () => {
  const law = fc.property(anyLeaf, fc.array(fc.constantFrom(...nestings), { maxLength: 5 }), (first, steps) => {
    const { faults, shape, value } = steps.reduce((inner, nest) => nest(inner), first);
    expect(shape.decode(shape.encode(value))).toEqual(value);
    for (const [path, wrong] of faults) expect(() => shape.decode(shape.encode(wrong))).toThrow(`body${path} is not `);
  });
  await fc.assert(law);
});

it.each([
  ['{"op":', 'body is not JSON'],
  ['[]', 'body is not an object'],
  ['null', 'body is not an object'],
  ['{"op":"constructor"}', 'body.op is not open or next'],
  ['{"op":"next"}', 'body.at is not an array'],
  ['{"op":"next","at":[1]}', 'body.at[1] is not a number'],
])('refuses %s', (text, reason) => {
  const shape = json.union('op', { open: {}, next: { at: json.tuple(json.number, json.number) } });
  expect(() => shape.decode(Buffer.from(text))).toThrow(new MalformedMessageError(reason));
});

it('compiles only if the shapes say exactly what the type says', () => {
  interface Row {
    readonly size?: 'short' | 'long';
  }
  expect(json.objectOf<Row>({ size: json.oneOf('short', 'long').optional() }).fits({})).toBe(true);
  // @ts-expect-error The shape would refuse a row without a size.
  json.objectOf<Row>({ size: json.oneOf('short', 'long').nullable() });
  // @ts-expect-error The shape would refuse a long row.
  json.objectOf<Row>({ size: json.oneOf('short').optional() });
  // @ts-expect-error The shape would let any size pass.
  json.objectOf<Row>({ size: json.string.optional() });
  // @ts-expect-error The shape would not check the size.
  json.objectOf<Row>({});
  // @ts-expect-error The shape would refuse a row without a name.
  json.objectOf<{ name?: string }>({ name: json.string });
});
