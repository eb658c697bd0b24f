/** The laboratory in Chromium, served by a node that has an admin. Nobody signs in. */

import { once } from 'node:events';
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { dirname, extname, join } from 'node:path';
import { gzipSync } from 'node:zlib';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { recordingLink } from '../../console/diagram/recording.ts';
import { catalog, firstScenario, freePlay, loadScenario } from '../../simulation/laboratory/catalog.ts';
import { type LabRunLink, parseLink, renderLink } from '../../simulation/laboratory/link.ts';
import { replay } from '../../simulation/laboratory/replay.ts';
import { root } from '../end-to-end/build.ts';
import { launchHeadlessShell } from '../end-to-end/chromium.ts';
import { isLong } from '../runner/cases.ts';
import { layoutFlawsOf, watchLayout } from './layout-flaws.ts';
import { openSite, type Site } from './site.ts';
import { inspect, newVisitor, pictureOf, screens, type Visitor, visit } from './visit.ts';

const folder = join(root, 'dist', 'console');
const cutOff = '#lab?scenario=leader-cut-off';
const seeds = isLong ? [1, 2, 3, 4, 5] : [1];

let browser: Browser;
let site: Site;
/** The tests share one tab, which has loaded the code and axe. */
let visitor: Visitor;

beforeAll(async () => {
  browser = await launchHeadlessShell();
  site = await openSite({ nodes: 1, admins: { admin: 'a long secret' } });
  visitor = await newVisitor(browser);
}, 120_000);

afterAll(() => Promise.all([browser?.close(), site?.close()]));

/** Goes by way of the gallery, so that nothing stays of the last test's run. */
async function open(hash = '#lab?'): Promise<Page> {
  const page = await visitor.open(`${site.urls[0]}/_console/#lab`);
  await page.setViewportSize(screens.desktop);
  await page.emulateMedia({ colorScheme: 'light', reducedMotion: 'reduce' });
  await page.locator('.lab-gallery').waitFor();
  await watchLayout(page);
  await follow(page, `${hash}&lang=en`);
  return page;
}

/** Follows a link within the page. */
async function follow(page: Page, hash: string): Promise<void> {
  await page.evaluate(`new Promise((resolve) => {
    const old = document.querySelector('main');
    const look = () => ([old, null].includes(document.querySelector('main')) ? setTimeout(look, 5) : resolve());
    location.hash = ${JSON.stringify(hash)};
    look();
  })`);
}

const button = (page: Page, name: string | RegExp) => page.getByRole('button', { name, exact: true });
const figure = (page: Page, name: string | RegExp) => page.getByRole('region', { name, exact: true });
const clock = (page: Page) => page.locator('.lab-clock').innerText();
const toEnd = (page: Page) => page.getByRole('slider', { name: 'Time' }).press('End');

async function sharedLink(page: Page): Promise<string> {
  await button(page, 'Link').press('Enter');
  const link = await page.getByRole('dialog').getByRole('textbox').inputValue();
  await page.keyboard.press('Escape');
  return link;
}

/** Plays a story in Node. The link has the fingerprint of that run. */
async function played(scenario: string, changes?: Partial<LabRunLink>) {
  const link = { scenario, story: 0, seed: 1, actions: [], ...changes };
  const run = (await loadScenario(scenario)).stories[link.story]!.play(link);
  return { run, hashAt: (at: number) => `#${renderLink({ ...link, at, fingerprint: run.fingerprint() })}` };
}

describe('every scenario', () => {
  const looks = [
    { screen: 'desktop', locale: 'en', colorScheme: 'light' },
    { screen: 'phone', locale: 'ko', colorScheme: 'dark' },
    { screen: 'desktop', locale: 'ko', colorScheme: 'dark' },
    { screen: 'phone', locale: 'en', colorScheme: 'light' },
  ] as const;

  // In a usual run the looks take turns, so that each story opens once.
  it.each(looks)('runs in Chromium as in Node, and fits a $screen in $locale', { timeout: 180_000 }, async (look) => {
    const { screen, locale, colorScheme } = look;
    const page = await open();
    await page.setViewportSize(screens[screen]);
    await page.emulateMedia({ colorScheme });
    const photograph = await cameraOf(page);
    const scenarios = await Promise.all([...catalog, freePlay].map(({ id }) => loadScenario(id)));
    const stories = scenarios.flatMap(({ id, stories }) => stories.map((_, story) => ({ id, story })));
    for (const [index, { id, story }] of stories.entries()) {
      const isChosenLook = looks[index % looks.length] === look;
      for (const seed of isChosenLook ? seeds : seeds.slice(0, Number(isLong))) {
        const { run, hashAt } = await played(id, { story, seed });
        await follow(page, `${hashAt(0)}&lang=${locale}`);
        expect
          .soft(await page.evaluate(leafThrough), `${id}, story ${story}, seed ${seed}`)
          .toEqual(run.chapters.map(({ title }) => title[locale]));
      }
      if (isLong) await photograph(`laboratory/${screen}-${locale}/${id}-${story}`);
    }
  });

  /** Gives the title of each chapter, followed by its flaws and by warnings, such as that of another fingerprint. */
  const leafThrough = `(async () => {
    const seen = [];
    for (const step of document.querySelectorAll('.lab-steps button')) {
      step.click();
      const flaws = await layoutFlaws();
      const warnings = [...document.querySelectorAll('[role=alert]')].map(({ innerText }) => innerText);
      const title = document.querySelector('article h2').innerText;
      seen.push(title.replaceAll('\u2060', '').replaceAll('\u00a0', ' '), ...flaws, ...warnings);
      // A guess makes the last chapter longer.
      document.querySelector('.lab-question button')?.click();
    }
    return seen;
  })()`;

  /** Playwright's pictures are smaller, and take several times as much processor time. */
  async function cameraOf(page: Page) {
    const session = await page.context().newCDPSession(page);
    return async (name: string) => {
      const { data } = await session.send('Page.captureScreenshot', { optimizeForSpeed: true });
      mkdirSync(dirname(pictureOf(name)), { recursive: true });
      writeFileSync(pictureOf(name), data, 'base64');
    };
  }
});

describe('a story', () => {
  it('is chosen, played and answered by keyboard, and stops before its answer', async () => {
    const { chapters } = (await played('leader-cut-off')).run;
    const asking = chapters.findIndex(({ question: quiz }) => quiz);
    const quiz = chapters[asking]!.question!;
    const page = await open();
    await inspect(page, 'laboratory/gallery', ['phone']);
    await page.locator(`li > [href="${cutOff}"]`).press('Enter');
    await button(page, '4×').press('Enter');
    await page.keyboard.press(`${asking}`);
    await page.getByRole('slider').press('Space');
    await page.getByRole('status').getByText(quiz.text.en).waitFor();
    await inspect(page, 'laboratory/question');
    const stopped = await clock(page);
    expect(stopped).toBe(`${(chapters[asking]!.at / 1e6).toFixed(3)} s`);
    expect(await page.content()).not.toContain(chapters.at(-1)!.title.en);
    expect(await page.locator('.st-caption').allTextContents()).not.toContain('Saved: Jeju');

    await page.keyboard.press('ArrowLeft');
    expect(Number.parseFloat(await clock(page))).toBeLessThan(Number.parseFloat(stopped));
    await page.keyboard.press('ArrowRight');
    await button(page, quiz.options[quiz.right]!.en).press('Enter');
    await expect.poll(() => clock(page)).not.toBe(stopped);
    await toEnd(page);
    await page.locator('.good').getByText('✓ You guessed right.').waitFor();

    await page.keyboard.press(`${asking + 1}`);
    await button(page, quiz.options.at(quiz.right - 1)!.en).press('Enter');
    await toEnd(page);
    await page.locator('.bad').getByText('✕ Not quite.').waitFor();
  });

  it('leads from a waiting and from a refused read to the dead nodes', async () => {
    const actions = [
      ...['n2', 'n3', 'n4'].map((node) => ({ at: 900_000, action: { kind: 'kill', node } as const })),
      { at: 2_000_000, action: { kind: 'read', client: 'minsu', node: 'n1' } as const },
    ];
    const page = await open((await played('free-play', { actions })).hashAt(2_500_000));
    for (const title of ['What the request waits for', 'What the request waited for']) {
      await figure(page, 'Minsu').getByRole('button').press('Enter');
      expect(await figure(page, title).innerText()).toMatch(
        /3 of 5 votes.*n2 was killed.*n3 was killed.*n4 was killed$/s,
      );
      expect(await page.locator('.lab-sheet').innerText()).not.toContain('did this');
      expect(await layoutFlawsOf(page)).toEqual([]);
      await toEnd(page);
    }
    await button(page, /n3 was killed/).press('Enter');
    expect(await page.locator('.lab-subject:focus').innerText()).toMatch(/^n3\s+Kill$/);
  });

  it('draws the tree in which anti-entropy finds a document', async () => {
    const page = await open('#lab?scenario=what-nobody-reads&story=1');
    await toEnd(page);
    expect(await figure(page, /^Merkle trees/).innerText()).toContain('buckets: photo');
  });

  it('leads from an answer, a state and a message back to their causes', async () => {
    const page = await open(cutOff);
    const causes = page.getByRole('list', { name: 'How it came about' }).getByRole('button');
    await toEnd(page);
    await button(page, /^n1: .*closed branch: Busan/).click();
    expect(await causes.count()).toBeGreaterThan(2);
    await follow(page, '#lab?scenario=three-copies');
    await toEnd(page);
    await figure(page, 'Minsu').getByRole('button').click();
    expect((await causes.allInnerTexts()).join()).toMatch(/Minsu Write: Seoul · semi-sync.*n\d → n\d.*Saved: Seoul$/s);
    await causes.filter({ hasText: 'entries · Seoul' }).click();
    expect(await page.locator('.lab-change mark').first().innerText()).toContain('log up to');
    await inspect(page, 'laboratory/why', ['desktop']);

    const subject = await page.locator('.lab-subject').innerText();
    await open(new URL(await sharedLink(page)).hash);
    expect(await page.locator('.lab-subject').innerText()).toBe(subject);
    await page.keyboard.press('Escape');
    await page.locator('article:focus').waitFor();
  });

  it('lets messages jump from end to end for a person who wants less motion', async () => {
    const page = await open(recordingLink(recorded));
    async function pictures() {
      const seen = new Set();
      for (const place of ['100', '300', '900']) {
        await page.getByRole('slider').fill(place);
        seen.add(await page.evaluate('document.querySelector("canvas").toDataURL()'));
      }
      return seen.size;
    }
    await expect.poll(pictures).toBe(2);
    await page.emulateMedia({ reducedMotion: 'no-preference' });
    await expect.poll(pictures).toBe(3);
  });
});

describe('a person who leaves the script', () => {
  it('changes the past, sees another future, and takes it back', async () => {
    const page = await open(cutOff);
    const future = async () => {
      await toEnd(page);
      return figure(page, 'n1').innerText();
    };
    expect(await future()).toContain('closed branch: Busan');
    await page.keyboard.press('2');
    await page.locator('[data-role=leader]').getByRole('button', { name: 'Kill' }).click();
    expect(await future()).not.toContain('closed branch: Busan');
    await button(page, 'Back to the story').click();
    expect(await future()).toContain('closed branch: Busan');
  });

  it('causes every fault, writes and reads, and gets a link that Node replays', async () => {
    const value = '<b>a,b&c#한%';
    const page = await open(cutOff);
    await toEnd(page);
    await button(page, 'Break it').click();
    await page.getByLabel('Value').fill(value);
    for (const request of ['Write', 'Read']) {
      await button(page, request).press('Enter');
      await toEnd(page);
    }
    expect(await figure(page, 'Minsu').innerText()).toContain(`Read: ${value}`);
    for (const name of ['Kill', 'Restart', 'Pause', 'Cut → n2', 'Cut ⇄ n3']) await button(page, name).press('Enter');
    await page.getByRole('combobox', { name: 'Delay' }).selectOption('100');
    await page.getByRole('combobox', { name: 'Clock rate' }).selectOption('200');
    expect(await figure(page, 'n1').innerText()).toMatch(/paused.*\+100 ms.*2×.*Cut → n2, Cut → n3/s);
    expect(await button(page, /^Mend/).allInnerTexts()).toEqual(['Mend → n2', 'Mend ⇄ n3', 'Mend → n3', 'Mend ← n3']);
    await inspect(page, 'laboratory/faults', ['phone']);

    const link = await sharedLink(page);
    expect(parseLink(link).actions).toHaveLength(9);
    expect((await replay(link)).text).toContain(`events, fingerprint ${parseLink(link).fingerprint}`);
    await page.waitForURL(link);
  });

  it('moves N, R and W, and sees stale reads come and go', async () => {
    const page = await open('#lab?scenario=n-r-w');
    const slide = (name: string, value: number) => page.getByRole('slider', { name: `${name} =` }).fill(`${value}`);
    await slide('N', 4);
    await slide('R', 1);
    await slide('W', 1);
    await page.getByText(/^[1-9][\d,]* of [\d,]+ reads were stale/).waitFor();
    await slide('N', 2);
    await slide('W', 2);
    await page.getByText(/^0 of 2,000 reads were stale/).waitFor();
    await inspect(page, 'laboratory/quorum', ['desktop']);
  });
});

const recorded = {
  lanes: [
    { name: 'client', label: 'You', isPerson: true },
    { name: 'n1', label: 'n1' },
  ],
  arrows: [
    { id: 0, at: 0, endsAt: 500, from: 'client', to: 'n1', label: 'request' },
    { id: 1, at: 500, endsAt: 1_000, from: 'n1', to: 'client', label: 'answer', cause: 0 },
  ],
  marks: [],
  bands: [],
  from: 0,
  to: 1_000,
};

it('has the scenarios to which the manual links, and the manual links to all of them', () => {
  const pages = readdirSync(join(root, 'docs'), { recursive: true, encoding: 'utf8' }).filter((name) =>
    name.endsWith('.md'),
  );
  const links = pages.flatMap((name) => readFileSync(join(root, 'docs', name), 'utf8').match(/#lab\?[^)\s']+/g) ?? []);
  expect(new Set(links.map((link) => parseLink(link).scenario))).toEqual(new Set(catalog.map(({ id }) => id)));
});

it('says what is wrong with a link', async () => {
  const page = await open();
  for (const [hash, reason] of [
    [`${cutOff}&fingerprint=0123`, 'This run differs'],
    [`${cutOff}&do=5,kill,n9`, 'n9'],
    [`${cutOff}&story=7`, 'story'],
    ['#lab?scenario=unheard-of', 'unheard-of'],
    [recordingLink({ ...recorded, lanes: [] }), '"from" must be a lane'],
    [recordingLink(recorded).slice(0, -9), 'incomplete'],
  ] as const) {
    await follow(page, hash);
    expect(await page.getByRole('alert').innerText()).toContain(reason);
  }
});

/** Serves the built folder below a path, and returns its address. */
async function serveFolder(path: string): Promise<string> {
  const types: Record<string, string> = {
    '.css': 'text/css',
    '.js': 'text/javascript',
    '.svg': 'image/svg+xml',
  };
  const files = readdirSync(folder, { recursive: true, encoding: 'utf8' });
  const server = createServer(({ url }, answer) => {
    const file = url === path ? 'index.html' : files.find((name) => path + name === url);
    if (file === undefined) return answer.writeHead(404).end();
    return answer
      .writeHead(200, { 'content-type': types[extname(file)] ?? 'text/html' })
      .end(readFileSync(join(folder, file)));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}${path}`;
}

it('opens from a folder of a plain web server, with at most 150 KB for the first scenario', async () => {
  const base = await serveFolder('/some/path/');
  const page = await visit(browser, base);
  await page.locator('.lab-welcome').getByRole('link').click();
  await figure(page, 'n1').waitFor();

  const urls = await page.evaluate<string[]>('performance.getEntriesByType("resource").map(({ name }) => name)');
  expect(new Set(urls.map((url) => new URL(url).origin))).toEqual(new Set([new URL(base).origin]));
  const files = ['index.html', ...new Set(urls.filter((url) => url.startsWith(base)))];
  const sizes = files.map((file) => gzipSync(readFileSync(join(folder, file.replace(base, '')))).length);
  expect(files.join()).toContain(firstScenario);
  expect(sizes.reduce((sum, size) => sum + size)).toBeLessThanOrEqual(150_000);
});
