/**
 * Runtime schemas that validate the JSON between nodes. Each subsystem that declares a peer request (typed-requests.ts)
 * builds its shapes from `json`:
 *
 *     const rowShape = json.object({ id: json.string, count: json.number.optional() });
 *     type Row = DecodedValueOf<typeof rowShape>;
 *     rowShape.decode(Buffer.from('{"id":7}'));          // throws "body.id is not a string"
 *
 * A shape changes no value, and lets unknown fields pass, because a later release may add some. A field that an earlier release lacks
 * has to be optional. JSON turns NaN, Infinity and an `undefined` in an array into null, which only a nullable shape accepts.
 */

import { failure } from '../../core/errors/errors.ts';
import { MalformedMessageError } from './peer-frames.ts';

export interface MessageCodec<Value> {
  readonly encode: (value: Value) => Uint8Array;
  /** @throws MalformedMessageError */
  readonly decode: (bytes: Uint8Array) => Value;
}

export interface JsonShape<Value> extends MessageCodec<Value> {
  /** Undefined: the value fits. Otherwise the path of the first wrong field and its fault: `.rows[2].id is not a string`. */
  readonly findMismatch: (value: unknown) => string | undefined;
  readonly fits: (value: unknown) => value is Value;
  readonly optional: () => JsonShape<Value | undefined>;
  readonly nullable: () => JsonShape<Value | null>;
}

export type DecodedValueOf<Of extends Pick<MessageCodec<unknown>, 'decode'>> = ReturnType<Of['decode']>;

type AnyShape = Pick<JsonShape<unknown>, 'decode' | 'findMismatch'>;
type Fields = Readonly<Record<string, AnyShape>>;
type FieldsOf<Value> = { readonly [Key in keyof Value]-?: JsonShape<Value[Key]> };
type Needed<Of extends Fields> = {
  [Key in keyof Of]: undefined extends DecodedValueOf<Of[Key]> ? never : Key;
}[keyof Of];
type Values<Of extends Fields> = { readonly [Key in keyof Of]: DecodedValueOf<Of[Key]> };
/** A field whose shape accepts undefined may be absent. */
type ObjectOf<Of extends Fields> = Pick<Values<Of>, Needed<Of>> & Partial<Omit<Values<Of>, Needed<Of>>>;
type UnionOf<Tag extends string, Of extends Record<string, Fields>> = {
  [Name in keyof Of]: Readonly<Record<Tag, Name>> & ObjectOf<Of[Name]>;
}[keyof Of];
/** The fields of that variant of `Value` whose tag is `Name`. */
type Variant<Value, Tag extends keyof Value, Name> = Value extends unknown
  ? [Name] extends [Value[Tag]]
    ? FieldsOf<Omit<Value, Tag>>
    : never
  : never;

function shapeOf<Value>(findMismatch: AnyShape['findMismatch']): JsonShape<Value> {
  const fits = (value: unknown): value is Value => findMismatch(value) === undefined;
  return {
    findMismatch,
    fits,
    optional: () => shapeOf((value) => (value === undefined ? undefined : findMismatch(value))),
    nullable: () => shapeOf((value) => (value === null ? undefined : findMismatch(value))),
    encode: (value) => Buffer.from(JSON.stringify(value)),
    decode(bytes) {
      const value = parse(bytes);
      if (fits(value)) return value;
      throw new MalformedMessageError(`body${findMismatch(value)}`);
    },
  };
}

/** For the body of an admin's request. @throws TercetError `bad_request` */
export function requireBodyShape<Value>(shape: JsonShape<Value>, body: unknown): Value {
  if (shape.fits(body)) return body;
  throw failure('bad_request', `body${shape.findMismatch(body)}.`);
}

function parse(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString());
  } catch (cause) {
    throw new MalformedMessageError('body is not JSON', { cause });
  }
}

function satisfying<Value>(test: (value: unknown) => value is Value, expected: string): JsonShape<Value> {
  return shapeOf((value) => (test(value) ? undefined : ` is not ${expected}`));
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** @param fieldsOf the fields to check in this object */
function objectWith<Value>(fieldsOf: (value: Readonly<Record<string, unknown>>) => object): JsonShape<Value> {
  return shapeOf((value) => {
    if (!isObject(value)) return ' is not an object';
    for (const [key, shape] of Object.entries(fieldsOf(value))) {
      const mismatch = shape.findMismatch(value[key]);
      if (mismatch !== undefined) return `.${key}${mismatch}`;
    }
    return undefined;
  });
}

/** @param fixed the shapes of the first items @param rest the shape of all further items; undefined: they pass */
function arrayWith<Value>(fixed: readonly AnyShape[], rest?: AnyShape): JsonShape<Value> {
  return shapeOf((value) => {
    if (!Array.isArray(value)) return ' is not an array';
    for (let at = 0; at < Math.max(fixed.length, value.length); at += 1) {
      const mismatch = (fixed[at] ?? rest)?.findMismatch(value[at]);
      if (mismatch !== undefined) return `[${at}]${mismatch}`;
    }
    return undefined;
  });
}

function oneOf<const Value>(...values: readonly Value[]): JsonShape<Value> {
  return satisfying((value): value is Value => values.some((each) => each === value), values.join(' or '));
}

function unionWith<Value>(tag: string, variants: object): JsonShape<Value> {
  const byName = new Map<unknown, object>(Object.entries(variants));
  return objectWith((value) => byName.get(value[tag]) ?? { [tag]: oneOf(...byName.keys()) });
}

const string = satisfying((value) => typeof value === 'string', 'a string');

/** `object` and `union` derive a type. `objectOf` and `unionOf` take one, and compile only if the shapes say exactly the same. */
export const json = {
  string,
  strings: arrayWith<readonly string[]>([], string),
  number: satisfying((value) => typeof value === 'number', 'a number'),
  boolean: satisfying((value) => typeof value === 'boolean', 'a boolean'),
  oneOf,
  satisfying,
  /** Any string. For a branded string, and for names of which a later release may know more. */
  stringOf: <Text extends string>() => shapeOf<Text>(string.findMismatch),
  array: <Item>(item: JsonShape<Item>) => arrayWith<readonly Item[]>([], item),
  tuple: <Items extends unknown[]>(...items: { [At in keyof Items]: JsonShape<Items[At]> }) =>
    arrayWith<Readonly<Items>>(items),
  record: <Item>(item: JsonShape<Item>) =>
    objectWith<Readonly<Record<string, Item>>>((value) =>
      Object.fromEntries(Object.keys(value).map((key) => [key, item])),
    ),
  object: <Of extends Fields>(fields: Of) => objectWith<ObjectOf<Of>>(() => fields),
  objectOf: <Value>(fields: FieldsOf<Value>) => objectWith<Value>(() => fields),
  /** Checks only the named fields. For an object that a node passes on to a client, or that has a stored format of its own. */
  partOf: <Value>(fields: Partial<FieldsOf<Value>>) => objectWith<Value>(() => fields),
  /** Objects whose field `tag` names their variant. */
  union: <Tag extends string, Of extends Record<string, Fields>>(tag: Tag, variants: Of) =>
    unionWith<UnionOf<Tag, Of>>(tag, variants),
  unionOf: <Value, Tag extends keyof Value & string>(
    tag: Tag,
    variants: { readonly [Name in Value[Tag] & string]: Variant<Value, Tag, Name> },
  ) => unionWith<Value>(tag, variants),
};
