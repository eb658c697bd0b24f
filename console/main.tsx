import '../examples/shared/style.css';
import './shell/tokens.css';
import './shell/shell.css';
import './parts/parts.css';
import { render } from 'preact';
import { lazy } from './parts/lazy.tsx';
import { isInLaboratory } from './shell/place.ts';
import { Shell } from './shell/shell.tsx';

const Laboratory = lazy(async () => (await import('./laboratory/laboratory.tsx')).Laboratory);

/** The laboratory asks no node, so any web server can serve it. */
function App() {
  return isInLaboratory.value ? <Laboratory /> : <Shell />;
}

render(<App />, document.getElementById('app')!);
