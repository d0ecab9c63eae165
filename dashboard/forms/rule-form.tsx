import type { JSX } from 'preact'
import { listNotices, listWarnings } from '#cli/resources/rule-effect.ts'
import type { RuleDocument } from '#server/features/access/rule-documents.ts'
import type {
  ExplanationDocument,
  RulesDocument,
  RuleWrittenDocument,
} from '#server/features/access/rule-operations.ts'
import { type ApiClient, ApiFailure } from '../api/api-client.ts'
import { assertUnchanged } from '../api/assert-unchanged.ts'
import { toSentence } from '../parts/state.tsx'
import { ConfigFileLabel, FormButton } from './form-button.tsx'
import { formatInput } from './form-input.ts'
import type { FormRequest, Values } from './form-operation.ts'
import type { FormSpec, Preview } from './form-spec.ts'
import { chooseRuleName } from './rule-name.ts'

const RULE_FORM = {
  submitLabel: 'Save rule',
  argument: 'name',
  preview: previewRule,
  previewLabel: 'Preview',
  fields: {
    endpoint: { label: 'Endpoint', hint: 'A name, or a pattern such as wiki-*.', isRequired: true },
    path: {
      label: 'Path',
      hint: 'Such as /docs, which includes its subpaths. Enter / for the whole endpoint.',
      isRequired: true,
    },
    allow: {
      label: 'Who is allowed',
      hint: 'With nothing selected, the rule denies everyone.',
      choices: {
        public: 'Everyone (public)',
        token: 'Callers with a token',
        login: 'Users who log in with a browser',
        oauth: 'Callers with an OAuth access token',
        basic: 'Users with a password (Advanced: users_file)',
        forward: 'Ask an auth server (Advanced: forward_url)',
      },
    },
    tenant: { label: 'Tenant', hint: 'Leave empty if the endpoint has no tenant.' },
    name: {
      label: 'Rule name',
      hint: 'The first matching rule in name order decides. Leave empty to get a name that fits.',
      isRequired: false,
    },
    claims: { hint: 'Claims that the caller must have, one per line, such as "groups: ops".' },
  },
} satisfies Partial<FormSpec>

export function AddRule(props: { initial?: { endpoint?: string; tenant?: string } }): JSX.Element {
  const getSpec = (): FormSpec => ({
    ...RULE_FORM,
    title: 'Add an access rule',
    operation: 'putAccessRule',
    command: 'rule set',
    initial: { ...props.initial },
    prepare: (values) => (values['path'] === '/' ? { ...values, path: undefined } : values),
    chooseName,
  })
  return <FormButton label="Add rule" getSpec={getSpec} />
}

export function RuleActions({ rule }: { rule: RuleDocument }): JSX.Element {
  const { name } = rule
  if (name === undefined) return <ConfigFileLabel />
  const getDeleteSpec = (): FormSpec => ({
    ...RULE_FORM,
    title: `Delete rule ${name}`,
    submitLabel: 'Delete rule',
    operation: 'deleteAccessRule',
    command: 'rule delete',
    fixed: { name },
    checkVersion: async (api) => assertSameRule(api, rule),
  })
  return (
    <span class="actions">
      {/* The API does not return the stored settings of an invalid rule. */}
      {rule.invalid === undefined && (
        <FormButton label="Edit" getSpec={() => buildEditSpec(rule)} />
      )}
      <FormButton label="Delete" getSpec={getDeleteSpec} />
    </span>
  )
}

/** A rule has no timestamp, so compare its settings. Its status changes with other objects. */
async function assertSameRule(api: ApiClient, rule: RuleDocument): Promise<void> {
  const status = new Set(['number', 'source', 'never_applies', 'endpoints', 'endpoints_total'])
  const getSettings = (document: object = {}): unknown =>
    Object.entries(document).filter(([key]) => !status.has(key))
  await assertUnchanged<RulesDocument>(api, '/access/rules', getSettings(rule), ({ rules }) =>
    getSettings(rules.find(({ name }) => name === rule.name)),
  )
}

function buildEditSpec(rule: RuleDocument): FormSpec {
  const initial: Values = { path: '/', ...rule }
  return {
    ...RULE_FORM,
    title: `Edit rule ${rule.name}`,
    operation: 'updateAccessRule',
    command: 'rule update',
    fixed: { name: rule.name },
    initial,
    checkVersion: async (api) => assertSameRule(api, rule),
    // "rule update" rejects an empty --allow, so denying everyone takes "rule set".
    adaptCommand: ({ unset = [], ...changes }) => {
      if (changes['allow'] === undefined || formatInput(changes['allow']) !== '') return undefined
      const kept = ['endpoint', 'tenant', 'path', 'claims', 'networks', 'rate', 'preflight']
        .filter((key) => key in rule && !(unset as string[]).includes(key))
        .map((key) => [key, initial[key]] as const)
      return { command: 'rule set', values: { ...Object.fromEntries(kept), ...changes } }
    },
  }
}

async function chooseName(api: ApiClient, values: Values): Promise<string> {
  const { endpoint = '', tenant = '', path = '/' } = values as Record<string, string>
  const query = new URLSearchParams({ endpoint, tenant, url: encodeURI(path) })
  const [{ rules: all }, explanation] = await Promise.all([
    api.call<RulesDocument>('GET', '/access/rules'),
    // This fails for a tenant pattern, and for invalid input, which the dry run reports better.
    api.call<ExplanationDocument>('GET', `/access/explain?${query}`).catch(() => undefined),
  ])
  const ofEndpoint = explanation?.rules ?? []
  const current = ofEndpoint.find(({ number }) => explanation?.applied.includes(number))
  return chooseRuleName({ endpoint, tenant, path }, current, { ofEndpoint, all })
}

async function previewRule(api: ApiClient, { method, url, body }: FormRequest): Promise<Preview> {
  const { name, effect } = await api
    .call<RuleWrittenDocument>(method, `${url}dry_run=true`, body)
    .catch((error: unknown) => {
      if (!(error instanceof ApiFailure) || error.code !== 'rule-shadowed') throw error
      const order = 'Rules from the config file come first, then the others in name order'
      throw new Error(`${error.message}. ${order}`, { cause: error })
    })
  if (method === 'PUT' && effect.action !== 'created')
    throw new Error(`a rule named "${name}" exists; choose another name, or edit that rule`)
  const outcome = effect.admits === undefined ? 'will be deleted' : `will admit ${effect.admits}`
  const { endpoint, path = 'all paths' } = body as Partial<RuleDocument>
  const scope = endpoint === undefined ? '' : ` to ${path} of ${endpoint}`
  const warnings = Array.from(listWarnings(name, effect), ({ facts }) => facts.join('\n'))
  if (effect.widens && warnings.length === 0)
    warnings.push('this widens access: some requests that are currently denied may get through')
  return {
    notices: [`rule "${name}" ${outcome}${scope}`, ...listNotices(name, effect)].map(toSentence),
    warnings: warnings.map(toSentence),
  }
}
