/** Each file in steps/ is one kind of step, and exports it as `step`. */

import { readdirSync } from 'node:fs';
import type { SeededRandom } from '../../simulation/random.ts';
import type { World } from './world.ts';

export interface Step {
  /** How often the step is drawn, compared with the others. */
  readonly weight: number;
  /** A run with this step gives its first database `fields`. */
  readonly needsFields?: true;
  /** A run with this step starts its nodes with `--attachments`. */
  readonly needsBucket?: true;
  /** A run with this step gives its nodes the real store. */
  readonly needsLevelDb?: true;
  /** Runs beside other steps, so any request may fail. A fault ends with its step. */
  run(world: World, random: SeededRandom): Promise<void>;
}

const kinds = readdirSync(new URL('steps', import.meta.url)).flatMap((file) => /^([\w-]+)\.ts$/.exec(file)?.[1] ?? []);
const load = async (kind: string) => [kind, (await import(`./steps/${kind}.ts`)).step as Step] as const;

export const steps: ReadonlyMap<string, Step> = new Map(await Promise.all(kinds.sort().map(load)));
