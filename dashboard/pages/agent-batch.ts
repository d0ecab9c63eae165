import { signal } from '@preact/signals'
import type { ListedAgentDocument } from '#server/features/agents/directory/agent-operations.ts'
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
  readonly apply: (agent: ListedAgentDocument) => Promise<WriteResult>
}

export interface BatchReport {
  readonly verb: string
  readonly total: number
  readonly succeeded: number
  readonly failures: readonly { readonly agent: ListedAgentDocument; readonly reason: string }[]
  /** How many agents were skipped because the node stopped responding. */
  readonly skipped: number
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

/**
 * Builds the API path for approving an agent. The path includes the key fingerprint shown on the
 * page, so the approval cannot apply to a different key pair that has since requested the same
 * name.
 */
export function buildApprovalPath(agent: ListedAgentDocument): string {
  const fingerprint = agent.enrollment?.key_fingerprint
  const path = buildAgentPath(agent, '/approve')
  return fingerprint === undefined ? path : `${path}&key_fingerprint=${fingerprint}`
}

/**
 * Returns the key that identifies a selected row. It includes the key fingerprint, so the row is
 * deselected if another key pair takes over the agent's name.
 */
function getSelectionKey(agent: ListedAgentDocument): string {
  return `${getAgentKey(agent)} ${agent.enrollment?.key_fingerprint}`
}

/**
 * Tracks the selected agents, and runs bulk actions on them. The API changes one agent at a time,
 * so an action can partially fail. Failed and skipped agents stay selected for a retry.
 */
export class AgentBatch {
  readonly selection = signal<ReadonlySet<string>>(new Set())
  readonly report = signal<BatchReport | undefined>(undefined)
  readonly isRunning = signal(false)
  private readonly api: ApiClient

  constructor(api: ApiClient) {
    this.api = api
  }

  isSelected(agent: ListedAgentDocument): boolean {
    return agent.enrollment !== undefined && this.selection.value.has(getSelectionKey(agent))
  }

  setSelected(agents: readonly ListedAgentDocument[], isSelected: boolean): void {
    const selection = new Set(this.selection.peek())
    for (const key of agents.map(getSelectionKey)) {
      if (isSelected) selection.add(key)
      else selection.delete(key)
    }
    this.selection.value = selection
  }

  clearSelection(): void {
    this.selection.value = new Set()
  }

  async run(agents: readonly ListedAgentDocument[], { verb, apply }: AgentChange): Promise<void> {
    const queue = [...agents]
    const writes: WriteResult[] = []
    const errors = new Map<ListedAgentDocument, string>()
    const skippedAgents: ListedAgentDocument[] = []
    const updateReport = (): void => {
      const failures = agents.flatMap((agent) => {
        const reason = errors.get(agent)
        return reason === undefined ? [] : [{ agent, reason }]
      })
      const counts = {
        total: agents.length,
        succeeded: writes.length,
        skipped: skippedAgents.length,
      }
      this.report.value = { verb, ...counts, failures }
    }
    const runWorker = async (): Promise<void> => {
      for (let agent = queue.shift(); agent !== undefined; agent = queue.shift()) {
        try {
          writes.push(await apply(agent))
        } catch (error) {
          const isUnresponsive = error instanceof ApiFailure && error.status === 0
          const caveat = isUnresponsive ? '; the change may have been applied' : ''
          errors.set(agent, describeFailure(error) + caveat)
          // The node is unresponsive. Skip the remaining agents, since each request could take the
          // full timeout.
          if (isUnresponsive) skippedAgents.push(...queue.splice(0))
        }
        updateReport()
      }
    }
    this.isRunning.value = true
    updateReport()
    await Promise.all(Array.from({ length: CONCURRENCY }, runWorker))
    this.isRunning.value = false
    this.selection.value = new Set([...errors.keys(), ...skippedAgents].map(getSelectionKey))
    if (writes.length > 0) this.api.lastWrite.value = mergeWriteResults(writes)
  }
}
