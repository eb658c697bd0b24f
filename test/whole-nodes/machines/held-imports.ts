/** Registers mark-imports.mjs. A process with whole nodes imports this file before it loads the product. */

import { register } from 'node:module';

register('./mark-imports.mjs', import.meta.url);
