/** Documents of the simulator hold a number that identifies their write. This table has the text of each number. */
export class ValueTextTable {
  readonly #texts: string[] = [];
  /** The texts that a node has stored in place of the written ones. */
  readonly #changed = new Map<string, string>();

  /** Numbers begin at 1, because 0 stands for no document. */
  add(text: string): number {
    return this.#texts.push(text);
  }

  /** The text as it was written, or as this node has stored it. */
  textOf(value: number, node?: string): string {
    return this.#changed.get(`${node} ${value}`) ?? this.#texts[value - 1]!;
  }

  changeAt(node: string, value: number, text: string): void {
    this.#changed.set(`${node} ${value}`, text);
  }
}
