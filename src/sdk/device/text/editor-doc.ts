/**
 * The Yjs document that a `SharedText` gives to editors. It throws where Yjs would take an edit that nobody stores: after the
 * text is closed, and when an editor works with another copy of Yjs.
 *
 * Yjs tells its types and pieces apart by their classes, so it rejects or misreads those of another copy. A second copy that never
 * touches this document does no harm, and causes no error.
 */

import { AbstractType, Doc, Transaction } from 'yjs';
import { yjsTextKey } from '../../../core/document/text/text-pieces.ts';
import { excludeFromProxies } from '../../client/reactive-proxies.ts';

const closedMessage =
  'The text is closed, so its edits are not saved. Open a new SharedText, and bind the editor to it.';
const twoCopiesMessage =
  'The app has two copies of Yjs, so the text is not saved. Find them with `npm ls yjs`, and let the app and Tercet use one version, as by `npm dedupe` or an alias in the bundler.';

/** The methods by which a list, a fragment or a map takes other shared types. */
const insertingMethods = ['insert', 'push', 'set'];

export class EditorDoc extends Doc {
  readonly #onFailure: (error: Error) => void;
  /** Each further edit throws this error. */
  #failure: Error | undefined;

  /** @param onFailure gets each error before it is thrown */
  constructor(onFailure: (error: Error) => void) {
    super({ gc: false, guid: yjsTextKey });
    excludeFromProxies(this);
    this.#onFailure = onFailure;
    this.on('afterAllTransactions', this.#checkEdits);
  }

  // biome-ignore lint/suspicious/noExplicitAny: this is the signature in Yjs.
  override get<Type extends typeof AbstractType<any>>(name: string, kind?: Type): InstanceType<Type> {
    if (isOfOtherCopy(kind?.prototype)) this.#failForTwoCopies();
    const before = this.share.get(name);
    const type = super.get(name, kind);
    if (type === before) return type;
    excludeFromProxies(type);
    this.#checkInsertionsInto(type);
    return type;
  }

  /** Editors call it too, as Tiptap's `disableCollaboration` does. */
  override destroy(): void {
    this.#failure ??= new Error(closedMessage);
    // Yjs removes all listeners.
    super.destroy();
    this.on('afterAllTransactions', this.#checkEdits);
  }

  /** An error from an earlier event would leave the transaction open for good. This is the first listener, so it stops the others. */
  readonly #checkEdits = (_: Doc, transactions: readonly Transaction[]): void => {
    const edits = transactions.filter(({ changed }) => changed.size > 0);
    if (edits.some((edit) => !(edit instanceof Transaction))) this.#failForTwoCopies();
    if (this.#failure && edits.some(({ local }) => local)) this.#fail(this.#failure);
  };

  #checkInsertionsInto(type: object): void {
    for (const name of insertingMethods.filter((each) => each in type)) {
      const insert = Reflect.get(type, name);
      Reflect.set(type, name, (...values: unknown[]) => {
        if (values.flat().some(isOfOtherCopy)) this.#failForTwoCopies();
        return insert.apply(type, values);
      });
    }
  }

  #failForTwoCopies(): never {
    this.#failure = new Error(twoCopiesMessage);
    this.#fail(this.#failure);
  }

  #fail(error: Error): never {
    this.#onFailure(error);
    throw error;
  }
}

function isOfOtherCopy(value: unknown): boolean {
  const type = value as Partial<AbstractType<unknown>> | undefined;
  return typeof type?.observeDeep === 'function' && type.observeDeep !== AbstractType.prototype.observeDeep;
}
