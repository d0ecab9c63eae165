import { maskUrl } from '#std/mask-url.ts'
import {
  integer,
  list,
  mayBeEmpty,
  nonEmpty,
  object,
  optional,
  dictionary,
  text,
  type InferValue,
  stringEnum,
} from '../../admin/api/schema.ts'
import { settingsToSchemas } from '../../admin/api/settings-schemas.ts'
import {
  type AccessRule,
  accessRuleSection,
  ACCESS_METHOD_NAMES,
  toRuleSettings,
} from '../../ingress/access/rules/settings.ts'
import { describeAllowed } from './explanation.ts'

/**
 * The API schema for the settings of a `proxy.access` rule. Most properties are generated from the
 * configuration schema. Those listed here need different limits or formats in the API.
 */
export const RULE_SETTINGS = {
  ...settingsToSchemas(accessRuleSection),
  endpoint: nonEmpty(
    text('The endpoints that the rule applies to; `*` matches any characters.', {
      maxLength: 1_024,
    }),
  ),
  tenant: optional(
    nonEmpty(
      text('The tenant that the rule applies to; `*` matches any characters.', { maxLength: 64 }),
    ),
  ),
  path: optional(
    nonEmpty(
      text('The path that the rule applies to, including its subpaths.', { maxLength: 1_024 }),
    ),
  ),
  allow: mayBeEmpty(
    list('Who is allowed. An empty list denies everyone.', stringEnum('', ACCESS_METHOD_NAMES)),
  ),
  claims: optional(
    nonEmpty(
      dictionary(
        'Required claims. Each claim must have one of the listed values.',
        list('', text('')),
      ),
    ),
  ),
  users_file: optional(
    mayBeEmpty(text('For `basic`: an `htpasswd -B` file, which must exist on every node.')),
  ),
}

export const RULE_PROPERTIES = {
  number: integer('The position of the rule in evaluation order, starting at 1.'),
  name: optional(
    text(
      'The rule name, for rules created through the API. Omitted ' +
        'for rules from the configuration.',
    ),
  ),
  admits: text('A human-readable description of who is allowed.'),
  implied_by: optional(
    text(
      'For a rule that Piko added because the node has no `proxy.auth`: the restriction that ' +
        'anonymous clients could otherwise get around.',
    ),
  ),
  invalid: optional(
    text(
      'The validation error, if this stored rule is invalid. An invalid rule denies all ' +
        'requests.',
    ),
  ),
  ...RULE_SETTINGS,
}

export const ruleSchema = object(
  'AccessRule',
  'A rule that controls who may call which endpoints.',
  RULE_PROPERTIES,
)

export type RuleDocument = InferValue<typeof ruleSchema>

export function toRuleDocument(rule: AccessRule, ruleNumber: number, name?: string): RuleDocument {
  const settings = toRuleSettings({
    ...rule,
    forwardUrl: rule.forwardUrl && maskUrl(rule.forwardUrl),
  })
  const invalidField = rule.invalid && { invalid: rule.invalid.reason }
  return {
    number: ruleNumber,
    ...(name !== undefined && { name }),
    admits: describeAllowed(rule),
    ...(rule.impliedBy !== undefined && { implied_by: rule.impliedBy }),
    ...invalidField,
    ...settings,
  }
}
