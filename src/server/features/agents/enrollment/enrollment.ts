import { oncePerMicrotask } from '../../../../net/loop/once-per-microtask.ts'
import { describeError } from '../../../../std/errors.ts'
import { recordHandler } from '../../../records/record-kind.ts'
import type { ServerConfig } from '../../../settings.ts'
import {
  defineFeature,
  type FeatureParts,
  type NodeServices,
  type PrimaryServices,
} from '../../feature.ts'
import { AGENT, agentKey, type AgentRecord, enrolledAgentOf } from '../agent-record.ts'
import { AGENT_OPERATIONS } from './agent-operations.ts'
import { verifyAgentToken } from './agent-token.ts'
import { JOIN_KEY_OPERATIONS } from './join-key-operations.ts'
import { CLEARED, JOIN_KEY } from './join-key.ts'
import { LEDGER } from './ledger.ts'
import { Registrar } from './registrar.ts'
import { Roster } from './roster.ts'
import { SIGNING_KEY, SigningKeys } from './signing-keys.ts'
import { TokenExchange } from './token-exchange.ts'

const ROTATION_CHECK_MS = 10_000

/**
 * Agents enroll once with a join key, and then get short tokens for their key pair.
 *
 *     upstream port ─▶ TokenExchange ─▶ Registrar of the oldest node ─▶ Ledger ─▶ AGENT records
 *           └────────▶ verifyAgentToken ─▶ Roster ◀───────────────────────────────────┘
 */
class Enrollment implements FeatureParts {
  readonly node: NodeServices
  readonly roster: Roster
  readonly handlers
  readonly enrollment
  readonly recordHandlers = [
    recordHandler(AGENT, (key, record) => this.changed(key, record?.value)),
    ...[JOIN_KEY, CLEARED, LEDGER, SIGNING_KEY].map((kind) => ({ kind, changed: () => {} })),
  ]
  private readonly keys: SigningKeys
  private readonly exchange: TokenExchange
  private readonly registrar: Registrar | undefined
  private timer: NodeJS.Timeout | undefined

  private readonly endShutOutTunnels = oncePerMicrotask(() => {
    for (const tunnel of Array.from(this.node.upstream.tunnels.all())) {
      const name = enrolledAgentOf(tunnel.grant)
      if (name === undefined) continue
      if (admittedKeyOf(this.roster.get(agentKey(name))) !== tunnel.grant?.agentPublicKey) {
        tunnel.end()
      }
    }
  })

  constructor(node: NodeServices, primary: PrimaryServices | undefined) {
    const roster = new Roster(node.tenants, primary !== undefined)
    const keys = new SigningKeys(node.records)
    this.node = node
    this.roster = roster
    this.keys = keys
    this.exchange = new TokenExchange(node, roster, keys)
    this.registrar = primary && new Registrar(node, primary, roster)
    this.handlers = this.registrar?.handlers ?? []
    this.enrollment = {
      respond: this.exchange.respond.bind(this.exchange),
      verify: (token: string) => verifyAgentToken(token, { keys, roster }, Date.now()),
    }
  }

  async start(): Promise<void> {
    this.timer = setTimeout(() => void this.keepKeysFresh(), ROTATION_CHECK_MS).unref()
  }

  reload({ upstream }: ServerConfig): void {
    this.exchange.tokenLifetimeMs = upstream.enrollment.tokenLifetimeMs
  }

  close(): void {
    clearTimeout(this.timer)
    this.timer = undefined
  }

  async rotate(): Promise<void> {
    await this.keys.rotate(Date.now(), this.exchange.tokenLifetimeMs)
  }

  /** Also makes the first key after the restore of a backup without private keys. */
  private async keepKeysFresh(): Promise<void> {
    const { records, logger } = this.node
    const isInUse = this.roster.size > 0 || records.list(JOIN_KEY).length > 0
    if (isInUse && this.registrar?.isHere === true) {
      await this.rotate().catch((error: unknown) => {
        logger.child('enrollment').warn('signing key not rotated', { reason: describeError(error) })
      })
    }
    this.timer?.refresh()
  }

  private changed(key: string, agent: AgentRecord | undefined): void {
    const admitted = admittedKeyOf(this.roster.get(key))
    this.roster.set(key, agent)
    if (admitted !== undefined && admitted !== admittedKeyOf(agent)) this.endShutOutTunnels()
  }
}

/** The public key of an agent that may have tunnels. */
function admittedKeyOf(agent: AgentRecord | undefined): string | undefined {
  return agent?.state === 'approved' ? agent.publicKey : undefined
}

export const enrollment = defineFeature<Enrollment>({
  operations: [...JOIN_KEY_OPERATIONS, ...AGENT_OPERATIONS],
  build: (node, primary) => new Enrollment(node, primary),
})
