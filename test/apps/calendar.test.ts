import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { killChromium, launchProfile } from '../end-to-end/chromium.ts';
import { fieldOf, fillIn, finish, listed, rowsOf, setClock } from './calendar-page.ts';
import { inspect } from './inspect.ts';
import { openStage, phone, setOffline, signIn } from './stage.ts';
import { press } from './typing.ts';

const stage = openStage({ users: ['anna', 'mina'] });
const calendar = () => stage.admin.database('calendar');
const stored = async () =>
  JSON.stringify(await stage.request('GET', '/calendar/_all_docs?include_docs=true'));
const inNewYork = async () =>
  setClock(await stage.visit('calendar', { user: 'anna', timezoneId: 'America/New_York' }));
const eventOf = (title: string, when: string, more = {}) => ({ kind: 'event', title, when, ...more });

test('a series made on a phone in Seoul is changed there and in New York, offline too', async () => {
  const holiday = { kind: 'holiday', date: '2027-01-01', days: 1, type: 'public' };
  await calendar().bulk([
    { ...holiday, country: 'US', name: { en: 'New Year' } },
    { ...holiday, country: 'KR', name: { en: 'New Year', ko: '신정' } },
    eventOf('Skiing', '2027-01-21/2027-01-24', { colour: 'green' }),
    eventOf('Lunch with Ben', '2027-01-11T12:30/2027-01-11T14:00', { colour: 'orange', place: 'Market' }),
    eventOf('Piano', '2027-01-06T16:00/2027-01-06T17:00', { colour: 'purple', repeat: 'FREQ=WEEKLY' }),
  ]);
  const seoul = { user: 'mina', timezoneId: 'Asia/Seoul', locale: 'ko-KR', viewport: phone, hasTouch: true };
  const [anna, mina] = await Promise.all([inNewYork(), stage.visit('calendar', seoul).then(setClock)]);
  await press(mina, '새 일정');
  await mina.keyboard.type('Choir');
  await fillIn(mina, { 시작: '2027-01-04T20:00', 반복: '매주', 알림: '10분 전' });
  await mina.locator('summary').tap();
  expect(await inspect(mina, 'calendar/form')).toEqual([]);
  await finish(mina, '저장');
  await mina.getByRole('button', { name: /1월 11일/ }).tap();
  await expect.poll(() => listed(mina, 'Choir')).toEqual([expect.stringContaining('8:00')]);
  await expect.poll(() => listed(anna, 'Choir')).toEqual(['Choir 6:00 – 7:00 AM']);
  expect(await inspect(anna, 'calendar/month')).toEqual([]);

  await Promise.all([
    press(anna, 'List'),
    press(mina, '목록'),
    setOffline(anna, true),
    setOffline(mina, true),
  ]);
  expect(await listed(anna, 'New Year')).toHaveLength(1);
  await rowsOf(anna, 'Choir').nth(1).click();
  await finish(anna, 'Save', { Place: 'Church' });
  await rowsOf(anna, 'Choir').first().click();
  await finish(anna, 'Save', { Begins: '2027-01-04T21:00', 'Applies to': 'All events' });
  await rowsOf(mina, 'Choir').first().tap();
  await finish(mina, '저장', { 시작: '2027-01-04T22:00', 적용: '모든 일정' });
  await rowsOf(mina, 'Choir').first().tap();
  await finish(mina, '삭제');
  await Promise.all([setOffline(anna, false), setOffline(mina, false)]);

  await press(anna, 'Conflicts: 1');
  const sideOf = (name: string) => anna.locator('.versions section', { hasText: name });
  expect(await sideOf('mina').innerText()).toMatch(/Mon, Jan 4, 2027, 8:00\s–\s9:00\sAM/);
  await sideOf('anna').getByRole('button').click();
  const usual = 'Choir 7:00 – 8:00 AM';
  await expect.poll(() => listed(anna, 'Choir')).toEqual([`${usual} · Church`, usual, usual]);
  await rowsOf(anna, 'Choir').nth(1).click();
  await finish(anna, 'Save', { Place: 'Hall', 'Applies to': 'This and following' });
  await expect.poll(() => listed(mina, 'Hall')).toHaveLength(2);
  await press(anna, 'Undo');
  await expect.poll(() => listed(anna, 'Choir')).toEqual([`${usual} · Church`, usual, usual]);
  await rowsOf(anna, 'Choir').first().click();
  await finish(anna, 'Delete', { 'Applies to': 'All events' });
  await expect.poll(() => listed(mina, 'Choir')).toHaveLength(0);
  await press(anna, 'Undo');
  await expect.poll(() => listed(mina, 'Choir')).toHaveLength(3);
  await press(mina, '주');
  expect(await inspect(mina, 'calendar/week')).toEqual([]);
}, 120_000);

test('an imported event comes once, reminds, can be dragged, and goes out again', async () => {
  const page = await inNewYork();
  const lines =
    'BEGIN:VCALENDAR BEGIN:VEVENT UID:a/1 SUMMARY:<b>Dentist DTSTART:20270112T150000Z DURATION:PT1H BEGIN:VALARM TRIGGER:-PT10M END:VALARM END:VEVENT END:VCALENDAR';
  const choose = (text: string) =>
    page
      .locator('[type=file]')
      .setInputFiles({ name: 'a.ics', mimeType: 'text/calendar', buffer: Buffer.from(text) });
  await press(page, 'Settings');
  for (const text of [lines, 'PK', lines]) {
    await choose(text.replaceAll(' ', '\r\n'));
    await page.getByText(text === lines ? 'Imported: 1 of 1' : 'This is a ZIP file').waitFor();
  }
  await page.context().grantPermissions(['notifications']);
  await setClock(page, '2027-01-12T14:49:58Z');
  await page.getByRole('alert').getByText('<b>Dentist').waitFor();
  const notified =
    'navigator.serviceWorker.ready.then((worker) => worker.getNotifications()).then((all) => all.map(({ title }) => title))';
  await expect.poll(() => page.evaluate(notified)).toEqual(['<b>Dentist']);
  await press(page, 'OK');
  await page
    .locator('.fc-event', { hasText: 'Dentist' })
    .dragTo(page.locator('[data-date="2027-01-14"]'), { steps: 4 });
  await expect.poll(stored).toContain('2027-01-14T10:00/2027-01-14T11:00');
  await press(page, 'Settings');
  const [download] = await Promise.all([page.waitForEvent('download'), press(page, 'Export .ics')]);
  expect(await readFile(await download.path(), 'utf8')).toContain(
    'DTSTART;TZID=America/New_York:20270114T100000',
  );
}, 60_000);

test('the words in a form outlive Escape, a closed tab, a killed browser and an expired session', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'tercet-profile-'));
  let context = await launchProfile(directory);
  onTestFinished(() => context.close().then(() => rm(directory, { recursive: true, maxRetries: 5 })));
  let page = await stage.visit('calendar', { context, user: 'anna' });
  const goOn = async (words: string) => {
    await press(page, 'Continue');
    await fieldOf(page, 'Title').press('End');
    await page.keyboard.type(words);
  };
  await press(page, 'New event');
  await page.keyboard.type('Fetch');
  await page.keyboard.press('Escape');
  await goOn(' grandma');
  await page.close();
  page = await stage.visit('calendar', { context });
  await goOn(' at the station');
  // The promise is about the words that were on the screen a second earlier.
  await page.keyboard.type('!'.repeat(20), { delay: 50 });
  await killChromium(context);
  context = await launchProfile(directory);
  await context.clearCookies();
  page = await stage.visit('calendar', { context });
  await goOn('\n');
  await signIn(page, 'anna');
  await expect.poll(stored).toContain('Fetch grandma at the station');

  await press(page, 'New event');
  await page.keyboard.type('Gift for grandma');
  await press(page, 'Close');
  await press(page, 'Settings');
  await Promise.all([page.waitForEvent('load'), press(page, 'Sign out')]);
  await page.getByText('No events').waitFor();
  expect(await page.getByText('grandma').count()).toBe(0);
}, 60_000);

test('a reader of a crowded calendar is told before typing, and the page draws only what fits', async () => {
  const crowd = Array.from({ length: 500 }, (_, index) =>
    eventOf(`Talk ${index}`, '2027-01-28T10:00/2027-01-28T11:00'),
  );
  await calendar().bulk([
    ...crowd,
    { kind: 'event', title: 'Talk without a time' },
    eventOf('Talk', '2027-01-28/soon'),
  ]);
  const validate_doc_update = 'function () { throw { forbidden: "Ask Mina." }; }';
  await stage.request('PUT', '/calendar/_design/rights', { validate_doc_update });
  const page = await inNewYork();
  await page.getByText('You may only read this. Ask Mina.').waitFor();
  expect(await page.getByRole('button', { name: 'New event' }).count()).toBe(0);
  await page.getByRole('button', { name: /January 28, 2027, 50\d events/ }).waitFor();
  await page.locator('[data-date="2027-01-28"]').getByText('More…').click();
  await rowsOf(page, 'Talk').first().waitFor();
  expect(await page.getByText('Talk').count()).toBeLessThan(100);
  await page.getByRole('searchbox').pressSequentially('talk 499');
  await rowsOf(page, 'Talk 499').click();
  await expect.poll(() => fieldOf(page, 'Title').isEditable()).toBe(false);
}, 60_000);
