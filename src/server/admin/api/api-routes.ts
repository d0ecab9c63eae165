import type { BoundOperation } from './operation.ts'

/** Prefix of all API paths. */
export const API_PREFIX = '/api/v1'

/** A matched operation and the path parameters extracted from the request. */
export interface RouteMatch {
  readonly operation: BoundOperation
  readonly pathParams: readonly (readonly [name: string, text: string])[]
}

/** Finds operations by method and path. */
export class ApiRoutes {
  private readonly routes: readonly { operation: BoundOperation; pattern: RegExp }[]

  constructor(operations: readonly BoundOperation[]) {
    this.routes = operations.map((operation) => ({
      operation,
      pattern: compilePathPattern(operation.path),
    }))
  }

  /**
   * Returns the matching operation. If there is none, returns the methods that the path supports,
   * which is an empty list for an unknown path.
   */
  find(method: string, pathname: string): RouteMatch | { methods: readonly string[] } {
    const path = pathname.slice(API_PREFIX.length)
    const methods = new Set<string>()
    for (const { operation, pattern } of this.routes) {
      const match = pattern.exec(path)
      const pathParams = match === null ? undefined : decodePathParams(match.groups ?? {})
      if (pathParams === undefined) continue
      if (operation.method === method) return { operation, pathParams }
      methods.add(operation.method)
    }
    return { methods: [...methods] }
  }
}

/** Compiles a path template such as `/nodes/{id}`. Each placeholder matches one path segment. */
function compilePathPattern(path: string): RegExp {
  return new RegExp(`^${path.replaceAll(/\{(\w+)\}/g, '(?<$1>[^/]+)')}$`)
}

/** Percent-decodes the path parameters. Returns undefined if the encoding is malformed. */
function decodePathParams(
  groups: Readonly<Record<string, string>>,
): [string, string][] | undefined {
  try {
    return Object.entries(groups).map(([name, text]) => [name, decodeURIComponent(text)])
  } catch {
    return undefined
  }
}
