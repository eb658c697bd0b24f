import { isAdmin, person } from '../api/session.ts';
import { useAnswer } from '../parts/answers.ts';
import { isAdminBy, readSecurity } from './rights.ts';

/** Whether a page offers what only admins of the database may do. False until the node has answered. */
export function useIsAdminOf(db: string): boolean {
  const { value } = useAnswer(async () => isAdmin.value || isAdminBy(await readSecurity(db)), [db, person.value]);
  return isAdmin.value || value === true;
}
