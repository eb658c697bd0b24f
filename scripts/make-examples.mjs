// Builds the example apps, which `npm start` serves.
import { buildPages } from './pages.mjs';

buildPages({ folder: 'examples', title: 'the example apps', imports: ['src'] });
