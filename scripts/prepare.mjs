// npm runs this once the packages of a checkout are installed, before the package is packed, and for everybody who installs
// Tercet from a git URL, which holds sources only: builds dist/.
import { spawnSync } from 'node:child_process';
import { existsSync, rmSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('..', import.meta.url));

if (process.env.TERCET_PREPARE === 'no') {
  // scripts/install.mjs asked for the packages alone.
} else if (!existsSync(`${root}node_modules/typescript`)) {
  process.stderr.write(
    'tercet: not built, because the packages for development are missing: run "npm install --include=dev".\n',
  );
  // An installation without them may bring its own build. A package without code must not come about.
  if (['pack', 'publish'].includes(process.env.npm_command) && existsSync(`${root}src`)) process.exitCode = 1;
} else {
  // The compiler leaves the output of a moved or deleted file, which must not get into a package.
  rmSync(`${root}dist/src`, { recursive: true, force: true });
  const { status } = spawnSync('npm', ['run', '--silent', 'build'], {
    cwd: root,
    stdio: ['ignore', 2, 2],
    shell: process.platform === 'win32',
  });
  process.exitCode = status ?? 1;
}
