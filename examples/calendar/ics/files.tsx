/** The buttons for .ics files. The code that reads and writes them is loaded when a person asks for it. */

import { Download, Upload } from 'lucide-preact';
import { useRef, useState } from 'preact/hooks';
import { usePermission } from '../../shared/collection.ts';
import { dictionary } from '../../shared/language.ts';
import { PlaceChoice } from '../../shared/places/sharing.tsx';
import { today } from '../agenda.ts';
import { type Calendar, chosen, isEvent, places, type StoredEvent } from '../database.ts';
import { plainEventsOf } from '../events/segments.ts';
import { Unreadable } from './text.ts';

const words = dictionary({
  en: {
    calendar: 'Calendar for .ics files',
    bringIn: 'Import .ics',
    takeOut: 'Export .ics',
    reading: 'Reading…',
    imported: (count: number, total: number) => `Imported: ${count} of ${total}`,
    causes: {
      large: 'The file is larger than 50 MB.',
      zip: 'This is a ZIP file. Unpack it, and choose the .ics file in it.',
      encoding: 'The file is not in UTF-8. Save it again in that encoding.',
      other: 'This is not a calendar file (.ics).',
      cut: 'The end of the file is missing. Download it again.',
      zone: 'Unknown time zone:',
      rule: 'This way to repeat is not supported:',
      method: 'This kind of mail is not supported:',
      damaged: 'The event cannot be read:',
      edited: 'Somebody has edited it here, so the file changes nothing.',
      older: 'A newer version was imported before, and stays.',
      line: 'This line was not understood:',
      reminder: 'A reminder was left out:',
      hour: 'It may be off by an hour when the clocks change:',
      day: 'The series does not have this time, so the change applies to that day:',
      end: 'This end is before the start, and was left out:',
      cancelled: 'Cancelled.',
    },
  },
  ko: {
    calendar: '.ics 파일을 쓸 캘린더',
    bringIn: '.ics 가져오기',
    takeOut: '.ics 내보내기',
    reading: '읽는 중…',
    imported: (count: number, total: number) => `일정 ${total}개 중 ${count}개를 가져왔습니다.`,
    causes: {
      large: '파일이 50MB보다 큽니다.',
      zip: 'ZIP 파일입니다. 압축을 풀고 안에 있는 .ics 파일을 골라 주세요.',
      encoding: 'UTF-8 파일이 아닙니다. UTF-8로 다시 저장해 주세요.',
      other: '캘린더 파일(.ics)이 아닙니다.',
      cut: '파일의 끝부분이 없습니다. 다시 내려받아 주세요.',
      zone: '알 수 없는 시간대:',
      rule: '지원하지 않는 반복 방식:',
      method: '지원하지 않는 메일 종류:',
      damaged: '일정을 읽을 수 없습니다:',
      edited: '여기서 편집한 일정이라 파일 내용을 반영하지 않았습니다.',
      older: '이미 가져온 더 새로운 버전을 그대로 두었습니다.',
      line: '이해하지 못한 줄:',
      reminder: '가져오지 못한 알림:',
      hour: '서머타임이 바뀔 때 한 시간 어긋날 수 있습니다:',
      day: '반복 일정에 없는 시각이라 그날 일정에 적용했습니다:',
      end: '시작보다 앞서서 제외한 종료 시간:',
      cancelled: '취소되었습니다.',
    },
  },
});

/** The id of an imported event contains its UID, so a second import makes no duplicates, also on another device. */
const prefix = 'ics~';
const batchSize = 500;

function eventsByUid(calendar: Calendar): ReadonlyMap<string, StoredEvent> {
  const events = calendar.documents.value
    .filter((entry) => entry.kind === 'event')
    .filter((event) => event.cancelled || isEvent(event));
  return new Map(
    events.flatMap((event) => plainEventsOf(event._id.slice(event._id.startsWith(prefix) ? prefix.length : 0), event)),
  );
}

function explain(error: Error): string {
  return error instanceof Unreadable ? `${words().causes[error.cause]} ${error.message}` : error.message;
}

async function importFile(calendar: Calendar, file: File, report: (text: string) => void): Promise<void> {
  report(words().reading);
  const { updateFrom } = await import('./update.ts');
  const present = eventsByUid(calendar);
  const { writes, total, taken, remarks } = await updateFrom(file, present);
  const documents = [...writes].map(([uid, event]) => {
    const { _id = prefix + uid, _rev } = present.get(uid) ?? {};
    return { ...(event ?? { ...present.get(uid)!, _deleted: true }), _id, _rev };
  });
  const failures = [];
  for (let start = 0; start < documents.length; start += batchSize) {
    report(words().imported(Math.min(start, taken), total));
    const outcomes = await calendar.database.bulk(documents.slice(start, start + batchSize));
    for (const [index, outcome] of outcomes.entries())
      if ('error' in outcome) failures.push(`${documents[start + index]!.title}: ${outcome.reason}`);
  }
  const lines = remarks.map(({ title, cause, value }) => `${title}: ${words().causes[cause]} ${value}`);
  report([words().imported(Math.max(0, taken - failures.length), total), ...failures, ...lines].join('\n'));
}

async function exportFile(calendar: Calendar): Promise<void> {
  const text = (await import('./write.ts')).writeIcs(eventsByUid(calendar));
  const href = URL.createObjectURL(new Blob([text], { type: 'text/calendar' }));
  Object.assign(document.createElement('a'), { href, download: 'calendar.ics' }).click();
}

export function IcsFiles() {
  const calendar = chosen.value;
  const mayWrite =
    usePermission(calendar, {
      kind: 'event',
      title: words().bringIn,
      when: `${today.value}/${today.value}`,
    }) === undefined;
  const chooser = useRef<HTMLInputElement>(null);
  const [report, setReport] = useState('');
  const fail = (error: Error) => setReport(explain(error));
  const take = () => {
    const [file] = chooser.current!.files!;
    // The same file can be chosen again.
    chooser.current!.value = '';
    if (file) importFile(calendar, file, setReport).catch(fail);
  };
  return (
    <div class="row">
      <PlaceChoice label={words().calendar} among={places.all.value} place={calendar} onChange={places.choose} />
      <input ref={chooser} hidden type="file" accept=".ics,text/calendar" onChange={take} />
      <button type="button" disabled={!mayWrite} onClick={() => chooser.current?.click()}>
        <Upload aria-hidden="true" /> {words().bringIn}
      </button>
      <button type="button" onClick={() => exportFile(calendar).catch(fail)}>
        <Download aria-hidden="true" /> {words().takeOut}
      </button>
      <output class="report">{report}</output>
    </div>
  );
}
