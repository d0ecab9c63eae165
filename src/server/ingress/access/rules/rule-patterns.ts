import { findUnexpandedVariable } from '#io/config/read/expand-env.ts'
import { validateEndpointId } from '#io/net/endpoint-id.ts'

/** Matches a URL and captures its host. */
export const URL_WITH_HOST = /^[a-z][a-z\d+.-]*:\/\/(?:[^/?#@]*@)?([^/?#]*)/i

/**
 * Validates a rule's `endpoint` pattern. Returns an error message, or undefined if it is valid.
 *
 * An endpoint id may contain anything but control characters, so `my app`, `a.b` and `a/b` are
 * accepted. A list, URL or variable could technically be an id too, but is rejected: the author
 * almost certainly means other endpoints, which the rule would leave unprotected. Use an asterisk
 * to match an id of that form.
 */
export function validateEndpointPattern(pattern: string): string | undefined {
  if (pattern !== pattern.trim()) return 'endpoint begins or ends with a blank: delete it'
  if (URL_WITH_HOST.test(pattern)) {
    return 'endpoint must be an endpoint ID, such as wiki, not a URL; a path belongs in "path"'
  }
  if (pattern.includes(',')) return listError('endpoint', ', which also matches a comma in an id')
  const variable = pattern.includes('${') ? findUnexpandedVariable(pattern) : undefined
  if (variable !== undefined) {
    const fixHint = 'write the id, or start with --config.expand-env'
    return `endpoint has ${variable}, which was not replaced: ${fixHint}`
  }
  const shortestMatch = pattern.replaceAll('*', '')
  return shortestMatch === '' ? undefined : validateEndpointId(shortestMatch, '')
}

/** Validates a rule's `tenant` pattern. Returns an error message, or undefined if it is valid. */
export function validateTenantPattern(pattern: string): string | undefined {
  if (/^[\w.-]{0,64}$/.test(pattern.replaceAll('*', ''))) return undefined
  if (pattern.includes(',')) return listError('tenant')
  const hint = 'write an id (up to 64 of A-Z a-z 0-9 . _ -), or a pattern with *'
  return `tenant is not a valid tenant ID; ${hint}`
}

function listError(name: string, note = ''): string {
  const hint = `write one rule for each, or a pattern with *${note}`
  return `${name} must not be a list; ${hint}`
}
