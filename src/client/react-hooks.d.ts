/** The two hooks that react.ts uses. React is the application's package, so a build of Tercet does not install it. */
declare module 'react' {
  export function useEffect(effect: () => () => void, dependencies: readonly unknown[]): void;
  export function useState<State>(initial: State): [State, (next: State) => void];
}
