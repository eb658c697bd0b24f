/**
 * Tells a node's refusal from the answer of a server in between, and words the latter. The client, the device, the commands, the
 * console and the replicator share the rule: Tercet and CouchDB refuse in JSON with a `reason`, and answer no call of their API with a page.
 */

interface AnswerHead {
  readonly status: number;
  readonly headers: Pick<Headers, 'get'>;
}

export interface RefusalBody {
  readonly error: string;
  readonly reason: string;
  readonly isFromProxy: boolean;
}

export function isProxyErrorBody(body: { readonly reason?: unknown }): boolean {
  return body.reason === undefined;
}

/** @throws SyntaxError for JSON that was cut short, which must not pass for a proxy's answer */
export function parseRefusalBody(answer: AnswerHead, text: string): RefusalBody {
  const body = text[0] === '{' ? JSON.parse(text) : {};
  const isFromProxy = isProxyErrorBody(body);
  return {
    error: `${body.error ?? 'unknown'}`,
    reason: isFromProxy ? describeProxyAnswer(answer, text) : `${body.reason ?? ''}`,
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
