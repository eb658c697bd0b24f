/**
 * Tells a node's refusal from the answer of a server in between, and words the latter. The client, the device, the commands and the
 * console share the rule: Tercet and CouchDB refuse in JSON with a `reason`, and answer no call of their API with a page.
 *
 * The sentences are short, because every page downloads them. They cannot come on demand through a proxy that fails.
 */

type AnswerHead = Pick<Response, 'headers' | 'status'>;

export interface RefusalBody {
  readonly error: string;
  readonly reason: string;
  readonly isFromProxy: boolean;
}

/** @throws SyntaxError for JSON that was cut short, which must not pass for a proxy's answer */
export function parseRefusalBody(answer: AnswerHead, text: string): RefusalBody {
  const { error = 'unknown', reason } = text[0] === '{' ? JSON.parse(text) : ({} as Partial<RefusalBody>);
  const isFromProxy = reason === undefined;
  return {
    error: String(error),
    reason: isFromProxy ? describeProxyAnswer(answer, text) : `${reason ?? ''}`,
    isFromProxy,
  };
}

export function isHtmlPage({ headers }: AnswerHead): boolean | undefined {
  return headers.get('content-type')?.startsWith('text/html');
}

/** Names the status, the server if a page may read that header, and the probable setting. It quotes `text`, unless that is markup. */
export function describeProxyAnswer({ headers, status }: AnswerHead, text = ''): string {
  const server = headers.get('server');
  const cause =
    status === 413
      ? 'its limit on request bodies'
      : status > 501
        ? 'its timeout, and that it reaches a node'
        : 'the address, and its routes and login';
  const said = /</.test(text) ? '' : text.slice(0, 200);
  return `A proxy${server ? ` (${server})` : ''} answered ${status} in place of a node. Check ${cause}. ${said}`.trim();
}
