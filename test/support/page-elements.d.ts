/** Tests are compiled without the browser's types. These are the parts of an element that their scripts in a page use. */

interface Element {
  readonly DOCUMENT_POSITION_PRECEDING: number;
  readonly tagName: string;
  readonly value?: string;
  readonly ownerDocument: { readonly activeElement: Element };
  compareDocumentPosition(other: Element): number;
  getRootNode(): { readonly host?: Element };
  matches(selector: string): boolean;
}
