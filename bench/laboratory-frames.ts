/** `npm run bench:laboratory`: plays five nodes with 200 messages in flight, and reads the frames from Chromium's trace. */

import { loadavg } from 'node:os';
import { setTimeout } from 'node:timers/promises';
import { loadScenario } from '../simulation/laboratory/catalog.ts';
import { type LabRunLink, renderLink } from '../simulation/laboratory/link.ts';
import type { TimedAction } from '../simulation/laboratory/setup.ts';
import { openSite } from '../test/console/site.ts';
import { launchChromium } from '../test/end-to-end/chromium.ts';

interface TraceEvent {
  readonly name: string;
  readonly pid: number;
  readonly tid: number;
  /** Microseconds: the beginning, and the processor time. */
  readonly ts: number;
  readonly tdur?: number;
  readonly args: { readonly name?: string };
}

const playingMs = 5_000;
const nodes = ['n1', 'n2', 'n3', 'n4', 'n5'];
// Slow lines hold 80 heartbeats, and the requests add messages with labels.
const actions: TimedAction[] = [
  { at: 0, action: { kind: 'quorum', n: 5, r: 3, w: 3 } },
  ...nodes.map((node): TimedAction => ({ at: 0, action: { kind: 'slow', node, ms: 200 } })),
  ...Array.from(
    { length: 90 },
    (_, index): TimedAction => ({
      at: index * 30_000,
      action: { kind: 'write', client: 'minsu', node: nodes[index % nodes.length]!, value: `v${index}` },
    }),
  ),
];
const link: LabRunLink = { scenario: 'free-play', story: 2, seed: 1, actions, at: 1_200_000 };

async function record(): Promise<{ trace: TraceEvent[]; endsAt: number }> {
  const [site, browser] = await Promise.all([openSite(), launchChromium()]);
  try {
    const page = await browser.newPage({ viewport: { width: 1280, height: 800 }, locale: 'en' });
    await page.goto(`${site.urls[0]}/_console/#${renderLink(link)}`);
    for (const name of ['¼×', 'Play']) await page.getByRole('button', { name, exact: true }).click();
    await browser.startTracing(page, {
      categories: [
        'disabled-by-default-devtools.timeline',
        'disabled-by-default-devtools.timeline.frame',
        'devtools.timeline',
      ],
    });
    await setTimeout(playingMs);
    const endsAt = Number.parseFloat(await page.locator('.lab-clock').innerText()) * 1e6;
    return { trace: JSON.parse(String(await browser.stopTracing())).traceEvents, endsAt };
  } finally {
    await Promise.all([browser.close(), site.close()]);
  }
}

const { trace, endsAt } = await record();
const named = (wanted: string) => trace.filter(({ name }) => name === wanted);
const renderer = named('FireAnimationFrame')[0]!.pid;
const frames = named('DrawFrame')
  .filter(({ pid }) => pid === renderer)
  .map(({ ts }) => ts);
const perFrame = (events: TraceEvent[]) => events.reduce((sum, { tdur = 0 }) => sum + tdur, 0) / 1e3 / frames.length;

const sent = (await loadScenario(link.scenario)).stories[link.story]!.play(link).events.filter(
  (event) => event.kind === 'sent',
);
const flying = Array.from({ length: 100 }, (_, step) => link.at! + ((endsAt - link.at!) * step) / 100).map(
  (now) => sent.filter(({ at, arrivesAt }) => at <= now && now < arrivesAt).length,
);
const rate = ((frames.length - 1) * 1e6) / (Math.max(...frames) - Math.min(...frames));
console.log(`${Math.min(...flying)} to ${Math.max(...flying)} messages in flight, load ${loadavg()[0]!.toFixed(1)}`);
console.log(`${rate.toFixed(1)} frames a second. Processor time for one frame:`);
for (const thread of named('thread_name')) {
  const ms = perFrame(named('RunTask').filter(({ tid }) => tid === thread.tid));
  if (ms >= 0.1) console.log(`  ${ms.toFixed(1)} ms  thread ${thread.args.name}`);
}
for (const work of ['FireAnimationFrame', 'Layout', 'Paint', 'Layerize', 'Commit', 'RasterTask']) {
  console.log(`  ${perFrame(named(work)).toFixed(1)} ms  ${work}`);
}
