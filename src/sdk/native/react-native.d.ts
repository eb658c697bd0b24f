/** The part of React Native that this folder imports. The package is an optional peer, and is not installed here. */

declare module 'react-native' {
  export const AppState: {
    addEventListener(type: 'change', listener: (state: string) => void): { remove(): void };
  };
}
