import { createHash } from 'node:crypto'
import { loadValue } from '#io/config/read/load-config.ts'
import { type AccessRule, accessRuleSection, getRuleScopes, toRuleSettings } from './settings.ts'

const REASON = 'it was written for a deleted tenant with this ID'

/**
 * Returns the rule that replaces one written for a deleted tenant. It matches the same requests and
 * admits nobody. Dropping the rule instead could expose those requests to a later, broader rule.
 */
export function toInheritedRule(rule: AccessRule): AccessRule {
  const { endpoint, tenant, path } = rule
  return {
    ...loadValue(accessRuleSection, { endpoint: '*', allow: [] }),
    endpoint,
    tenant,
    path,
    invalid: { reason: REASON, deniedScopes: getRuleScopes(rule), isInherited: true },
  }
}

/**
 * Identifies a rule of the config file, which has no name or write time, by its settings. The
 * fingerprint is stored, so it must not change between releases.
 */
export function fingerprintRule(rule: AccessRule): string {
  const settings = Object.entries(toRuleSettings(rule)).toSorted(([a], [b]) => (a < b ? -1 : 1))
  return createHash('sha256').update(JSON.stringify(settings)).digest('base64url').slice(0, 11)
}
