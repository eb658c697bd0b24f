/** The interface by which all parts of a node log. It must never get a password, a secret or a document's content. */

export interface Logger {
  info(fields: object, message: string): void;
  warn(fields: object, message: string): void;
  error(fields: object, message: string): void;
}
