import type { BoundOperation } from './operation.ts'

/** The start of every path of the API. */
export const API_PREFIX = '/api/v1'

/** An operation and the names in the path that was asked for. */
export interface FoundOperation {
  readonly operation: BoundOperation
  readonly names: readonly (readonly [name: string, text: string])[]
}

/** Finds operations by method and path. */
export class ApiRoutes {
  private readonly routes: readonly { operation: BoundOperation; pattern: RegExp }[]

  constructor(operations: readonly BoundOperation[]) {
    this.routes = operations.map((operation) => ({
      operation,
      pattern: patternOf(operation.path),
    }))
  }

  /** The operation, or the methods that the path has; none for an unknown path. */
  find(method: string, pathname: string): FoundOperation | { methods: readonly string[] } {
    const path = pathname.slice(API_PREFIX.length)
    const methods = new Set<string>()
    for (const { operation, pattern } of this.routes) {
      const match = pattern.exec(path)
      const names = match === null ? undefined : decoded(match.groups ?? {})
      if (names === undefined) continue
      if (operation.method === method) return { operation, names }
      methods.add(operation.method)
    }
    return { methods: [...methods] }
  }
}

/** `/nodes/{id}` matches one segment for each name. */
function patternOf(path: string): RegExp {
  return new RegExp(`^${path.replaceAll(/\{(\w+)\}/g, '(?<$1>[^/]+)')}$`)
}

/** Undefined when the percent-encoding is malformed. */
function decoded(groups: Readonly<Record<string, string>>): [string, string][] | undefined {
  try {
    return Object.entries(groups).map(([name, text]) => [name, decodeURIComponent(text)])
  } catch {
    return undefined
  }
}
