/** Types with which the compiler checks the paths in the `fields` and `indexes` of a config file against the type of the documents. */

type Leaf = string | number | boolean | Date | null | undefined | readonly unknown[];
type Names<Value> = keyof Value & string;

/** A path with the type of the value there. */
type Place<At extends string = string, Value = unknown> = { at: At; value: Value };

/** Each path into a value. `Wildcard` stands for any one name. Paths of over four steps take any value. */
type Places<
  Value,
  Wildcard extends string,
  Prefix extends string = '',
  Depth extends readonly unknown[] = [],
> = unknown extends Value
  ? Place<`${Prefix}${string}`>
  : Value extends Leaf
    ? never
    : Depth['length'] extends 4
      ? Place<`${Prefix}${string}`>
      : {
          [Name in Names<Value> | Wildcard]: PlacesFrom<
            Value[Name extends keyof Value ? Name : keyof Value],
            Wildcard,
            `${Prefix}${Name}`,
            Depth
          >;
        }[Names<Value> | Wildcard];

type PlacesFrom<Value, Wildcard extends string, At extends string, Depth extends readonly unknown[]> =
  Place<At, Value> | Places<Value, Wildcard, `${At}.`, [...Depth, 0]>;

/** A rule also holds for everything inside its field, so an object takes the rules of its values. */
type TalliedRule<Value, Depth extends readonly unknown[] = []> = unknown extends Value
  ? 'counter' | 'set'
  : Value extends number
    ? 'counter'
    : Value extends readonly unknown[]
      ? 'set'
      : Value extends Leaf
        ? never
        : Depth['length'] extends 4
          ? never
          : TalliedRule<Value[keyof Value], [...Depth, 0]>;

type RulesAt<All extends Place> = {
  readonly [Each in All as Each['at']]?: 'latest' | 'conflict' | TalliedRule<Extract<All, { at: Each['at'] }>['value']>;
};

/** An old field is no part of the type, so only the new one is checked. */
type MoveRules<Body> = { readonly [Move in `${string} -> ${Extract<Places<Body, '*'>, Place>['at']}`]?: 'conflict' };

/** Only a number can be a `counter`, and only an array a `set`. */
export type FieldRulesOf<Body> = RulesAt<Extract<Places<Body, '*'>, Place>> &
  MoveRules<Body> & { readonly _deleted?: 'latest' };

export type IndexedPath<Body> = '_id' | Extract<Places<Body, never>, Place>['at'];
