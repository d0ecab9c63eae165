import { SHARE_LINK_PARAMETER } from '#io/auth/tokens/link-claim.ts'
import { optionalFlag } from '#io/config/schema/number-fields.ts'
import { section, list } from '#io/config/schema/section.ts'
import { text } from '#io/config/schema/text-fields.ts'
import type { PikoEvent } from '#sdk/admin/documents.ts'
import {
  type AccessMethodName,
  accessRuleSection,
  toRuleSettings,
} from '#server/ingress/access/rules/settings.ts'
import { type AuditChanges, formatAuditChanges } from '#server/base/events/admin-action.ts'
import type { RuleDocument } from '#server/features/access/rule-documents.ts'
import type { ExplanationDocument } from '#server/features/access/rule-operations.ts'
import { coversPattern } from '#server/ingress/balancing/endpoint-pattern.ts'
import { customCommand, listCommand } from '../api/api-command.ts'
import { type Collection, omitEmpty } from '../api/api-session.ts'
import { filter } from '../api/scope-flags.ts'
import type { Command } from '#io/command/command.ts'
import { AdminError } from '../api/admin-client.ts'
import { UsageError } from '#io/command/usage.ts'
import { EVENTS, fetchEvents } from './event.ts'
import { WRITE_FLAGS, writeRule } from './rule-write.ts'

const RULES: Collection<RuleDocument> = {
  command: 'rule list',
  route: 'GET /access/rules',
  key: 'rules',
  id: 'name',
  columns: {
    RULE: 'number',
    NAME: 'name',
    ENDPOINT: 'endpoint',
    TENANT: 'tenant',
    PATH: 'path',
    ADMITS: describeAccess,
  },
}

function describeAccess({ name, admits, invalid, implied_by: impliedBy }: RuleDocument): string {
  if (impliedBy !== undefined) return `${admits} (implied by ${impliedBy})`
  if (invalid === undefined) return admits
  const remedy =
    name === undefined ? '' : `; repair it with "piko rule update ${name}" or "rule set"`
  return `${admits}, because the rule is invalid: ${invalid}${remedy}`
}

const HISTORY: Collection<PikoEvent> = {
  ...EVENTS,
  label: 'recent rule changes',
  query: { types: 'admin.action', limit: '5000' },
  columns: {
    TIME: 'timestamp',
    RULE: 'subject',
    BY: ({ data }) => data['caller'],
    FROM: ({ data }) => data['client_ip'],
    CHANGE: ({ data }) => formatAuditChanges(data).join('; '),
  },
}

const { fields } = accessRuleSection
const setFields = { ...fields, ...WRITE_FLAGS }
const updateFields = {
  ...setFields,
  endpoint: text({ ifEmpty: 'refused', help: fields.endpoint.options.help }),
  allow: list<AccessMethodName>({
    ifEmpty: 'refused',
    of: fields.allow.of,
    help: fields.allow.options.help,
  }),
  preflight: optionalFlag({ implied: false, help: fields.preflight.options.help }),
  unset: list({ ifEmpty: 'refused', help: 'Settings to remove from the rule, such as rate.' }),
}

const ONE_RULE = { arguments: '<name>', examples: ['www'], of: RULES }

export const COMMANDS: readonly Command[] = [
  listCommand(RULES, {
    summary: 'List access rules',
    description:
      'The first rule that matches decides. Rules from the configuration file have no name.',
    examples: ['', '--tenant acme'],
    flags: section({
      tenant: filter("Show only the rules that apply to this tenant's endpoints."),
    }),
    isListed: (rule, { tenant }) => tenant === '' || coversPattern(rule.tenant ?? '', tenant),
  }),
  customCommand({
    ...ONE_RULE,
    name: 'rule get',
    summary: 'Show an access rule, by name or number',
    routes: [RULES.route],
    async run({ api, output, id }) {
      const rules = await api.list(RULES)
      const rule =
        rules.find(({ name }) => name === id) ?? rules.find(({ number }) => String(number) === id)
      if (rule === undefined)
        throw new AdminError(`there is no rule ${JSON.stringify(id)}`, { status: 404 })
      output.details(rule)
    },
  }),
  customCommand({
    ...ONE_RULE,
    name: 'rule set',
    summary: 'Create or replace a rule: public, token, login or password',
    description:
      'Rules from the configuration file are evaluated first, then these in name order. ' +
      'Without --allow, the rule denies everyone. For passwords, create the users file on ' +
      'each node with "htpasswd -cB /etc/piko/users ann".',
    examples: [
      'www --endpoint www --allow public --rate 100/s',
      'wiki --endpoint wiki --allow basic --users-file /etc/piko/users',
      "grafana --endpoint grafana --allow login --claims 'groups: ops'",
    ],
    flags: section<typeof setFields>(setFields, accessRuleSection.options),
    routes: ['PUT /access/rules/{name}'],
    run: async (invocation) => writeRule(invocation, 'PUT', toRuleSettings(invocation.flags)),
  }),
  customCommand({
    ...ONE_RULE,
    name: 'rule update',
    summary: 'Change some settings of a rule, and keep the others',
    examples: ['www --rate 10/s', 'www --unset rate'],
    flags: section(updateFields),
    routes: ['PATCH /access/rules/{name}'],
    async run(invocation) {
      const { flags } = invocation
      const set = omitEmpty(toRuleSettings({ ...flags, preflight: flags.preflight === true }))
      const unset = flags.unset.map((name) => name.replaceAll('-', '_'))
      if (flags.preflight === false) unset.push('preflight')
      if (Object.keys(set).length + unset.length === 0)
        throw new UsageError('name a setting to change; see piko rule update --help')
      await writeRule(invocation, 'PATCH', omitEmpty({ set, unset }))
    },
  }),
  customCommand({
    ...ONE_RULE,
    name: 'rule delete',
    summary: 'Delete an access rule',
    description: 'Its requests then fall through to later rules, or to proxy.auth.',
    flags: section(WRITE_FLAGS),
    routes: ['DELETE /access/rules/{name}'],
    run: async (invocation) => writeRule(invocation, 'DELETE'),
  }),
  customCommand({
    name: 'rule explain',
    arguments: '<url>',
    action: 'explain the URL',
    summary: 'Show which access rule applies to a URL, and why',
    description:
      'No request is sent to the endpoint. To check a TCP connection, use the path ' +
      '/_piko/v1/tcp/<endpoint>.',
    examples: ['https://grafana.piko.example.com/api/health', '/api/health --endpoint grafana'],
    flags: section({
      endpoint: filter('Endpoint to check, as if set in the x-piko-endpoint header.'),
      tenant: filter("Tenant of the request, if the URL's host does not imply one."),
    }),
    routes: ['GET /access/explain'],
    async run({ api, output, flags, id }) {
      // Strip the share link token: it is a secret, and rules ignore the query anyway.
      const url = id.replace(new RegExp(`[?&]${SHARE_LINK_PARAMETER}=.*`), '')
      const result = await api.call<ExplanationDocument>('GET /access/explain', {
        query: { url, ...flags },
      })
      const rules = result.rules.map(({ number, name, path, admits }) => ({
        rule: number,
        name,
        path,
        admits,
      }))
      output.details(result, { ...result, rules })
    },
  }),
  customCommand({
    name: 'rule history',
    arguments: '[<name>]',
    action: 'list rule changes',
    summary: 'Show who changed access rules, and how',
    description:
      'Nodes keep their last 5,000 events in memory. Older changes are in their logs, as ' +
      '"admin action".',
    examples: ['', 'www'],
    routes: [HISTORY.route],
    async run(invocation) {
      const events = await fetchEvents(invocation, { ...HISTORY.query, subject: invocation.id })
      invocation.output.list(
        HISTORY,
        events.filter(({ data }) =>
          (data as Partial<AuditChanges>).changes?.some(({ kind }) => kind === 'access-rule'),
        ),
      )
    },
  }),
]
