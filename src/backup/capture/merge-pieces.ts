/** Joins the pieces of one database into the lines that a full backup has for it, for the code that reads points. */

/** Opens a stored piece, and gives its lines without line feeds. It is called at most once. */
export type PieceOpener = () => AsyncIterable<string>;

/**
 * Gives the lines from `{"database":…}` on, without a backup's header and end. At most 17 pieces are open at once.
 * @param pieces a whole piece, and then its changes from the oldest to the newest
 */
export declare function mergePieces(pieces: readonly PieceOpener[]): AsyncGenerator<string>;
