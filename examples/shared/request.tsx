import { useState } from 'preact/hooks';
import { RequestError, TercetError } from 'tercet/device';
import { dictionary } from './language.ts';

const words = dictionary({
  en: { noAnswer: 'This needs a connection. Try again in a moment.' },
  ko: { noAnswer: '연결이 필요합니다. 잠시 후 다시 시도해 주세요.' },
});

/** Runs calls that need a node, and shows why the last one failed. */
export function useRequest() {
  const [text, setText] = useState('');
  const [isBusy, setBusy] = useState(false);
  /** @param texts replace the node's reason for some statuses */
  async function run(request: () => Promise<unknown>, texts: Record<number, string | undefined>): Promise<void> {
    setText('');
    setBusy(true);
    try {
      await request();
    } catch (error) {
      if (!(error instanceof TercetError)) throw error;
      setText(error instanceof RequestError ? (texts[error.status] ?? error.reason) : words().noAnswer);
    } finally {
      setBusy(false);
    }
  }
  const problem = text !== '' && (
    <p class="error" role="alert">
      {text}
    </p>
  );
  return { run, problem, isBusy };
}
