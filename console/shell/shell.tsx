import { ProxyRefusal } from '../api/requests.ts';
import { isAdmin, person, untilSignedIn } from '../api/session.ts';
import { Headline } from '../cluster/headline.tsx';
import { useAnswer } from '../parts/answers.ts';
import { Problem } from '../parts/problem.tsx';
import { Account, SignIn, whoAsks } from './account.tsx';
import { Bar } from './bar.tsx';
import { Navigation, PresentPage } from './pages.tsx';

async function meetPerson(): Promise<void> {
  try {
    person.value = await whoAsks();
  } catch (error) {
    const isWebServer = error instanceof ProxyRefusal && [200, 404].includes(error.status);
    if (!isWebServer && !(error instanceof SyntaxError)) throw error;
    // A plain web server serves these files, and only the laboratory works without a node.
    return location.replace('#lab');
  }
  if (person.value.name === null && !isAdmin.value) await untilSignedIn();
}

export function Shell() {
  const meeting = useAnswer(meetPerson, []);
  return (
    <>
      <Bar actions={<Account />}>
        <Navigation />
      </Bar>
      <main class="console" tabIndex={-1}>
        {isAdmin.value && <Headline />}
        <div class="page">
          <Problem of={meeting} />
          {person.value && !meeting.isLoading && <PresentPage />}
        </div>
      </main>
      <SignIn />
    </>
  );
}
