import { shellQuote } from '#std/shell-quote.ts'
import { agentKey } from '../agent-record.ts'
import { buildAgentRecord } from './admission.ts'
import type { AgentIndex } from './agent-index.ts'
import { getReenrollPolicy, type JoinKey } from './join-key.ts'
import type { Replica } from './replica-groups.ts'

const FREE_ENDPOINT_HINT =
  'choose another endpoint, or free this one with "piko device update" or "piko device delete"'

/** Explains why every enrollment with a new join key would be refused, if that is the case. */
export function findJoinKeyWarning(joinKey: JoinKey, agentIndex: AgentIndex): string | undefined {
  const { tenantId, names, shared = [] } = joinKey
  const key = agentKey({ tenantId, name: names })
  const existing = agentIndex.get(key)
  if (existing !== undefined) {
    const prefix = `this key cannot enroll a device, because ${names} is`
    if (agentIndex.isRevoked({ key, agent: existing }))
      return `${prefix} revoked; free the name with "piko device delete"`
    if (getReenrollPolicy(joinKey) !== 'never') return undefined
    return `${prefix} already enrolled; choose other --names, or replace the device with --reenroll`
  }
  // Only the patterns that every permitted name gets can rule out all enrollments.
  const listen = joinKey.listen.filter((item) => !names.endsWith('*') || !item.includes('{name}'))
  const agent = buildAgentRecord({ ...joinKey, listen }, { name: names, publicKey: '' }, 0)
  const overlap = agentIndex.findEndpointOverlap({ key, agent })
  if (overlap === undefined) return undefined
  const replicas = shared.includes(overlap) ? agentIndex.listReplicas(key, overlap) : []
  const reason = describeOverlap(replicas.filter((replica) => replica.tenantId === tenantId))
  return `this key cannot enroll new devices, because ${JSON.stringify(overlap)} ${reason}`
}

function describeOverlap(replicas: readonly Replica[]): string {
  if (replicas.length === 0) return `overlaps another device's endpoints; ${FREE_ENDPOINT_HINT}`
  const names = replicas.find((replica) => replica.names !== undefined)?.names
  if (names?.endsWith('*') === false)
    return `is reserved for the device ${names}; ${FREE_ENDPOINT_HINT}`
  const flag = `--names ${names === undefined ? 'that match all of them' : shellQuote(names)}`
  return (
    `is shared by devices with other names; to add replicas, create a key with ${flag}, ` +
    'or else choose another endpoint'
  )
}
