/** The setting by which an app chooses how long its users stay signed in without a request. Authentication and `tercet push` use it. */

import type { ConfigSections } from '../../replication/services/node-services.ts';

export const loginDaysSetting = { section: 'chttpd_auth', name: 'login_days' } as const;
/** Browsers keep no cookie for much longer. */
export const loginDaysMax = 366;

export function isLoginDays(value: string): boolean {
  return /^[1-9]\d*$/.test(value) && Number(value) <= loginDaysMax;
}

/** An admin can write the settings document directly, so an invalid value counts as none. */
export function userLoginMsOf(sections: ConfigSections | undefined): number | undefined {
  const days = sections?.get(loginDaysSetting.section)?.get(loginDaysSetting.name);
  return days !== undefined && isLoginDays(days) ? Number(days) * 86_400_000 : undefined;
}
