/**
 * Shares one long-lived connection for notifications among all tabs of an origin, because a browser opens only six
 * connections to a host. The client library, the device and the admin console use it. One tab holds the connection,
 * waits there for the topics of all tabs, and notifies them. The tabs agree over a channel, because locks need TLS.
 *
 * 1. A tab claims the connection when it begins to listen, and when the holder leaves or falls silent. Of two claims, the older one stays.
 * 2. The holder answers messages and needs no timer for that, because a browser slows down the timers of hidden tabs.
 * 3. A tab asks for its topics again and again. The holder drops a topic for which no tab has asked for some minutes.
 */

import type { ChangeBatch, StreamCursor } from '../../../core/sync/change-batches.ts';
import type { ChangeListener } from './change-notification-stream.ts';

/** Tabs of other releases read these kinds. `question` asks the holder to serve topics, and `news` notifies of one. */
type Message =
  | { readonly kind: 'claim'; readonly sinceMs: number }
  | { readonly kind: 'question'; readonly topics: readonly string[]; readonly joined?: readonly string[] }
  | { readonly kind: 'news'; readonly topic: string; readonly batch: ChangeBatch | StreamCursor | undefined }
  | { readonly kind: 'farewell' };

export interface TopicNotificationSource {
  /** Waits for a topic until the returned function is called. A new wait must tell of what it may have missed. */
  listen(topic: string, notify: ChangeListener): () => void;
  /** A holder whose source has failed falls silent, so that each tab finds that out for itself. */
  works?(): boolean;
  /** The latest cursor of a topic. A tab that begins to listen gets it, because the connection has no first line for that tab. */
  cursorOf?(topic: string): StreamCursor | undefined;
}

const renewalMs = 1_500;
/** A hidden tab may ask only once a minute. */
const topicMs = 180_000;

export class CrossTabNotifier {
  readonly #name: string;
  readonly #source: TopicNotificationSource;
  readonly #listeners = new Map<ChangeListener, string>();
  /** Empty unless this tab holds the connection. */
  readonly #served = new Map<string, { readonly stop: () => void; readonly askedMs: number }>();
  #channel: InstanceType<typeof BroadcastChannel> | undefined;
  /** The time of the claim that stands, and whether it is this tab's. */
  #sinceMs = 0;
  #holds = false;
  #wasAnswered = false;
  #leave = () => {};

  constructor(name: string, source: TopicNotificationSource) {
    this.#name = name;
    this.#source = source;
  }

  /** Calls back when the topic may have changed, until the returned function is called. */
  listen(topic: string, listener: ChangeListener): () => void {
    this.#listeners.set(listener, topic);
    if (this.#channel) this.#requestTopics([topic]);
    else this.#join();
    return () => {
      if (this.#listeners.delete(listener) && this.#listeners.size === 0) this.#leave();
    };
  }

  #join(): void {
    const channel = new BroadcastChannel(this.#name);
    const page = globalThis as Partial<EventTarget>;
    const joined = new AbortController();
    const resign = () => {
      if (this.#holds) this.#post({ kind: 'farewell' });
      this.#release();
    };
    const timer = setInterval(
      () => (this.#holds || this.#wasAnswered ? this.#requestTopics() : this.#claim()),
      renewalMs,
    );
    channel.onmessage = (event) => this.#receive((event as { data: Message }).data);
    // A frozen page would keep its connection. `freeze` does not bubble from the document.
    for (const event of ['pagehide', 'freeze'])
      page.addEventListener?.(event, resign, { signal: joined.signal, capture: true });
    this.#leave = () => {
      resign();
      joined.abort();
      clearInterval(timer);
      channel.close();
      this.#channel = undefined;
    };
    this.#channel = channel;
    this.#claim();
  }

  #receive(message: Message): void {
    if (message.kind === 'news') this.#notify(message.topic, message.batch);
    else if (this.#holds && this.#source.works?.() === false) return;
    else if (message.kind === 'claim' && !(this.#holds && this.#sinceMs < message.sinceMs))
      this.#follow(message.sinceMs);
    else if (this.#holds) {
      if (message.kind === 'question') this.#serve(message.topics, message.joined);
      this.#post({ kind: 'claim', sinceMs: this.#sinceMs });
    } else if (message.kind === 'farewell') this.#claim();
  }

  #claim(): void {
    this.#holds = true;
    this.#sinceMs = Date.now() + Math.random();
    this.#post({ kind: 'claim', sinceMs: this.#sinceMs });
    this.#requestTopics();
  }

  #follow(sinceMs: number): void {
    this.#release();
    if (sinceMs !== this.#sinceMs) this.#requestTopics([...this.#listeners.values()]);
    this.#sinceMs = sinceMs;
    this.#wasAnswered = true;
  }

  /** @param joined the topics of which this tab may have missed the latest line */
  #requestTopics(joined: readonly string[] = []): void {
    const topics = [...new Set(this.#listeners.values())];
    this.#wasAnswered = false;
    if (this.#holds) this.#serve(topics, joined);
    else this.#post({ kind: 'question', topics, joined });
  }

  #serve(topics: readonly string[], joined: readonly string[] = []): void {
    for (const topic of joined) {
      const cursor = this.#source.cursorOf?.(topic);
      if (cursor) this.#publish(topic, cursor);
    }
    const nowMs = performance.now();
    for (const topic of topics) {
      const stop = this.#served.get(topic)?.stop ?? this.#source.listen(topic, (batch) => this.#publish(topic, batch));
      this.#served.set(topic, { stop, askedMs: nowMs });
    }
    for (const [topic, { askedMs, stop }] of this.#served)
      if (askedMs < nowMs - topicMs && this.#served.delete(topic)) stop();
  }

  #release(): void {
    this.#holds = false;
    for (const { stop } of this.#served.values()) stop();
    this.#served.clear();
  }

  #publish(topic: string, batch: ChangeBatch | StreamCursor | undefined): void {
    this.#post({ kind: 'news', topic, batch });
    this.#notify(topic, batch);
  }

  #notify(topic: string, batch: ChangeBatch | StreamCursor | undefined): void {
    for (const [listener, wanted] of this.#listeners) if (wanted === topic) listener(batch);
  }

  #post(message: Message): void {
    this.#channel?.postMessage(message);
  }
}
