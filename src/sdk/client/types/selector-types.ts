/**
 * Types with which the compiler checks an app's Mango selectors in `find`, `live` and `changes` of the client library.
 * They refuse unknown fields and operators, and values that a field cannot have. They take what the compiler cannot
 * judge: a `string` for a field with a few words, an `object`, and any selector in a function whose document type is a
 * parameter.
 *
 * A type that takes a value of the type `unknown` takes every value. So only a call, which learns the type of its argument, can both take
 * `unknown` and refuse a wrong value. The types of options check the names of fields alone.
 */

declare const opaque: unique symbol;

/** Takes a value of the type `object`, and `{}`. Its one optional member makes the compiler refuse objects with other members. */
type Opaque = { readonly [opaque]?: never };

/** Is `never` for each known type. While the compiler does not know `Type`, it takes every object for it. */
type WhileUnknown<Type> = Vanishing<Type extends unknown ? never : never>;
type Vanishing<Nothing> = Nothing extends unknown ? object : object;

type Word = string | number | boolean;
type Names<Body> = Body extends unknown ? keyof Body & string : never;
type ItemOf<Value> = Value extends readonly (infer Item)[] ? Item : never;
type Nested<Value> = Exclude<Extract<Value, object>, Word | Date | readonly unknown[]>;

/** The fields of a document, and the paths to theirs, such as `author.name`. */
type Path<Body, Depth extends readonly unknown[] = []> = Depth['length'] extends 3
  ? never
  : Body extends unknown
    ? { [Name in Names<Body>]: Name | `${Name}.${Path<Nested<Body[Name]>, [...Depth, 0]>}` }[Names<Body>]
    : never;

type ValueAt<Body, At> = Body extends unknown
  ? At extends keyof Body
    ? Body[At]
    : At extends `${infer Name extends Names<Body>}.${infer Rest}`
      ? ValueAt<Body[Name], Rest>
      : never
  : never;

/** JSON turns a date into a text. */
type Widened<Value> = Value extends string | Date
  ? string | Date
  : Value extends number
    ? number
    : Value extends boolean
      ? boolean
      : Value extends readonly unknown[]
        ? readonly Operand<Value[number]>[]
        : Value;

type Operand<Value> =
  | Widened<Value>
  | Opaque
  | {
      /** The selector compares with the result of this call. */
      toJSON(): unknown;
    }
  | null
  | undefined;

interface Combinations<Part> {
  readonly $and?: readonly Part[] | undefined;
  readonly $or?: readonly Part[] | undefined;
  readonly $nor?: readonly Part[] | undefined;
  readonly $not?: Part | undefined;
}

interface Operators<Value> extends Combinations<Condition<Value>> {
  readonly $eq?: Operand<Value>;
  readonly $ne?: Operand<Value>;
  readonly $lt?: Operand<Value>;
  readonly $lte?: Operand<Value>;
  readonly $gt?: Operand<Value>;
  readonly $gte?: Operand<Value>;
  readonly $in?: readonly Operand<Value | ItemOf<Value>>[] | undefined;
  readonly $nin?: readonly Operand<Value | ItemOf<Value>>[] | undefined;
  readonly $all?: readonly Operand<Value | ItemOf<Value>>[] | undefined;
  readonly $exists?: boolean | undefined;
  readonly $type?: string | undefined;
  readonly $size?: number | undefined;
  readonly $mod?: readonly number[] | undefined;
  readonly $regex?: string | undefined;
  readonly $beginsWith?: string | undefined;
  readonly $elemMatch?: Condition<ItemOf<Value>>;
  readonly $allMatch?: Condition<ItemOf<Value>>;
  readonly $keyMapMatch?: Condition<string>;
}

type Condition<Value> = unknown extends Value
  ? unknown
  : Operand<Value> | Operators<Value> | ([Nested<Value>] extends [never] ? never : Fields<Nested<Value>>);

/** A path may also lead into a list, as `tags.0` does, or to a field of the database, such as `_deleted`. */
type Fields<Body> = { readonly [At in Path<Body>]?: Condition<ValueAt<Body, At>> } & {
  readonly [At in `${Names<Body>}.${string}` | `_${string}`]?: unknown;
};

/** A Mango selector for documents of this type, such as `{ year: { $gt: 1800 } }`. */
export type Selector<Body> = ([Body] extends [never] ? object : Clause<Body> | Opaque) | WhileUnknown<Body>;
type Clause<Body> = Fields<Body & { _id: string }> & (string extends Names<Body> ? unknown : Clauses<Body>);
type Clauses<Body> = {
  readonly [Name in '$and' | '$or' | '$nor']?: readonly Selector<Body>[] | undefined;
} & { readonly $not?: Selector<Body> | undefined };

type Key<Body> = Names<Body> | `${Names<Body>}.${string}` | `_${string}` | `$${string}`;

/** A selector with the fields of these documents, and with any values. */
export type SelectorWithUntypedValues<Body> =
  ([Body] extends [never] ? object : { readonly [At in Key<Body>]?: unknown } | Opaque) | WhileUnknown<Body>;

/** Is `never` when the type tells the kind of each value within it. `unknown`, `string | number` and a type parameter do not. */
type Doubt<Given, Depth extends readonly unknown[] = []> = unknown extends Given
  ? true
  : Depth['length'] extends 6
    ? never
    :
        | Mixed<Widened<Extract<Given, Word>>, Extract<Given, Word>>
        | DoubtWithin<Exclude<Given, Word | Date | null | undefined>, [...Depth, 0]>;
type Mixed<Kind, All> = Kind extends Word ? ([All] extends [Widened<Kind>] ? never : true) : never;
type DoubtWithin<Given, Depth extends readonly unknown[]> = Given extends readonly (infer Item)[]
  ? Doubt<Item, Depth>
  : { [Name in keyof Given]-?: Doubt<Given[Name], Depth> }[keyof Given];

/** Takes every value, unless `Reason` is known to be `never`. The compiler checks the members of a literal against the record. */
type AnyFor<Reason> = (Reason extends unknown ? unknown : unknown) | (Record<string, unknown> & Vanishing<Reason>);

/** The fields of the given selector. A field with a doubtful value may have any condition. */
type Lenient<Body, Given> = {
  readonly [At in keyof Given]: At extends Key<Body>
    ? (At extends keyof Clause<Body> ? Clause<Body>[At] : never) | AnyFor<Doubt<Given[At]>>
    : never;
};

type SelectorIn<Asked> = Asked extends { readonly selector?: infer Given } ? NonNullable<Given> : never;

/**
 * `Options` with a checked selector, from which the compiler learns `Asked`. The part that names `Asked` takes nothing itself, so a
 * misspelt field stays an error.
 */
export type WithTypeCheckedSelector<Options, Body, Asked> =
  | (Omit<Options, 'selector'> & {
      readonly selector?: Selector<Body> | NoInfer<Lenient<Body, SelectorIn<Asked>> | WhileUnknown<SelectorIn<Asked>>>;
    })
  | ([Asked] extends [never] ? Asked : never)
  | (Options & (WhileUnknown<Body> | WhileUnknown<Asked> | (unknown extends Asked ? object : never)));

/** The values for which a condition asks, or `unknown`. */
type Wanted<Given> = [Given] extends [Word]
  ? Given
  : [Given] extends [
        | { readonly $eq: infer Value extends Word }
        | { readonly $in: readonly [infer Value extends Word, ...(infer Value extends Word)[]] },
      ]
    ? Value
    : unknown;

/** The names of the fields whose condition no document of this kind meets. Texts are compared too, for the members of an enum. */
type Misses<Kind, Given> = string extends keyof Given
  ? never
  : {
      [Name in keyof Given & keyof Kind]-?: [
        (Wanted<Given[Name]> & Kind[Name]) | (`${Wanted<Given[Name]> & Word}` & `${Extract<Kind[Name], Word>}`),
      ] extends [never]
        ? Name
        : never;
    }[keyof Given & keyof Kind];

/**
 * The kinds of a union that a query can find: `{ type: 'item' }` leaves those with this type. A substitute for a call, such as a test's
 * mock, does not know the query and may give every kind.
 */
export type DocumentTypeNarrowedByQuery<Body, Asked> = Kinds<Body, Asked> | (Body & WhileUnknown<Asked>);
type Kinds<Body, Asked> = Body extends unknown
  ? Asked extends { readonly selector: infer Given }
    ? [Misses<Body, Given>] extends [never]
      ? Body
      : never
    : Body
  : never;

/** A checked `Query`. One that no kind of document can match is an error, too. */
export type TypeCheckedQuery<Query, Body, Asked> =
  | (WithTypeCheckedSelector<Query, Body, Asked> & Vanishing<DocumentTypeNarrowedByQuery<Body, Asked>>)
  | ([DocumentTypeNarrowedByQuery<Body, Asked>] extends [never]
      ? { readonly selector: 'matches no document of this type' }
      : never)
  | ([Asked] extends [never] ? Asked : never);
