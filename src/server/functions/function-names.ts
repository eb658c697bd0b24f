/** Names a design document's function in the error messages of validations, changes filters and compile checks. */

import type { DesignFunctionPath } from './thread-messages.ts';

/** For example `the map function in the 'by_year' view`. */
export function describeDesignFunction([kind, name, part]: DesignFunctionPath): string {
  switch (kind) {
    case 'views':
      return `${part} function in the '${name}' view`;
    case 'filters':
      return `filter function '${name}'`;
    default:
      return `${kind} function`;
  }
}

/** CouchDB's message, with the name of the function. */
export function formatCompilationError(path: DesignFunctionPath, reason: string): string {
  return `Compilation of the ${describeDesignFunction(path)} failed: ${reason}`;
}
