/** The calls of the SQLite drivers that `sqliteStorage` takes. The app brings the driver, so these types name only what is used. */

export type SqliteValue = string | number | Uint8Array;

/** An open database of `node:sqlite`, better-sqlite3, `bun:sqlite`, node-sqlite3-wasm, expo-sqlite or op-sqlite. */
export type SqliteDatabase =
  | {
      /** The call of expo-sqlite that runs a statement and gives its rows. */
      getAllSync(sql: string, values: SqliteValue[]): unknown[];
    }
  | {
      /** The call of op-sqlite that runs a statement. */
      executeSync(sql: string, values: SqliteValue[]): { readonly rows: unknown[] };
    }
  | {
      /** The other drivers compile a statement first. */
      prepare(sql: string): {
        /** Runs the statement and gives its rows. */
        all(...values: never[]): unknown[];
      };
    };
