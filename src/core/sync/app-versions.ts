/**
 * The version of an app, as clients and devices name it in their requests, and the setting by which nodes retire old versions.
 * The name travels in the query, because a header would need the consent of each proxy and of older nodes in a CORS preflight.
 *
 *     PUT /_node/_local/_config/app_version_min/shop "2"      GET /orders/a?tercet_app=shop.1   ─►   410 app_outdated
 */

export const appVersionMinSection = 'app_version_min';

export const appVersionParameter = 'tercet_app';

export const appNameRule = 'up to 32 of a-z, 0-9, _ and -, with a letter first';

export function isAppName(text: string): boolean {
  return /^[a-z][a-z\d_-]{0,31}$/.test(text);
}

export function isAppVersion(text: string): boolean {
  return /^[1-9]\d{0,14}$/.test(text);
}

/** Undefined for a version that nodes serve. */
export function retiredVersionReason(
  app: { readonly name: string; readonly version: number } | undefined,
  versionMin = 0,
): string | undefined {
  return app && app.version < versionMin
    ? `Version ${app.version} of ${app.name} is retired: update it to version ${versionMin} or later.`
    : undefined;
}
