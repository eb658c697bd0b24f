/** `npm run search`: runs whole nodes with new seeds, or one plan again. */

import '../../runner/compiled-threads.ts';
import { parseArgs } from 'node:util';
import { plantedBugs } from '../canaries/planted-bugs.ts';
import { layoutOf } from '../layout.ts';
import { drawPlan, parsePlan } from '../plan.ts';
import { runPlan } from '../run.ts';
import { Coverage, failureText, shortFailureText } from './report.ts';

const help = `usage: npm run search -- [flags]

Runs whole nodes through random steps, and checks the promises of the manual. Exits with 1 when one is broken.

  --minutes N    Search for so long. Default 5. Ctrl-C ends the search after the present seed.
  --from SEED    The first seed. Default: a random one.
  --go-on        Go on after a failure, and do not shorten it.
  --plan 'TEXT'  Run one plan, and tell what happens. The text is a seed, or a seed with steps: '17 cut:3+0 write:8+40'.
                 There the step "write" has the seed 8, and begins 40 ms after the cut.
  --shorten      With --plan: leave out the steps that the failure does not need.
  --plant NAME   Put a bug of test/whole-nodes/canaries/ into the product. Without --plan, --from or --minutes, run its own plan.
  --layouts      Show the clusters and databases of the first hundred seeds, to choose one for a plan.
`;

/** A run takes over the output of the process. */
const print = process.stdout.write.bind(process.stdout);
const showProgress = () => print('.');

async function runOne(text: string, shortens: boolean): Promise<boolean> {
  const plan = parsePlan(text);
  const { broken } = await runPlan(plan, { onLine: (line) => shortens || print(`${line}\n`) });
  if (broken === undefined) print('\nAll promises hold.\n');
  else print(`\n${shortens ? await shortFailureText(plan, broken, showProgress) : failureText(plan, broken)}`);
  return broken === undefined;
}

async function search(from: number, minutes: number, goesOn: boolean): Promise<boolean> {
  const coverage = new Coverage();
  const failures: string[] = [];
  let deadline = performance.now() + minutes * 60_000;
  const stop = () => {
    deadline = 0;
  };
  process.on('SIGINT', stop);
  for (let seed = from; performance.now() < deadline; seed += 1) {
    const plan = drawPlan(seed);
    print(`seed ${seed} `);
    const outcome = await runPlan(plan);
    const { broken } = outcome;
    coverage.add(outcome);
    print(broken === undefined ? 'holds\n' : `breaks "${broken.law}"\n`);
    if (broken === undefined) continue;
    if (!goesOn) {
      process.off('SIGINT', stop);
      stop();
      print(`\n${failureText(plan, broken)}\nShortening these steps`);
    }
    failures.push(goesOn ? failureText(plan, broken) : await shortFailureText(plan, broken, showProgress));
  }
  print(['', coverage.text(), ...failures].join('\n'));
  return failures.length === 0;
}

/** @returns the plan that catches the bug */
function plantBug(wanted: string): string {
  const bug = plantedBugs.find(({ name }) => name === wanted);
  if (bug === undefined) throw new Error(`--plant needs one of ${plantedBugs.map(({ name }) => name).join(', ')}.`);
  bug.plant();
  process.on('exit', () => print(`The bug should break "${bug.law}". Add --plant ${wanted} to run it again.\n`));
  return bug.plan;
}

function showLayouts(): boolean {
  for (let seed = 1; seed <= 100; seed += 1) {
    const { databases, regions } = layoutOf(seed);
    const described = databases.map(({ hasValidation, isShared, quotaBytes, replication }) =>
      [...Object.values(replication), hasValidation && 'validated', isShared && 'shared', quotaBytes && 'quota']
        .filter(Boolean)
        .join(' '),
    );
    print(`${seed}: ${[regions.map((region) => region ?? 'node').join(' '), ...described].join(' | ')}\n`);
  }
  return true;
}

/** @returns whether all promises hold */
function run(): boolean | Promise<boolean> {
  const [text, flag] = [{ type: 'string' }, { type: 'boolean' }] as const;
  const options = {
    minutes: text,
    from: text,
    plan: text,
    plant: text,
    'go-on': flag,
    shorten: flag,
    layouts: flag,
    help: flag,
  };
  const { positionals, values } = parseArgs({ options, allowPositionals: true });
  const { from = `${Math.floor(Math.random() * 1e9)}`, minutes = '5', shorten = false } = values;
  if (values.help) {
    print(help);
    return true;
  }
  if (positionals.length > 0) throw new Error(`"${positionals[0]}" belongs to no flag: put a plan between quotes.`);
  if (!/^\d{1,15}$/.test(from)) throw new Error(`--from needs a whole number, not "${from}".`);
  if (!(Number(minutes) > 0)) throw new Error(`--minutes needs a number, not "${minutes}".`);
  const planOfBug = values.plant === undefined ? undefined : plantBug(values.plant);
  const searches = values.from !== undefined || values.minutes !== undefined;
  const plan = values.plan ?? (searches ? undefined : planOfBug);
  if (shorten && plan === undefined) throw new Error('--shorten needs --plan.');
  if (values.layouts) return showLayouts();
  return plan === undefined ? search(Number(from), Number(minutes), values['go-on'] === true) : runOne(plan, shorten);
}

// A reader such as `head` may leave before the output ends.
process.stdout.on('error', () => process.exit(2));

try {
  process.exitCode = (await run()) ? 0 : 1;
} catch (error) {
  process.stderr.write(`${(error as Error).message}\n\n${help}`);
  process.exitCode = 2;
}
