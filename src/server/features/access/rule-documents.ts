import { maskUrl } from '../../../std/mask-url.ts'
import {
  integer,
  list,
  mayBeEmpty,
  nonEmpty,
  object,
  optional,
  table,
  text,
  type ValueOf,
  word,
} from '../../admin/api/schema.ts'
import { settingsMembers } from '../../admin/api/settings-members.ts'
import {
  type AccessRule,
  accessRuleSection,
  ADMISSIONS,
  ruleSettings,
} from '../../access/rules/settings.ts'
import { admitted } from './explanation.ts'

/**
 * The API schema for the settings of a `proxy.access` rule. The properties listed here override the
 * generated ones with their own limits or formats.
 */
export const RULE_SETTINGS = {
  ...settingsMembers(accessRuleSection),
  endpoint: nonEmpty(text('The endpoints that the rule applies to; `*` matches any characters.', { maxLength: 1_024 })),
  tenant: optional(
    nonEmpty(text('The tenant of those endpoints; `*` matches any characters.', { maxLength: 64 })),
  ),
  path: optional(
    nonEmpty(text('The path that the rule applies to, including its subpaths.', { maxLength: 1_024 })),
  ),
  allow: mayBeEmpty(list('Who is allowed. An empty list denies everyone.', word('', ADMISSIONS))),
  claims: optional(nonEmpty(table('Required claims. Each claim must have one of the listed values.', list('', text(''))))),
  users_file: optional(mayBeEmpty(text('For `basic`: an `htpasswd -B` file, which must exist on every node.'))),
}

export const ruleSchema = object('AccessRule', 'A rule that controls who may call which endpoints.', {
  number: integer('The position of the rule in evaluation order, starting at 1.'),
  name: optional(text('The rule name, for rules created through the API. Omitted for rules from the configuration.')),
  admits: text('A human-readable description of who is allowed.'),
  invalid: optional(text('Why the node considers this stored rule invalid. An invalid rule denies everyone.')),
  ...RULE_SETTINGS,
})

export type RuleDocument = ValueOf<typeof ruleSchema>

export function ruleDocument(rule: AccessRule, number: number, name?: string): RuleDocument {
  const settings = ruleSettings({
    ...rule,
    forwardUrl: rule.forwardUrl && maskUrl(rule.forwardUrl),
  })
  const invalid = rule.invalid && { invalid: rule.invalid.reason }
  return {
    number,
    ...(name !== undefined && { name }),
    admits: admitted(rule),
    ...invalid,
    ...settings,
  }
}
