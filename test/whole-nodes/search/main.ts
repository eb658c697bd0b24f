/** `npm run search`: runs whole nodes with new seeds, or one plan again. */

import '../../compiled-threads.ts';
import { parseArgs } from 'node:util';
import { drawPlan, parsePlan } from '../plan.ts';
import { runPlan } from '../run.ts';
import { Coverage, failureText, shortFailureText } from './report.ts';

const help = `usage: npm run search -- [flags]

Runs whole nodes through random steps, and checks the promises of the manual. Exits with 1 when one is broken.

  --minutes N   Search for so long. Default 5.
  --from SEED   The first seed. Default: a random one.
  --go-on       Go on after a failure, and do not shorten it.
  --plan TEXT   Run one seed, or the steps that a failure has printed, and tell what happens.
  --shorten     With --plan: leave out the steps that the failure does not need.
`;

const print = (text: string) => void process.stdout.write(text);

async function runOne(text: string, shortens: boolean): Promise<boolean> {
  const plan = parsePlan(text);
  const { broken, story } = await runPlan(plan);
  if (!shortens) print(`${story.join('\n')}\n\n`);
  if (broken === undefined) print('All promises hold.\n');
  else print(shortens ? await shortFailureText(plan, broken) : failureText(plan, broken));
  return broken === undefined;
}

async function search(from: number, minutes: number, goesOn: boolean): Promise<boolean> {
  const coverage = new Coverage();
  const deadline = performance.now() + minutes * 60_000;
  let holds = true;
  for (let seed = from; performance.now() < deadline && (holds || goesOn); seed += 1) {
    const plan = drawPlan(seed);
    const outcome = await runPlan(plan);
    const { broken } = outcome;
    coverage.add(outcome);
    print(
      broken
        ? `seed ${seed} breaks "${broken.law}": ${broken.message.split('\n')[0]}\n`
        : `seed ${seed} holds\n`,
    );
    holds &&= broken === undefined;
    if (broken && !goesOn) print(`Shortening its steps.\n\n${await shortFailureText(plan, broken)}\n`);
  }
  print(coverage.text());
  return holds;
}

function numberOf(flag: string, text: string, pattern: RegExp): number {
  if (!pattern.test(text)) throw new Error(`--${flag} takes no "${text}".`);
  return Number(text);
}

try {
  const [text, flag] = [{ type: 'string' }, { type: 'boolean' }] as const;
  const options = { minutes: text, from: text, plan: text, 'go-on': flag, shorten: flag, help: flag };
  const { values } = parseArgs({ options });
  const from = numberOf('from', values.from ?? `${Math.floor(Math.random() * 1e9)}`, /^\d{1,15}$/);
  const minutes = numberOf('minutes', values.minutes ?? '5', /^\d+(\.\d+)?$/);
  if (values.help) print(help);
  else {
    const { plan, shorten = false, 'go-on': goesOn = false } = values;
    const holds = await (plan === undefined ? search(from, minutes, goesOn) : runOne(plan, shorten));
    process.exitCode = holds ? 0 : 1;
  }
} catch (error) {
  process.stderr.write(`${(error as Error).message}\n\n${help}`);
  process.exitCode = 2;
}
