/** Types with which the compiler checks the paths and values of an app's `patch`, on the client and on the device. */

import type { ExactNumber } from '../../../core/document/json/exact-number.ts';

type Leaf = string | number | boolean | Date | ExactNumber | null | undefined;

/** Each path into a value, with the type there, and with whether the field may be missing. Paths of over four steps take any value. */
type Places<Value, Prefix extends string = '', Depth extends readonly unknown[] = []> = unknown extends Value
  ? Unchecked<Prefix>
  : Value extends Leaf
    ? never
    : Depth['length'] extends 4
      ? Unchecked<Prefix>
      : Value extends readonly (infer Item)[]
        ? PlacesFrom<`${Prefix}${bigint}`, Item, false, Depth>
        : [keyof Value] extends [never]
          ? Unchecked<Prefix>
          : PlacesOfField<Value, keyof Value, Prefix, Depth>;

type PlacesOfField<Value, Name, Prefix extends string, Depth extends readonly unknown[]> = Name extends keyof Value &
  (string | number)
  ? PlacesFrom<`${Prefix}${Name}`, Value[Name], Record<never, never> extends Pick<Value, Name> ? true : false, Depth>
  : never;

type PlacesFrom<At extends string, Value, IsOptional, Depth extends readonly unknown[]> =
  Place<At, Value, IsOptional> | Places<Value, `${At}.`, [...Depth, 0]>;

type Place<At = string, Value = unknown, IsOptional = boolean> = { at: At; value: Value; isOptional: IsOptional };
type Unchecked<Prefix extends string> = Place<`${Prefix}${string}`, unknown, true>;

/** The key of a record matches longer paths too, so it takes their values as well. */
type Values<All extends Place> = {
  readonly [Each in All as Each['at']]?: Extract<All, { at: Each['at'] }>['value'] | undefined;
} & NotEmpty;

/** The places without an index or a key. The compiler would compare the value of a computed path with all the others. */
type Fixed<Each> = Each extends Place ? (Record<never, never> extends Record<Each['at'], 0> ? never : Each) : never;

type NumberPaths<Each> =
  Each extends Place<infer At extends string, infer Value>
    ? unknown extends Value
      ? At
      : Value extends number | ExactNumber
        ? At
        : never
    : never;

/** A type without any member would take every object. */
type NotEmpty = { readonly _id?: never };
type Amounts<Paths extends string> = { readonly [At in Paths]?: number | ExactNumber | undefined } & NotEmpty;

/** The changes of one `patch`. A path names a field, as `views`, `author.name` and `items.0.count` do. */
export interface Patch<Body> {
  /** New values. Missing objects on a path are created. An undefined value changes nothing, and `strictJson` refuses it. */
  readonly set?: Values<Extract<Places<Body>, Place>> | Values<Fixed<Places<Body>>> | undefined;
  /** Optional fields to remove. */
  readonly unset?: readonly Extract<Places<Body>, Place<string, unknown, true>>['at'][] | undefined;
  /** Amounts to add, which may be negative. A missing field counts as 0. */
  readonly increment?: Amounts<NumberPaths<Places<Body>>> | undefined;
}
