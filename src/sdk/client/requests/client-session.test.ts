import { expect, it } from 'vitest';
import { ReadYourWritesSession } from './client-session.ts';

it('keeps the greatest part of each name, and drops the parts that an answer covers', () => {
  const session = new ReadYourWritesSession();
  for (const position of ['a:1-99', 'a:2-100,b:7', 'a:2-9', 'opaque']) session.record('notes', position);
  expect(session.positionOf('notes')).toBe('a:2-100,b:7,opaque');
  session.record('notes', 'c:1', 'a:2-9,b:7,opaque');
  expect(session.positionOf('notes')).toBe('a:2-100,c:1');
});

it('fits the databases that were used last into a cookie', () => {
  const session = new ReadYourWritesSession();
  for (let n = 0; n < 500; n++) session.record(`a+b/${n}`, `a:${n},b:1`);
  expect(session.token).toMatch(/^[^\s",;\\]{900,1024}$/);
  expect(new ReadYourWritesSession(session.token).positionOf('a+b/499')).toBe('a:499,b:1');
  expect(new ReadYourWritesSession(session.token).token).toBe(session.token);
  expect(new ReadYourWritesSession('notes=%0A&%').token).toBe('');
});
