/** Makes the secrets of invitations. scripts/make-native.mjs replaces this file, because React Native may have a source that suits only ids. */

import { randomHex } from '../ids/random-ids.ts';

export const randomSecretHex = randomHex;
