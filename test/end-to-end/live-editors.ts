/** Editors of live documents, as a web page has them: Yjs with the provider of y-websocket. */

import { WebSocket } from 'ws';
import { WebsocketProvider } from 'y-websocket';
import { Doc, type Text } from 'yjs';

export interface LiveEditor {
  readonly doc: Doc;
  readonly text: Text;
  readonly provider: WebsocketProvider;
  /** What the editor shows now. */
  read(): string;
  close(): void;
}

export interface LiveEditorOptions {
  /** Goes on with the text of an editor that was closed, as a page does that was offline. */
  readonly doc?: Doc;
  readonly headers?: Readonly<Record<string, string>>;
  readonly connect?: boolean;
  readonly params?: Readonly<Record<string, string>>;
  /** Exchanges states with other such editors of the same address, as the tabs of a browser do by default. */
  readonly isTab?: boolean;
}

/** @param url of a node */
export function openEditor(
  url: string,
  database: string,
  id: string,
  { connect = true, doc = new Doc(), headers = {}, isTab = false, params = {} }: LiveEditorOptions = {},
): LiveEditor {
  class Socket extends WebSocket {
    constructor(address: string | URL, protocols?: string[]) {
      super(address, protocols, { headers });
    }
  }
  const provider = new WebsocketProvider(`${url.replace('http', 'ws')}/${database}/_collaborate`, id, doc, {
    connect,
    params,
    WebSocketPolyfill: Socket as unknown as typeof globalThis.WebSocket,
    // All tests share one process, in which editors must not meet without a node.
    disableBc: !isTab,
  });
  const text = doc.getText('text');
  return { doc, text, provider, read: () => text.toString(), close: () => provider.destroy() };
}
