/** Puts a bug into the product by replacing one method of a class, so that shipped code needs no hook. */

import { replaceProperties } from '../machines/held-process.ts';

export interface PlantedBug {
  /** For `npm run search -- --plant NAME`. */
  readonly name: string;
  /** Steps that keep all promises without the bug. */
  readonly plan: string;
  /** @returns a function that takes the bug out */
  readonly plant: () => () => void;
}

type Method = (...given: never[]) => unknown;

/** @param faulty makes the replacement for one call. It gets the real method, bound to the object, and that object */
export function replacing<Name extends string, Instance extends Record<Name, Method>>(
  { prototype }: { readonly prototype: Instance },
  name: Name,
  faulty: (real: Instance[Name], self: Instance) => NoInfer<Instance[Name]>,
): PlantedBug['plant'] {
  const real = prototype[name];
  function method(this: Instance, ...given: never[]) {
    return faulty(real.bind(this) as Instance[Name], this)(...given);
  }
  return () => replaceProperties([prototype, { [name]: method }]);
}

/** Lets a bug of a plain function, which nothing can replace, lie in a method that the function calls. */
export function isCalledBy(caller: Method): boolean {
  return new Error().stack!.includes(` ${caller.name} `);
}
