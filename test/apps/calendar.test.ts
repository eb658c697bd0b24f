import { readFile } from 'node:fs/promises';
import { beforeAll, expect, test } from 'vitest';
import { eventOf, fillIn, finish, inNewYork, listed, rowsOf, watchNotifications } from './calendar-page.ts';
import { inspect } from './inspect.ts';
import { koreanPhone, openStage, setOffline } from './stage.ts';
import { press } from './typing.ts';

const stage = openStage({ needsWholeBrowser: true });
const calendar = () => stage.admin.database('calendar');

beforeAll(() => stage.request('PUT', '/calendar?strategy=multi-leader&resolver=merge').then(() => undefined));

test('a series made on a phone in Seoul is changed there and in New York, offline too', async () => {
  const holiday = { kind: 'holiday', date: '2027-01-01', days: 1, type: 'public' };
  await calendar().bulk([
    { ...holiday, country: 'US', name: { en: 'New Year' } },
    { ...holiday, country: 'KR', name: { en: 'New Year', ko: '신정' } },
    eventOf('Skiing', '2027-01-21/2027-01-24', { colour: 'green' }),
    eventOf('Lunch with Ben', '2027-01-11T12:30/2027-01-11T14:00', { colour: 'orange', place: 'Market' }),
    eventOf('Piano', '2027-01-06T16:00/2027-01-06T17:00', { colour: 'purple', repeat: 'FREQ=WEEKLY' }),
  ]);
  const [anna, mina] = await Promise.all([
    stage.visit('calendar', { ...inNewYork, name: 'anna' }),
    stage.visit('calendar', {
      ...koreanPhone,
      isInCommon: true,
      name: 'mina',
      timezoneId: 'Asia/Seoul',
      time: inNewYork.time,
    }),
  ]);
  await mina.getByText('동기화됨').waitFor();
  await press(mina, '새 일정');
  await mina.keyboard.type('Choir');
  await fillIn(mina, { 시작: '2027-01-04T20:00', 반복: '매주', 알림: '10분 전' });
  await mina.locator('summary').tap();
  await fillIn(mina, { '반복 종료일': '2027-01-03' });
  expect(await mina.locator('form.event input:invalid').count()).toBe(1);
  await fillIn(mina, { '반복 종료일': '' });
  expect(await inspect(mina, 'calendar/form')).toEqual([]);
  await finish(mina, '저장');
  await mina.getByRole('button', { name: /1월 11일/ }).tap();
  await expect.poll(() => listed(mina, 'Choir')).toEqual([expect.stringContaining('8:00')]);
  await expect.poll(() => listed(anna, 'Choir')).toEqual(['Choir 6:00 – 7:00 AM']);
  expect(await inspect(anna, 'calendar/month')).toEqual([]);

  await Promise.all([press(anna, 'List'), press(mina, '목록'), setOffline(anna, true), setOffline(mina, true)]);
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

  await expect.poll(() => listed(mina, 'Hall')).toHaveLength(0);
  await Promise.all([setOffline(anna, true), setOffline(mina, true)]);
  await rowsOf(anna, 'Choir').nth(1).click();
  await finish(anna, 'Save', {
    Begins: '2027-01-19T21:00',
    Place: 'Hall',
    'Applies to': 'This and following',
  });
  await rowsOf(mina, 'Choir').nth(1).tap();
  await finish(mina, '저장', { 제목: 'Choir 2', 장소: 'School', 적용: '이 일정부터' });
  await Promise.all([setOffline(anna, false), setOffline(mina, false)]);
  await press(anna, 'Conflicts: 1');
  await expect
    .poll(() => sideOf('anna').locator('p').allInnerTexts())
    .toEqual(['Later events\nFrom Tue, Jan 19, 2027 · Place: Hall']);
  await sideOf('mina').getByRole('button').click();
  const later = 'Choir 2 7:00 – 8:00 AM · School';
  await expect.poll(() => listed(anna, 'Choir')).toEqual([`${usual} · Church`, later, later]);
  await anna.getByRole('heading', { name: 'Tuesday, January 26' }).waitFor();

  await rowsOf(anna, 'Choir').first().click();
  await finish(anna, 'Delete', { 'Applies to': 'All events' });
  await expect.poll(() => listed(mina, 'Choir')).toHaveLength(0);
  await press(anna, 'Undo');
  await expect.poll(() => listed(mina, 'Choir')).toHaveLength(3);
  await press(mina, '주');
  await mina.getByRole('columnheader').getByText('월 18', { exact: true }).waitFor();
  expect(await inspect(mina, 'calendar/week')).toEqual([]);
}, 120_000);

test('an imported event comes once, reminds, can be dragged, and goes out again', async () => {
  const page = await stage.visit('calendar', {
    ...inNewYork,
    isInCommon: true,
    serviceWorkers: 'allow',
    permissions: ['notifications'],
  });
  const lines =
    'BEGIN:VCALENDAR BEGIN:VEVENT UID:a/1 SUMMARY:<b>Dentist DTSTART:20270112T150000Z DURATION:PT1H BEGIN:VALARM TRIGGER:-PT10M END:VALARM END:VEVENT END:VCALENDAR';
  const choose = (text: string) =>
    page.locator('[type=file]').setInputFiles({ name: 'a.ics', mimeType: 'text/calendar', buffer: Buffer.from(text) });
  await page.getByText('Synced', { exact: true }).waitFor();
  const notifications = await watchNotifications(page);
  await press(page, 'Settings');
  for (const text of [lines, 'PK', lines]) {
    await choose(text.replaceAll(' ', '\r\n'));
    await page.getByText(text === lines ? 'Imported: 1 of 1' : 'This is a ZIP file').waitFor();
  }
  await press(page, 'Close');
  expect(await page.getByRole('alert').count()).toBe(0);
  await page.clock.setSystemTime('2027-01-12T14:49:30Z');
  await page.clock.fastForward('01:00');
  await page.getByRole('alert').getByText('<b>Dentist').waitFor();
  expect(await notifications()).toEqual(['<b>Dentist']);
  await press(page, 'OK');
  await page
    .locator('.grid-event', { hasText: 'Dentist' })
    .dragTo(page.locator('[data-date="2027-01-14"]'), { steps: 4 });
  await expect.poll(() => stage.everythingIn('calendar')).toContain('2027-01-14T10:00/2027-01-14T11:00');
  await press(page, 'Settings');
  const [download] = await Promise.all([page.waitForEvent('download'), press(page, 'Export .ics')]);
  expect(await readFile(await download.path(), 'utf8')).toContain('DTSTART;TZID=America/New_York:20270114T100000');
  await page.getByRole('navigation', { name: 'Other apps' }).getByRole('link', { name: 'Memo' }).click();
  await page.getByRole('heading', { name: 'Memo', exact: true }).waitFor();
}, 60_000);

test('east of Greenwich the keyboard opens a full day of the month, and reaches the hours of each week', async () => {
  await calendar().bulk(['A', 'B', 'C', 'D'].map((name) => eventOf(`Fair ${name}`, '2027-03-17/2027-03-17')));
  const page = await stage.visit('calendar', { timezoneId: 'Asia/Seoul', time: '2027-03-01T00:00:00Z' });
  await page.getByRole('button', { name: 'More…' }).press('Enter');
  await expect.poll(() => listed(page, 'Fair')).toHaveLength(4);
  await press(page, 'Week');
  await page.locator('[data-date="2027-03-14"][tabindex="0"]').waitFor();
  await press(page, 'Next');
  await page.locator('[data-date="2027-03-21"][tabindex="0"]').waitFor();
});

test('days that the mouse sweeps over begin a new event', async () => {
  const page = await stage.visit('calendar', { ...inNewYork, time: '2027-02-01T15:00:00Z' });
  const dayAt = (day: string) => page.locator(`[data-date="${day}"]`);
  await dayAt('2027-02-11').dragTo(dayAt('2027-02-13'), { steps: 4 });
  await finish(page, 'Save', { Title: 'Hike' });
  await expect.poll(() => listed(page, 'Hike')).toEqual([expect.stringMatching(/11.*13/)]);
});
