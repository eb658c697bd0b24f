/** Tells others of changes. */
export class Listeners<News = void> {
  readonly #all = new Set<(news: News) => void>();

  readonly subscribe = (listener: (news: News) => void): (() => void) => {
    this.#all.add(listener);
    return () => void this.#all.delete(listener);
  };

  protected tell(news: News): void {
    for (const listener of [...this.#all]) {
      try {
        listener(news);
      } catch (error) {
        // A fault of the app's listener must not look like a failed write.
        void Promise.reject(error);
      }
    }
  }
}
