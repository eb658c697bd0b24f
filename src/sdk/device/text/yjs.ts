/** The entry `tercet/yjs`: the Yjs that Tercet uses. An app in React Native needs it, because Metro cannot bundle the package `yjs`. */

// biome-ignore lint/performance/noBarrelFile: this is an entry of the package, which must name what callers need.
export * from 'yjs';
