/** Compiles an endpoint pattern from the configuration. `*` matches any characters. */
export function compileEndpointPattern(pattern: string): RegExp {
  const parts = pattern.split('*').map((part) => part.replaceAll(/[$()+.?[\\\]^{|}]/g, '\\$&'))
  return new RegExp(`^${parts.join('.*')}$`, 's')
}
