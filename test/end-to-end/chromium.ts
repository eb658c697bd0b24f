/** The browser that is installed on this machine. */

import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { type Browser, chromium } from 'playwright-core';

export function launchChromium(): Promise<Browser> {
  return chromium.launch({
    executablePath: browserPath(),
    args: [
      '--disable-quic',
      '--disable-background-networking',
      '--disable-component-update',
      '--disable-sync',
      // A page of this host is no secure context, like one that a phone gets from the local network.
      '--host-resolver-rules=MAP phone.test 127.0.0.1',
    ],
  });
}

function browserPath(): string {
  const names = ['chromium', 'chromium-browser', 'google-chrome'];
  const directories = (process.env.PATH ?? '').split(delimiter);
  const found = directories
    .flatMap((directory) => names.map((name) => join(directory, name)))
    .find((path) => existsSync(path));
  if (found === undefined) throw new Error(`none of ${names.join(', ')} is installed`);
  return found;
}
