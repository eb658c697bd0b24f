// Types, lint, unused code, the public API with its comments, and the version. The tools run at once, because each of them leaves
// most cores idle; what a failing one says comes whole.
import { spawn } from 'node:child_process';

const commands = [
  'tsc --noEmit',
  'tsc -p examples',
  'tsc -p console',
  'tsc -p test/tsconfig.pages.json',
  'biome check --error-on-warnings .',
  'knip',
  'node scripts/api.mjs',
  'node scripts/release.mjs',
];

function run(command) {
  return new Promise((resolve, reject) => {
    const [program, ...words] = command.split(' ');
    const child = spawn(program, words, { shell: process.platform === 'win32' });
    let said = '';
    for (const stream of [child.stdout, child.stderr])
      stream.setEncoding('utf8').on('data', (text) => {
        said += text;
      });
    child.on('error', reject);
    child.on('close', (code) => {
      if (code !== 0) console.log(`\nFAILED: ${command}\n\n${said}`);
      resolve(code === 0);
    });
  });
}

console.log('Checking types, lint, unused code and the public API…');
const passed = await Promise.all(commands.map(run));
if (passed.includes(false)) process.exitCode = 1;
