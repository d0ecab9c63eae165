import { isAuthEnabled } from '#io/auth/settings.ts'
import { readUsersFile } from '#io/auth/users-file.ts'
import { maskUrl } from '#std/mask-url.ts'
import {
  checkUsersFile,
  type RuleEnvironment,
  type RuleIdLookup,
  RuleProblems,
} from '../../ingress/access/rules/rule-problems.ts'
import { buildFallbackRule, isStricter } from '../../ingress/access/rules/rule-strictness.ts'
import { formatRuleName } from '../../ingress/access/rules/rule-warnings.ts'
import { type AccessRule, toRuleSettings } from '../../ingress/access/rules/settings.ts'
import {
  flag,
  type InferValue,
  integer,
  list,
  object,
  optional,
  stringEnum,
  text,
} from '../../admin/api/schema.ts'
import type { ProblemDetails } from '../../base/problems/problem-list.ts'
import type { ListedPort } from '../../proxy/tcp-ports.ts'
import { describeAllowed } from './explanation.ts'
import { computeRuleEffect, type RuleWrite } from './rule-effect.ts'
import { findRuleHints, type RuleHint } from './rule-hints.ts'

const LIST_LENGTH_MAX = 100

const relatedRuleSchema = object('RelatedAccessRule', 'A rule compared with the written rule.', {
  name: optional(text('The name, for a rule created through the API.')),
  number: optional(integer('The position in `proxy.access`, for a rule from the configuration.')),
  label: text('A human-readable name for the rule, or `proxy.auth`.'),
  admits: text('A human-readable description of who is allowed.'),
  stricter: flag('Whether this rule may deny a request that the written rule admits.'),
  looser: flag('Whether this rule may admit a request that the written rule denies.'),
})

export const effectSchema = object('AccessRuleEffect', 'What a write changes about access.', {
  action: stringEnum('What happens to the rule.', ['created', 'updated', 'unchanged', 'deleted']),
  widens: flag('Whether a request that was denied may now be admitted.'),
  admits: optional(text('Who the new rule allows. Omitted for a deletion.')),
  changes: list(
    'The fields that change.',
    object('AccessRuleChange', 'A changed field. Lists and maps are written as JSON.', {
      field: text('The field name, such as `allow`.'),
      before: optional(text('The old value. Omitted if the field was not set.')),
      after: optional(text('The new value. Omitted if the field is removed.')),
    }),
  ),
  replaces: optional(relatedRuleSchema),
  overrides: list(
    'Later rules that lose requests to this rule, stricter ones first.',
    relatedRuleSchema,
  ),
  overridden_by: list(
    'Earlier rules that take requests from this rule, looser ones first.',
    relatedRuleSchema,
  ),
  falls_back_to: list(
    'What decides the requests that the rule no longer matches, compared with the old rule, ' +
      'looser ones first.',
    relatedRuleSchema,
  ),
  problems: list(
    "The rule's own problems, and others that the write raises on the responding node.",
    object('AccessRuleProblem', 'A problem, as in `GET /problems`.', {
      code: text('The kind of problem.'),
      text: text('A description of the problem. The wording may change.'),
      remedy: text('How an operator can fix the problem.'),
    }),
  ),
  truncated: flag(`Whether a list was cut to ${LIST_LENGTH_MAX} entries.`),
})

export type EffectDocument = InferValue<typeof effectSchema>
export type RelatedRuleDocument = InferValue<typeof relatedRuleSchema>

interface EffectContext {
  readonly config: RuleEnvironment
  readonly ports: readonly ListedPort[]
  readonly getId: RuleIdLookup
}

/** Describes a write that has not been applied yet. */
export function toEffectDocument(write: RuleWrite, context: EffectContext): EffectDocument {
  const { oldRule, newRule } = write
  const fallback = buildFallbackRule(isAuthEnabled(context.config.proxy.auth))
  const { overrides, overriddenBy, fallsBackTo, widens } = computeRuleEffect(write, fallback)
  const compare = (rule: AccessRule, written: AccessRule): RelatedRuleDocument => {
    const id = rule === fallback ? undefined : context.getId(rule)
    return {
      ...(typeof id === 'string' && { name: id }),
      ...(typeof id === 'number' && { number: id + 1 }),
      label: id === undefined ? 'proxy.auth' : formatRuleName(rule, id),
      admits:
        describeAllowed(rule) + (rule.isHttpOnly ? ', over HTTP only (sharing.http_only)' : ''),
      stricter: isStricter(rule, written),
      looser: isStricter(written, rule),
    }
  }
  const compareAll = (
    rules: Iterable<AccessRule>,
    written: AccessRule,
    first: 'stricter' | 'looser',
  ): RelatedRuleDocument[] =>
    Array.from(rules, (rule) => compare(rule, written))
      .toSorted((a, b) => Number(b[first]) - Number(a[first]))
      .slice(0, LIST_LENGTH_MAX)
  const changes = listChanges(write)
  const problems = findRaisedProblems(write, context)
  const updateAction = changes.length === 0 && !oldRule?.invalid ? 'unchanged' : 'updated'
  return {
    action: oldRule === undefined ? 'created' : newRule === undefined ? 'deleted' : updateAction,
    widens,
    ...(newRule && { admits: describeAllowed(newRule) }),
    changes,
    ...(oldRule && newRule && { replaces: compare(oldRule, newRule) }),
    overrides: newRule ? compareAll(overrides, newRule, 'stricter') : [],
    overridden_by: newRule ? compareAll(overriddenBy, newRule, 'looser') : [],
    falls_back_to: oldRule ? compareAll(fallsBackTo, oldRule, 'looser') : [],
    problems: problems
      .slice(0, LIST_LENGTH_MAX)
      .map((problem) => ({ code: problem.code, text: problem.text, remedy: problem.remedy })),
    truncated:
      Math.max(overrides.size, overriddenBy.size, fallsBackTo.size, problems.length) >
      LIST_LENGTH_MAX,
  }
}

function listChanges({ oldRule, newRule }: RuleWrite): EffectDocument['changes'] {
  const [before, after] = [formatFields(oldRule), formatFields(newRule)]
  return [...new Set([...before.keys(), ...after.keys()])]
    .filter((field) => before.get(field) !== after.get(field))
    .map((field) => {
      // Mask after comparing, so that a new password still counts as a change.
      const mask = (value?: string) => (value && field === 'forward_url' ? maskUrl(value) : value)
      return { field, before: mask(before.get(field)), after: mask(after.get(field)) }
    })
}

function formatFields(rule: AccessRule | undefined): Map<string, string> {
  const fields = Object.entries(rule === undefined ? {} : toRuleSettings(rule))
  return new Map(
    fields.map(([name, value]) => [
      name,
      typeof value === 'string' ? value : JSON.stringify(value),
    ]),
  )
}

function findRaisedProblems(
  { earlier, later, oldRule, newRule }: RuleWrite,
  { config, ports, getId }: EffectContext,
): RuleHint[] {
  const findWith = (rule: AccessRule | undefined): ProblemDetails[] => {
    const finder = new RuleProblems(earlier.concat(rule ?? [], later), config, getId)
    return [
      ...finder.findUnreachableRules(),
      ...finder.findStrippedPaths(),
      ...finder.findBypassedPorts(ports),
    ]
  }
  const name = newRule && getId(newRule)
  const known = new Set(findWith(oldRule).map((problem) => problem.text))
  const usersFile = newRule?.usersFile ?? ''
  return [
    ...(newRule === undefined ? [] : findRuleHints(newRule, config.proxy.hosts)),
    ...(usersFile === '' ? [] : checkUsersFile(usersFile, readUsersFile(usersFile).hashes?.size)),
    ...findWith(newRule).filter((problem) => problem.subject === name || !known.has(problem.text)),
  ]
}
