/** The places, regions, documents and values of the scenarios in both languages. */

import type { BilingualText } from './run.ts';

const words = new Map<string, BilingualText>([
  ['minsu', { en: 'Minsu', ko: '민수' }],
  ['jiyeong', { en: 'Jiyeong', ko: '지영' }],
  ['emma', { en: 'Emma', ko: '엠마' }],
  ['phone', { en: 'Minsu’s phone', ko: '민수의 휴대폰' }],
  ['backup', { en: 'Backup', ko: '백업' }],
  ['seoul', { en: 'Seoul', ko: '서울' }],
  ['new-york', { en: 'New York', ko: '뉴욕' }],
  ['paris', { en: 'Paris', ko: '파리' }],
  ['sydney', { en: 'Sydney', ko: '시드니' }],
  ['nairobi', { en: 'Nairobi', ko: '나이로비' }],
  ['trip', { en: 'trip', ko: '여행지' }],
  ['trip′', { en: 'trip′', ko: '여행지′' }],
  ['score', { en: 'score', ko: '점수' }],
  ['photo', { en: 'photo', ko: '사진' }],
  ['cart', { en: 'cart', ko: '장바구니' }],
  ['wiki', { en: 'wiki', ko: '위키' }],
  ['votes', { en: 'votes', ko: '득표수' }],
  ['monday', { en: 'Monday', ko: '월요일' }],
  ['saturday', { en: 'Saturday', ko: '토요일' }],
  ['sunday', { en: 'Sunday', ko: '일요일' }],
  ['riddle', { en: 'riddle', ko: '수수께끼' }],
  ['solution', { en: 'solution', ko: '정답' }],
  ['learner', { en: 'learner', ko: '학습자' }],
  ['voter', { en: 'voter', ko: '투표자' }],
  ['prepare', { en: 'prepare', ko: '준비' }],
  ['close', { en: 'close', ko: '닫기' }],
  ['reopen', { en: 'reopen', ko: '재개' }],
  ['succeed', { en: 'succeed', ko: '전환' }],
  ['Seoul', { en: 'Seoul', ko: '서울' }],
  ['Sokcho', { en: 'Sokcho', ko: '속초' }],
  ['Busan', { en: 'Busan', ko: '부산' }],
  ['Jeju', { en: 'Jeju', ko: '제주' }],
  ['Dentist', { en: 'Dentist', ko: '치과' }],
  ['Dinner', { en: 'Dinner', ko: '저녁 약속' }],
  ['Hiking', { en: 'Hiking', ko: '등산' }],
  ['Bread', { en: 'Bread', ko: '빵' }],
  ['Milk', { en: 'Milk', ko: '우유' }],
  ['Eggs', { en: 'Eggs', ko: '달걀' }],
  ['Tea', { en: 'Tea', ko: '차' }],
  ['Tea+Eggs', { en: 'Tea+Eggs', ko: '차+달걀' }],
  ['Who am I?', { en: 'Who am I?', ko: '나는 누구?' }],
  ['An echo', { en: 'An echo', ko: '메아리' }],
  ['By bus', { en: 'By bus', ko: '버스로' }],
  ['By train', { en: 'By train', ko: '기차로' }],
  ['One night', { en: 'One night', ko: '1박' }],
  ['Two nights', { en: 'Two nights', ko: '2박' }],
]);

/** Translates line by line. Any other text stays as it is. */
export function wordFor(text: string): BilingualText {
  const lines = text.split('\n').map((line) => words.get(line) ?? { en: line, ko: line });
  return { en: lines.map(({ en }) => en).join('\n'), ko: lines.map(({ ko }) => ko).join('\n') };
}
