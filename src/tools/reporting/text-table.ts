/** Aligns the columns of the text tables that CLI commands such as `tercet status` print. */

export function alignTableColumns(rows: readonly (readonly string[])[]): string[] {
  const widths = rows[0]!.map((_, column) => Math.max(...rows.map((row) => row[column]?.length ?? 0)));
  const padded = rows.map((row) => row.map((cell, column) => cell.padEnd(widths[column] ?? 0)));
  return padded.map((row) => row.join('  ').trimEnd());
}

export function formatTextTable(rows: readonly (readonly string[])[]): string {
  return `${alignTableColumns(rows).join('\n')}\n`;
}
