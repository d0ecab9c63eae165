/** Whether a target starts with these exact segments: `/api?x` has `/api`, and `/apix` does not. */
export function hasPrefix(target: string, prefix: string): boolean {
  return target.startsWith(prefix) && /^(?:$|[/?#])/.test(target.slice(prefix.length))
}

/**
 * Strips the prefix from a target: `/api/x` → `/x`, `/api?x` → `/?x`. Other targets are returned
 * unchanged.
 */
export function stripPrefix(prefix: string, target: string): string {
  if (prefix === '' || !hasPrefix(target, prefix)) return target
  const rest = target.slice(prefix.length)
  return rest.startsWith('/') ? rest : `/${rest}`
}
