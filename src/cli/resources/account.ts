import { parseAccountName } from '#io/auth/tokens/account.ts'
import type { TunnelDocument } from '#server/features/presence/tunnel-operations.ts'
import { customCommand } from '../api/api-command.ts'
import type { Command } from '#io/command/command.ts'
import { TUNNELS } from './tunnel.ts'

interface Account {
  readonly account: string
  readonly subjects: readonly string[]
  readonly shares: readonly string[]
}

const ACCOUNTS = {
  key: 'accounts',
  label: 'accounts with online shares',
  columns: { ACCOUNT: 'account', SUBJECTS: 'subjects', SHARES: 'shares' },
} as const

export const COMMANDS: readonly Command[] = [
  customCommand({
    name: 'account list',
    summary: 'List accounts and their online shares',
    description:
      'Piko stores no users, so the list is derived from the open tunnels. To remove a user, run ' +
      '"piko token revoke --sub <account>".',
    examples: ['', '-o json'],
    routes: [TUNNELS.route],
    run: async ({ api, output }) =>
      output.list(ACCOUNTS, groupByAccount(await api.list(TUNNELS, { q: '--' }))),
  }),
]

function groupByAccount(tunnels: readonly TunnelDocument[]): Account[] {
  const groups = new Map<string, { subjects: Set<string>; shares: Set<string> }>()
  for (const { endpoint_id: endpointId, tenant_id: tenantId, token_subject: subject } of tunnels) {
    const account = parseAccountName(endpointId)
    if (account === undefined || tenantId) continue
    const group = groups.get(account) ?? { subjects: new Set(), shares: new Set() }
    if (subject !== undefined) group.subjects.add(subject)
    group.shares.add(endpointId)
    groups.set(account, group)
  }
  return Array.from(groups, ([account, { subjects, shares }]) => ({
    account,
    subjects: [...subjects].toSorted(),
    shares: [...shares].toSorted(),
  })).toSorted((a, b) => a.account.localeCompare(b.account))
}
