/** The pages about devices and texts. */

import { testPages, threeNodes } from './run-page.ts';

testPages({
  'docs/apps/modelling.md': threeNodes,
});
