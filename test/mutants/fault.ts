/** A fault that can be planted into the source, and the tests that must detect it. */
export interface Fault {
  /** Unique, in kebab case: `npm run mutants -- <name>` plants this one. */
  readonly name: string
  readonly file: string
  /** Matches the source of `file` exactly once. */
  readonly search: string
  readonly replace: string
  /** The effect of the fault in production. */
  readonly why: string
  /** The cheapest test files that catch it. They have to run the source in their own process. */
  readonly tests: readonly string[]
}

/** Returns the source with the fault. Throws unless the search text matches exactly once. */
export function plant(source: string, { name, file, search, replace }: Fault): string {
  const parts = source.split(search)
  if (parts.length !== 2) {
    throw new Error(`${name}: its search text matches ${parts.length - 1} times in ${file}`)
  }
  return parts.join(replace)
}
