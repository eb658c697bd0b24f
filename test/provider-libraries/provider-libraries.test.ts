/** The providers' own libraries answer the tokens of provider-recipes.ts as its tables say. No provider's service is asked. */

import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { describe, expect, onTestFinished, test } from 'vitest';
import { serve } from '../client/faulty-line.ts';
import { root } from '../end-to-end/build.ts';
import { openTokenCheck, providerShapes, providersPage, recipes, tokenTableOf } from '../network/provider-recipes.ts';
import { isLong, onlyInLongRuns } from '../runner/cases.ts';

function installLibraries() {
  execFileSync(process.execPath, [join(root, 'scripts', 'install.mjs'), 'test/provider-libraries']);
  return import(pathToFileURL(join(root, 'test', 'provider-libraries', 'libraries.mjs')).href);
}

// skip: it installs a hundred packages.
describe.skipIf(!isLong)(`the libraries (${onlyInLongRuns})`, { timeout: 300_000 }, () => {
  // Microsoft's library for Node gets tokens, and checks none.
  test.each(Object.keys(recipes).filter((label) => label !== 'entra'))('of %s', async (label) => {
    const { libraries, pemOf } = await installLibraries();
    const { jwk, kid } = providerShapes[label]!.key;
    const keyServer = await serve(async () => Response.json({ [kid]: pemOf(jwk) }));
    onTestFinished(() => keyServer.close());
    const check = libraries[label](recipes[label], jwk, keyServer.url);
    for (const { isAdmittedByLibrary, title, token } of await tokenTableOf(label)) {
      const answer: boolean | string = await check(token).then(Boolean, String);
      expect.soft(answer === true, `${title}: ${answer}`).toBe(isAdmittedByLibrary);
    }
  });

  test("Better Auth with the manual's plugin gives tokens that the recipe takes", async () => {
    const { openBetterAuth } = await installLibraries();
    const plugin = new Function('jwt', `return ${/`(jwt\(.*\))`/.exec(providersPage)![1]}`);
    const { api, handler } = openBetterAuth(recipes.better!.issuer, plugin);
    const tokenAfter = async (signedIn: Response): Promise<string> => {
      const cookie = signedIn.headers.getSetCookie()[0]!.split(';')[0]!;
      return (await api.getToken({ headers: new Headers({ cookie }) })).token;
    };
    const image = `data:image/png;base64,${'A'.repeat(20_000)}`;
    const body = { name: 'Anna', email: 'anna@acme.example', password: 'a long password', image };
    const anna = await tokenAfter(await api.signUpEmail({ body, asResponse: true }));
    const guest = await tokenAfter(await api.signInAnonymous({ asResponse: true }));
    const check = openTokenCheck({ better: recipes.better! }, { send: (url) => handler(new Request(url)) });
    expect(await check(anna)).toEqual({ name: expect.stringMatching(/^better:/), roles: ['admin', 'user'] });
    expect(await check(guest)).toEqual({ reason: expect.stringContaining('/isAnonymous is true') });
  });
});
