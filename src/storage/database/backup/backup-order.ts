/** The order of the documents in a backup. A node sorts changes by it, so that the command can merge pieces as it reads them. */

/** Texts that compare as the ids follow each other: design documents, other documents, local ones, each by their bytes. */
export function backupOrderKeyOf(id: string): string {
  const section = id.startsWith('_design/') ? 'd' : id.startsWith('_local/') ? 'l' : 'e';
  return section + Buffer.from(id).toString('latin1');
}
