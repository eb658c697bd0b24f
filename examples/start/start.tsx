/** The page that leads to all apps. Under `npm start` it also leads to the console, and invites phones. */

import '../shared/style.css';
import './start.css';
import { FlaskConical, Gauge } from 'lucide-preact';
import { type ComponentChild, render } from 'preact';
import { renderSVG } from 'uqr';
import { allApps } from '../shared/apps.ts';
import { chooseLanguage, language } from '../shared/language.ts';
import { words } from './words.ts';

/** `npm start` answers `dev.json` on its own machine. */
interface Dev {
  readonly node: string;
  readonly addresses: readonly string[];
  readonly invitation?: string;
}

const answer = await fetch('dev.json');
const dev: Dev | undefined =
  answer.ok && answer.headers.get('content-type') === 'application/json' ? await answer.json() : undefined;

function Start() {
  const other = language.value === 'en' ? 'ko' : 'en';
  return (
    <main class="start">
      <header>
        <h1>Tercet</h1>
        <button type="button" lang={other} onClick={() => chooseLanguage(other)}>
          {other === 'en' ? 'English' : '한국어'}
        </button>
      </header>
      <p>{words().story}</p>
      <ul>
        {allApps().map(({ folder, icon, ...texts }) => (
          <Card key={folder} {...texts} href={`${folder}/`} picture={<img src={icon} alt="" />} />
        ))}
      </ul>
      {dev && (
        <>
          <h2>{words().phone}</h2>
          <Phone {...dev} />
          <h2>{words().inside}</h2>
          <ul>
            <Card {...words().console} href={`${dev.node}/_console/`} picture={<Gauge aria-hidden="true" />} />
            <Card
              {...words().laboratory}
              href={`${dev.node}/_console/#lab`}
              picture={<FlaskConical aria-hidden="true" />}
            />
          </ul>
        </>
      )}
    </main>
  );
}

function Card({
  name,
  description,
  href,
  picture,
}: Record<'name' | 'description' | 'href', string> & { picture: ComponentChild }) {
  return (
    <li>
      <a class="card" href={href}>
        {picture}
        <span>
          <strong>{name}</strong> <small>{description}</small>
        </span>
      </a>
    </li>
  );
}

function Phone({ invitation, addresses }: Dev) {
  const code = invitation && `data:image/svg+xml,${encodeURIComponent(renderSVG(invitation, { border: 4 }))}`;
  const commands = (addresses.length > 0 ? addresses : ['ADDRESS']).map((address) => `npm start -- --share ${address}`);
  return (
    <section class="card phone">
      {code && <img src={code} alt={words().code} />}
      <div>
        <p>{invitation ? words().scan : words().restart}</p>
        <code>{invitation ?? commands.join('\n')}</code>
        <small>{words().caution}</small>
      </div>
    </section>
  );
}

render(<Start />, document.querySelector('#app')!);
