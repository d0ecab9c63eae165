import { ApiError } from '#server/admin/api/api-error.ts'
import { createCallHandler } from '#server/cluster/rpc/call.ts'
import {
  type AgentRecord,
  getAgentRecord,
  watchAgentRecords,
} from '#server/features/agents/agent-record.ts'
import type { EnrollmentRequest } from '#server/features/agents/enrollment/admission.ts'
import { AGENT_OPERATIONS } from '#server/features/agents/enrollment/agent-operations.ts'
import {
  ENROLLMENT_LEDGER,
  IS_ONLINE_CALL,
} from '#server/features/agents/enrollment/enrollment-ledger.ts'
import { AGENT_TOMBSTONE, JOIN_KEY } from '#server/features/agents/enrollment/join-key.ts'
import { ENROLL_CALL, Registrar } from '#server/features/agents/enrollment/registrar.ts'
import { AgentIndex } from '#server/features/agents/enrollment/agent-index.ts'
import type { NodeServices, PrimaryServices } from '#server/features/feature.ts'
import { MemberWatch } from '#server/features/nodes/member-watch.ts'
import type { Consensus } from '#server/state/records/consensus/consensus.ts'
import { recordHandler } from '#server/state/records/record-kind.ts'
import type { VoterFile } from '#server/state/records/consensus/voter.ts'
import { TenantDirectory } from '#server/base/tenants/tenant-directory.ts'
import type { Machine, RecordWorld } from '../records/record-world.ts'
import { SimDisk } from '../records/sim-disk.ts'
import { type NodeWatch, SimNode } from '../records/sim-node.ts'

const UNREACHABLE = { status: 503, error: 'the registrar is unreachable' }

/** A `state_dir` that also holds the votes of its node. */
export class VotingDisk extends SimDisk {
  private votes: string | undefined

  votesFile(pause: () => Promise<void>): VoterFile {
    return {
      read: async () => (this.votes === undefined ? undefined : JSON.parse(this.votes)),
      write: async (content) => {
        await pause()
        if (this.isFull) throw new Error('no space left on device')
        this.votes = JSON.stringify(content())
        await pause()
      },
      createCorruptionError: (reason) => {
        throw new Error(reason)
      },
    }
  }
}

/** What a node comes to hold, for the checks. */
export interface AgentWatch {
  holds(node: EnrollingNode, key: string, agent: AgentRecord | undefined): void
  cleared(enrollmentId: string): void
}

const UNWATCHED: NodeWatch = {
  joins: () => {},
  givesUp: () => {},
  serves: () => {},
  posts: async () => 200,
}

/** A SimNode that also runs the production code of members, enrollment and its operations. */
export class EnrollingNode extends SimNode {
  readonly majority = this.records.consensus as Consensus
  readonly members: MemberWatch
  readonly agentIndex: AgentIndex
  private readonly services: NodeServices

  constructor(sim: RecordWorld, machine: Machine & { disk?: VotingDisk }, watch: AgentWatch) {
    super(sim, machine, UNWATCHED)
    const {
      id: nodeId,
      records,
      calls,
      order: nodeOrder,
      timers,
      logger,
      majority: consensus,
    } = this
    const tenants = new TenantDirectory([])
    const config = { stateDir: machine.disk ? 'disk' : '', stateUrl: { isSet: false } }
    const table = {
      localNode: { id: nodeId },
      node: (id: string) => this.process.table.node(id),
      nodes: () => this.process.table.nodes(),
      watch: () => {},
    }
    const services = { nodeId, records, calls, logger, tenants, config, table, events: this.bus }
    this.services = services as unknown as NodeServices
    this.agentIndex = new AgentIndex(tenants, this.records, true)
    records.registerKinds(JOIN_KEY, ENROLLMENT_LEDGER)
    records.registerHandlers(
      recordHandler(AGENT_TOMBSTONE, (id) => watch.cleared(id)),
      ...watchAgentRecords((key) => {
        const agent = getAgentRecord(records, key)
        this.agentIndex.set(key, agent)
        watch.holds(this, key, agent)
      }),
    )
    const file = machine.disk?.votesFile(async () => timers.wait(20 * sim.random()))
    const mayHaveUnknownNodes = () => this.mayMissNodes
    const shared = { nodeId, calls, nodeOrder, timers, logger }
    this.members = new MemberWatch({ ...shared, consensus, file, mayHaveUnknownNodes })
    const registrar = new Registrar(
      this.services,
      { nodeOrder } as PrimaryServices,
      this.agentIndex,
    )
    const memberParts = {
      handlers: this.members.handlers,
      load: async () => this.members.load(),
      restore: async () => this.members.restore(),
      beginShutdown: async () => this.members.leave(),
    }
    // The simulation has no tunnels.
    this.features.push(memberParts, registrar, {
      handlers: [createCallHandler(IS_ONLINE_CALL, () => false)],
    })
  }

  /** Resolves with `enrolled`, or with the status and the text of the refusal. Never rejects. */
  async enroll(applicant: EnrollmentRequest): Promise<string> {
    const outcome = await this.calls.call(this.id, ENROLL_CALL, applicant).catch(() => UNREACHABLE)
    return 'error' in outcome ? `${outcome.status} ${outcome.error}` : 'enrolled'
  }

  /** Calls an operation of the API, such as `removeAgent`. */
  async operate(id: string, name: string, body?: object): Promise<{ readonly status: number }> {
    const bound = AGENT_OPERATIONS.find((operation) => operation.id === id)?.bind({
      node: this.services,
      agentIndex: this.agentIndex,
    })
    const response = await bound?.respond({
      params: { name },
      query: { tenant: '' },
      body,
    } as never)
    return response instanceof ApiError ? response : { status: 200, ...(response as object) }
  }
}
