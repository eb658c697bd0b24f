/** Documents of the simulator hold a number that identifies their write. This table has the text of each number. */
export class ValueTextTable {
  readonly #texts: string[] = [];

  /** Numbers begin at 1, because 0 stands for no document. */
  add(text: string): number {
    return this.#texts.push(text);
  }

  textOf(value: number): string {
    return this.#texts[value - 1]!;
  }
}
