import { matchesEndpointPattern } from '#io/auth/tokens/grant.ts'
import { oncePerMicrotask } from '#io/net/loop/once-per-microtask.ts'
import { describeError } from '#std/errors.ts'
import { createCallHandler } from '../../../cluster/rpc/call.ts'
import type { ServerConfig } from '../../../settings.ts'
import { splitRouteKey } from '../../../base/tenants/route-key.ts'
import {
  defineFeature,
  type FeatureComponents,
  type NodeServices,
  type PrimaryServices,
} from '../../feature.ts'
import {
  agentKey,
  getAgentRecord,
  type AgentRecord,
  CANDIDATE_RECORD,
  getEnrolledAgent,
  watchAgentRecords,
} from '../agent-record.ts'
import { AGENT_OPERATIONS } from './agent-operations.ts'
import { verifyAgentToken } from './agent-token.ts'
import { JOIN_KEY_OPERATIONS } from './join-key-operations.ts'
import { AGENT_TOMBSTONE, JOIN_KEY } from './join-key.ts'
import { ENROLLMENT_LEDGER, IS_ONLINE_CALL } from './enrollment-ledger.ts'
import { Registrar } from './registrar.ts'
import { AgentIndex } from './agent-index.ts'
import { SIGNING_KEY, SigningKeys } from './signing-keys.ts'
import { TokenExchange } from './token-exchange.ts'

/** How often a node checks whether the signing key is due for rotation. */
const ROTATION_CHECK_INTERVAL_MS = 10_000

/**
 * Gives each agent its own identity. An agent enrolls its key pair once, using a join key. After
 * that it signs challenges with the key pair and gets short-lived tokens in return.
 *
 *     upstream port ─▶ TokenExchange ─▶ Registrar ─▶ EnrollmentLedger ─▶ agent records
 *           └────────▶ verifyAgentToken ─▶ AgentIndex ◀──────────────────────┘
 *
 * Every process issues and verifies tokens locally. Only a new enrollment involves another node.
 */
class Enrollment implements FeatureComponents {
  readonly node: NodeServices
  readonly agentIndex: AgentIndex
  readonly handlers
  readonly enrollment
  readonly recordKinds = [
    CANDIDATE_RECORD,
    JOIN_KEY,
    AGENT_TOMBSTONE,
    ENROLLMENT_LEDGER,
    SIGNING_KEY,
  ]
  readonly recordHandlers = watchAgentRecords((key) => this.onAgentChanged(key))
  private readonly keys: SigningKeys
  private readonly tokenExchange: TokenExchange
  private readonly registrar: Registrar | undefined
  private timer: NodeJS.Timeout | undefined

  /**
   * Closes agent tunnels that are no longer authorized: the agent was removed or deleted, its key
   * pair was replaced, or its patterns no longer match the endpoint.
   */
  private readonly closeRevokedTunnels = oncePerMicrotask(() => {
    for (const tunnel of Array.from(this.node.upstream.tunnels.all())) {
      const name = getEnrolledAgent(tunnel.grant)
      if (name === undefined) continue
      const agent = this.agentIndex.get(agentKey(name))
      const { endpointId } = splitRouteKey(tunnel.routeKey)
      const isCovered =
        agent?.listen.some((pattern) => matchesEndpointPattern(pattern, endpointId)) === true
      if (!isCovered || getApprovedKey(agent) !== tunnel.grant?.agentPublicKey) tunnel.revoke()
    }
  })

  constructor(node: NodeServices, primary: PrimaryServices | undefined) {
    const agentIndex = new AgentIndex(node.tenants, node.records, primary !== undefined)
    const keys = new SigningKeys(node.records, (id) =>
      node.authentication.revokedTokens.has({ keyFingerprint: id }, ''),
    )
    this.node = node
    this.agentIndex = agentIndex
    this.keys = keys
    this.tokenExchange = new TokenExchange(node, agentIndex, keys)
    this.registrar = primary && new Registrar(node, primary, agentIndex)
    this.handlers = [
      ...(this.registrar?.handlers ?? []),
      createCallHandler(IS_ONLINE_CALL, (publicKey) =>
        [...node.upstream.tunnels.all()].some(({ grant }) => grant?.agentPublicKey === publicKey),
      ),
    ]
    this.enrollment = {
      respond: this.tokenExchange.respond.bind(this.tokenExchange),
      respondOnTunnel: this.tokenExchange.respondOnTunnel.bind(this.tokenExchange),
      verify: (token: string) => verifyAgentToken(token, { keys, agentIndex }, Date.now()),
      listKeyIds: () => node.records.list(SIGNING_KEY).map(({ key }) => key),
    }
  }

  async start(): Promise<void> {
    this.timer = setTimeout(() => void this.rotateIfDue(), ROTATION_CHECK_INTERVAL_MS).unref()
  }

  reload({ upstream }: ServerConfig): void {
    this.tokenExchange.tokenLifetimeMs = upstream.enrollment.tokenLifetimeMs
  }

  close(): void {
    clearTimeout(this.timer)
    this.timer = undefined
  }

  async rotate(): Promise<void> {
    const { earliestMs } = await this.node.records.getClusterTime()
    await this.keys.rotate(earliestMs, this.tokenExchange.tokenLifetimeMs)
  }

  /**
   * Rotates the token signing key when it is due. Runs only on the registrar node, and only if the
   * cluster uses enrollment. Also creates the first key after a backup without private keys has
   * been restored.
   */
  private async rotateIfDue(): Promise<void> {
    const { records, logger } = this.node
    const isInUse = this.agentIndex.size > 0 || records.list(JOIN_KEY).length > 0
    if (isInUse && this.registrar?.isRegistrar === true) {
      await this.rotate().catch((error: unknown) => {
        logger
          .child('enrollment')
          .warn('failed to rotate the signing key', { reason: describeError(error) })
      })
    }
    this.timer?.refresh()
  }

  private onAgentChanged(key: string): void {
    const [previousRecord, agent] = [
      this.agentIndex.get(key),
      getAgentRecord(this.node.records, key),
    ]
    this.agentIndex.set(key, agent)
    if (previousRecord?.state !== 'approved') return
    const hasLostPatterns = previousRecord.listen.some(
      (pattern) => agent?.listen.includes(pattern) !== true,
    )
    if (hasLostPatterns || previousRecord.publicKey !== getApprovedKey(agent))
      this.closeRevokedTunnels()
  }
}

/** Returns the agent's public key if the agent is approved and may therefore have tunnels. */
function getApprovedKey(agent: AgentRecord | undefined): string | undefined {
  return agent?.state === 'approved' ? agent.publicKey : undefined
}

export const enrollment = defineFeature<Enrollment>({
  operations: [...JOIN_KEY_OPERATIONS, ...AGENT_OPERATIONS],
  build: (node, primary) => new Enrollment(node, primary),
})
