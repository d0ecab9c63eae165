import { signal } from '@preact/signals'
import type { ListedAgentDocument } from '../../src/server/features/agents/directory/agent-operations.ts'
import type { Written } from '../../src/server/records/record-backend.ts'
import { type ApiClient, ApiFailure, describeFailure } from '../api/api-client.ts'

/**
 * Concurrent requests per batch. Browsers allow six connections per host, and the page keeps
 * polling meanwhile.
 */
const AT_ONCE = 4

/** A bulk action that is applied to each selected agent. */
export interface AgentChange {
  /** The past-tense verb for the report, such as `Approved`. */
  readonly done: string
  readonly apply: (agent: ListedAgentDocument) => Promise<Written>
}

export interface BatchReport {
  readonly done: string
  readonly total: number
  readonly changed: number
  readonly failures: readonly { readonly agent: ListedAgentDocument; readonly reason: string }[]
  /** How many agents were skipped because the node stopped responding. */
  readonly untried: number
}

/** Returns a unique key for an enrolled agent. Tenant ids cannot contain a slash. */
export function agentKeyOf({ name, tenant_id: tenant }: ListedAgentDocument): string {
  return tenant === '' ? name : `${tenant}/${name}`
}

/** Builds an agent's API path, with an optional action such as `/approve`. */
export function agentPath({ name, tenant_id: tenant }: ListedAgentDocument, action = ''): string {
  return `/agents/${encodeURIComponent(name)}${action}?${new URLSearchParams({ tenant })}`
}

/**
 * Builds the approval path. It pins the fingerprint shown on the page, so that a different key pair
 * that has requested the name since then is not approved.
 */
export function approvalPath(agent: ListedAgentDocument): string {
  const fingerprint = agent.enrollment?.key_fingerprint
  const path = agentPath(agent, '/approve')
  return fingerprint === undefined ? path : `${path}&key_fingerprint=${fingerprint}`
}

/** Includes the fingerprint, so that a row is deselected if another key pair takes its name. */
function choiceKeyOf(agent: ListedAgentDocument): string {
  return `${agentKeyOf(agent)} ${agent.enrollment?.key_fingerprint}`
}

/**
 * Tracks the selected agents, and runs bulk actions on them. The API changes one agent at a time,
 * so an action can partially fail. Failed and skipped agents stay selected for a retry.
 */
export class AgentBatch {
  readonly chosen = signal<ReadonlySet<string>>(new Set())
  readonly report = signal<BatchReport | undefined>(undefined)
  readonly isRunning = signal(false)
  private readonly api: ApiClient

  constructor(api: ApiClient) {
    this.api = api
  }

  has(agent: ListedAgentDocument): boolean {
    return agent.enrollment !== undefined && this.chosen.value.has(choiceKeyOf(agent))
  }

  choose(agents: readonly ListedAgentDocument[], isChosen: boolean): void {
    const chosen = new Set(this.chosen.peek())
    for (const key of agents.map(choiceKeyOf)) {
      if (isChosen) chosen.add(key)
      else chosen.delete(key)
    }
    this.chosen.value = chosen
  }

  chooseNone(): void {
    this.chosen.value = new Set()
  }

  async run(agents: readonly ListedAgentDocument[], { done, apply }: AgentChange): Promise<void> {
    const waiting = [...agents]
    const writes: Written[] = []
    const reasons = new Map<ListedAgentDocument, string>()
    const untried: ListedAgentDocument[] = []
    const tell = (): void => {
      const failures = agents.flatMap((agent) => {
        const reason = reasons.get(agent)
        return reason === undefined ? [] : [{ agent, reason }]
      })
      const counts = { total: agents.length, changed: writes.length, untried: untried.length }
      this.report.value = { done, ...counts, failures }
    }
    const work = async (): Promise<void> => {
      for (let agent = waiting.shift(); agent !== undefined; agent = waiting.shift()) {
        try {
          writes.push(await apply(agent))
        } catch (error) {
          const isSilent = error instanceof ApiFailure && error.status === 0
          const doubt = isSilent ? '; the change may have been applied' : ''
          reasons.set(agent, describeFailure(error) + doubt)
          // Skip the remaining agents, since each request could take the full timeout.
          if (isSilent) untried.push(...waiting.splice(0))
        }
        tell()
      }
    }
    this.isRunning.value = true
    tell()
    await Promise.all(Array.from({ length: AT_ONCE }, work))
    this.isRunning.value = false
    this.chosen.value = new Set([...reasons.keys(), ...untried].map(choiceKeyOf))
    if (writes.length > 0) this.api.written.value = weakestOf(writes)
  }
}

/** Merges write results, so that the last write doesn't hide warnings from earlier ones. */
function weakestOf(writes: readonly Written[]): Written {
  const missing = writes.flatMap(({ missing_nodes: nodes = [] }) => nodes)
  return {
    durable: writes.every(({ durable }) => durable),
    missing_nodes: [...new Map(missing.map((node) => [node.id, node])).values()],
    warnings: [...new Set(writes.flatMap(({ warnings = [] }) => warnings))],
  }
}
