import { signal } from '@preact/signals'
import type {
  AgentDetailDocument,
  ListedAgentDocument,
} from '#server/features/agents/directory/agent-operations.ts'
import { mergeWriteResults, type WriteResult } from '#server/state/records/record-backend.ts'
import { type ApiClient, ApiFailure, describeFailure } from '../api/api-client.ts'

/**
 * Maximum number of concurrent requests in a bulk action. Browsers allow six connections per host,
 * and polling needs some of them.
 */
const CONCURRENCY = 4

/** A bulk action that is applied to each selected agent. */
export interface AgentChange {
  /** The past-tense verb for the report, such as `Approved`. */
  readonly verb: string
  /** The selected agents for which this is false are skipped. */
  readonly appliesTo: (agent: ListedAgentDocument) => boolean
  readonly apply: (agent: ListedAgentDocument) => Promise<WriteResult>
}

export interface BatchReport {
  readonly verb: string
  readonly total: number
  readonly succeeded: number
  /** The agents that failed or were skipped. */
  readonly failures: readonly { readonly agent: ListedAgentDocument; readonly reason: string }[]
}

/**
 * Returns a unique key for an enrolled agent. The slash between tenant and name is unambiguous,
 * because tenant ids cannot contain one.
 */
export function getAgentKey({ name, tenant_id: tenant }: ListedAgentDocument): string {
  return tenant === '' ? name : `${tenant}/${name}`
}

/** Builds an agent's API path, with an optional action such as `/approve`. */
export function buildAgentPath(
  { name, tenant_id: tenant }: ListedAgentDocument,
  action = '',
): string {
  return `/agents/${encodeURIComponent(name)}${action}?${new URLSearchParams({ tenant })}`
}

/** Sends the fingerprint that was shown, so that no other key pair with this name is approved. */
export async function approveAgent(
  api: ApiClient,
  agent: ListedAgentDocument,
): Promise<WriteResult> {
  const fingerprint = agent.enrollment?.key_fingerprint
  return api.call('POST', `${buildAgentPath(agent, '/approve')}&key_fingerprint=${fingerprint}`)
}

/** Whether a new key pair is requesting the name of an enrolled agent. */
export function canReject({ enrollment }: ListedAgentDocument): boolean {
  return enrollment?.replaces !== undefined
}

export async function rejectAgent(
  api: ApiClient,
  agent: ListedAgentDocument,
): Promise<WriteResult> {
  const fingerprint = agent.enrollment?.key_fingerprint
  return api.call('POST', `${buildAgentPath(agent, '/reject')}&key_fingerprint=${fingerprint}`)
}

export async function removeAgent(
  api: ApiClient,
  agent: ListedAgentDocument,
): Promise<WriteResult> {
  await fetchSameEnrollment(api, agent)
  return api.call('POST', buildAgentPath(agent, '/remove'))
}

/** Fetches an agent's current enrollment. Rejects if its key pair is not the one that was shown. */
export async function fetchSameEnrollment(
  api: ApiClient,
  agent: ListedAgentDocument,
): Promise<NonNullable<ListedAgentDocument['enrollment']>> {
  const { enrollment } = await api.call<AgentDetailDocument>('GET', buildAgentPath(agent))
  if (enrollment && enrollment.key_fingerprint === agent.enrollment?.key_fingerprint)
    return enrollment
  throw new Error('nothing was changed, because this name now has a different key pair or request')
}

/** Includes the key fingerprint, so that a key pair that takes over the name is not selected. */
export function getSelectionKey(agent: ListedAgentDocument): string {
  return `${getAgentKey(agent)} ${agent.enrollment?.key_fingerprint}`
}

/**
 * Tracks the selected agents, and runs bulk actions on them. An agent stays selected if a refresh
 * takes it off the list. The API changes one agent at a time, so an action can partially fail.
 * Failed and skipped agents stay selected for a retry.
 */
export class AgentBatch {
  readonly selection = signal<ReadonlyMap<string, ListedAgentDocument>>(new Map())
  readonly report = signal<BatchReport | undefined>(undefined)
  readonly isRunning = signal(false)
  private readonly api: ApiClient

  constructor(api: ApiClient) {
    this.api = api
  }

  isSelected(agent: ListedAgentDocument): boolean {
    return this.selection.value.has(getSelectionKey(agent))
  }

  /** Returns the selected agents, in their current state if they are among `listedAgents`. */
  getSelected(listedAgents: readonly ListedAgentDocument[]): ListedAgentDocument[] {
    const listed = new Map(listedAgents.map((agent) => [getSelectionKey(agent), agent]))
    return Array.from(this.selection.value, ([key, agent]) => listed.get(key) ?? agent)
  }

  setSelected(agents: readonly ListedAgentDocument[], isSelected: boolean): void {
    const selection = new Map(this.selection.peek())
    for (const agent of agents) {
      if (isSelected) selection.set(getSelectionKey(agent), agent)
      else selection.delete(getSelectionKey(agent))
    }
    this.selection.value = selection
  }

  clearSelection(): void {
    this.selection.value = new Map()
  }

  async run(agents: readonly ListedAgentDocument[], change: AgentChange): Promise<void> {
    const { verb, appliesTo, apply } = change
    const queue = agents.filter(appliesTo)
    const writes = new Map<ListedAgentDocument, WriteResult>()
    const reasons = new Map<ListedAgentDocument, string>()
    for (const agent of agents.filter((other) => !appliesTo(other)))
      reasons.set(agent, 'skipped, because this action does not apply in its state')
    const updateReport = (): void => {
      const failures = agents.flatMap((agent) => {
        const reason = reasons.get(agent)
        return reason === undefined ? [] : [{ agent, reason }]
      })
      this.report.value = { verb, total: agents.length, succeeded: writes.size, failures }
    }
    const runWorker = async (): Promise<void> => {
      for (let agent = queue.shift(); agent !== undefined; agent = queue.shift()) {
        try {
          writes.set(agent, await apply(agent))
        } catch (error) {
          reasons.set(agent, describeFailure(error))
          // Give up on an unresponsive node, since each request could take the full timeout.
          const isUnresponsive = error instanceof ApiFailure && error.status === 0
          for (const skipped of isUnresponsive ? queue.splice(0) : [])
            reasons.set(skipped, 'skipped, because the node stopped responding')
        }
        updateReport()
      }
    }
    this.isRunning.value = true
    updateReport()
    await Promise.all(Array.from({ length: CONCURRENCY }, runWorker))
    this.isRunning.value = false
    this.setSelected([...writes.keys()], false)
    if (writes.size > 0) this.api.lastWrite.value = mergeWriteResults([...writes.values()])
  }
}
