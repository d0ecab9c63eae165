import type { RuleDocument } from '#server/features/access/rule-documents.ts'

interface RuleScope {
  readonly endpoint: string
  readonly tenant: string
  readonly path: string
}

const NAME_LENGTH_MAX = 64

/**
 * Chooses an unused name for a new rule. API rules are evaluated in name order, so the name sorts
 * before `current`, the rule that decides these requests now, and after the rules for subpaths.
 */
export function chooseRuleName(
  { endpoint, tenant, path }: RuleScope,
  current: RuleDocument | undefined,
  rules: { readonly ofEndpoint: readonly RuleDocument[]; readonly all: readonly RuleDocument[] },
): string {
  if (current !== undefined && current.name !== undefined) {
    const isSameScope = current.endpoint === endpoint && (current.tenant ?? '') === tenant
    if (isSameScope && toPrefix(current.path) === toPrefix(path))
      throw new Error(`rule "${current.name}" has the same endpoint and path; edit that rule`)
  }
  const upper = current?.name ?? '~'
  const lower =
    rules.ofEndpoint.findLast(
      (rule) => (rule.name ?? '') < upper && toPrefix(rule.path).startsWith(toPrefix(path)),
    )?.name ?? ''
  // A pattern sorts late, so that it does not override the rules of single endpoints.
  const scope = `${endpoint.includes('*') ? 'zz' : ''} ${tenant} ${endpoint} ${path}`
  const base = (scope.toLowerCase().match(/[a-z\d]+/g) ?? ['rule']).join('-').slice(0, 40)
  const name = ['', '0-', ...(lower === '' ? [] : [`${lower}_`, `${lower}-`]), '0-0-', '0-0-0-']
    .flatMap((prefix) => ['', '-2', '-3'].map((suffix) => prefix + base + suffix))
    .filter((one) => one > lower && one < upper && one.length <= NAME_LENGTH_MAX)
    .find((one) => rules.all.every((rule) => rule.name !== one))
  if (name !== undefined) return name
  throw new Error(`enter a name${upper === '~' ? '' : ` that sorts before "${upper}"`}`)
}

function toPrefix(path = ''): string {
  return path.endsWith('/') ? path : `${path}/`
}
