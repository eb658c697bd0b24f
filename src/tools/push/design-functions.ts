/**
 * Writes the `validate` and `views` of a config file as the functions of a design document, for app-spec.ts. They get each document
 * through `upgrade`, so they see one shape, whichever version of the app has written it.
 */

/** An `upgrade` may change its argument, and the documents of views are frozen. It may also leave out the fields with an underscore. */
function upgradeLine(upgrade: string | undefined): string {
  if (upgrade === undefined) return 'const upgraded = (doc) => doc;';
  return `const upgraded = (doc) => ({
    ...Object.fromEntries(Object.entries(doc).filter(([name]) => name[0] === '_')),
    ...((${upgrade})(JSON.parse(JSON.stringify(doc))) ?? doc),
  });`;
}

/** A thrown `Error` is meant as a refusal too. Any result but a text or `undefined` is a mistake, which must not let a write pass. */
export function buildValidationFunction(validate: string, upgrade: string | undefined): string {
  return `function (doc, old, user) {
  'use strict';
  ${upgradeLine(upgrade)}
  const shown = (each) => (each && !each._deleted ? upgraded(each) : undefined);
  let reason;
  try {
    reason = (${validate})(shown(doc), shown(old), { name: user.name, roles: user.roles });
  } catch (error) {
    if (error?.name !== 'Error') throw error;
    reason = error.message;
  }
  if (typeof reason === 'string') throw { forbidden: reason };
  if (reason !== undefined) throw new TypeError('validate must return the reason of a refusal, or nothing.');
}`;
}

export function buildMapFunction(map: string, upgrade: string | undefined): string {
  return `function (doc) {
  'use strict';
  ${upgradeLine(upgrade)}
  (${map})(upgraded(doc), emit);
}`;
}
