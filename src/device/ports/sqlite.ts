/** The calls of the SQLite drivers that `sqliteStorage` takes. The app brings the driver, so these types name only what is used. */

export type SqliteValue = string | number | Uint8Array;

/** An open database of `node:sqlite`, better-sqlite3, `bun:sqlite`, node-sqlite3-wasm, expo-sqlite or op-sqlite. */
export type SqliteDatabase =
  | { getAllSync(sql: string, values: SqliteValue[]): unknown[] }
  | { executeSync(sql: string, values: SqliteValue[]): { readonly rows: unknown[] } }
  | { prepare(sql: string): { all(...values: never[]): unknown[] } };
