/** Addresses of web pages in plain text. A full stop or a bracket behind an address belongs to the sentence. */
export const webLink = /https?:\/\/[^\s<>"]*[^\s<>".,;:!?')\]]/g;

/** An installed app has no "back" button, so a foreign page must not take its place. */
export const inNewTab = { target: '_blank', rel: 'noreferrer' } as const;
