/** Puts a bug into the product by replacing one method of a class, so that shipped code needs no hook. */

import { Database } from '../../../src/storage/database/database.ts';
import type { DocumentEdit } from '../../../src/storage/database/model.ts';
import type { WriteBatch } from '../../../src/storage/database/writing/write-batch.ts';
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

/** @param faulty gets the real method and its object, and then the arguments of the call */
export function replacing<Name extends string, Instance extends Record<Name, Method>>(
  { prototype }: { readonly prototype: Instance },
  name: Name,
  faulty: (
    call: { readonly real: Instance[Name]; readonly self: Instance },
    ...given: Parameters<Instance[Name]>
  ) => ReturnType<Instance[Name]>,
): PlantedBug['plant'] {
  const real = prototype[name];
  function method(this: Instance, ...given: Parameters<Instance[Name]>) {
    return faulty({ real: real.bind(this) as Instance[Name], self: this }, ...given);
  }
  return () => replaceProperties([prototype, { [name]: method }]);
}

/** A database changes each edit of a client before it writes that edit. */
export function changingEdits(
  changeOf: (edit: DocumentEdit, batch: WriteBatch) => Partial<DocumentEdit>,
): PlantedBug['plant'] {
  return replacing(Database, 'edit', ({ real, self }, edits, options) => {
    const changed = self.preview((batch) => edits.map((edit) => ({ ...edit, ...changeOf(edit, batch) })));
    return real(changed, options);
  });
}

/** A test cannot replace a plain function. So its bug lies in a method that it calls, and spares the other callers. */
export function isCalledBy(caller: Method): boolean {
  return new Error().stack!.includes(` ${caller.name} `);
}
