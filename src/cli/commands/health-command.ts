import { AdminClient, type AdminResponse, type AdminTarget } from '#sdk/admin/admin-port.ts'
import { withFileVariant } from '#io/config/schema/file-fields.ts'
import { duration, flag } from '#io/config/schema/number-fields.ts'
import { section } from '#io/config/schema/section.ts'
import type { ConfigOf } from '#io/config/schema/section.ts'
import { bearerToken, url } from '#io/config/schema/text-fields.ts'
import { ClientTls } from '#io/net/tls/client-tls.ts'
import { clientTlsSection } from '#io/net/tls/settings.ts'
import { formatDuration } from '#std/duration.ts'
import { CodedError, toError } from '#std/errors.ts'
import { type Command, defineCommand } from '#io/command/command.ts'
import { ExitCode } from '#io/command/exit-code.ts'
import {
  toAdminTarget,
  explainFailure,
  explainWrongPort,
  getFailureCode,
} from '../api/admin-client.ts'

/** The local URLs to try by default: first a node's, then an agent's. */
const LOCAL_URLS = ['http://localhost:8002', 'http://localhost:5000'] as const

/** The settings of `piko health`. */
export const healthConfig = section({
  server: section(
    {
      url: url({
        ifEmpty: 'harmless',
        default: '',
        help:
          'Admin port of a node, or metrics port of an agent. When empty, the command tries ' +
          `${LOCAL_URLS.join(', then ')}, with and without TLS.`,
      }),
    },
    { help: 'The program to check.' },
  ),
  ready: flag({
    basic: true,
    help: 'Check readiness to serve requests, not just liveness.',
  }),
  optional: flag({
    help:
      'Treat a refused connection as healthy. Use this for an agent that may run without a ' +
      'metrics port.',
  }),
  timeoutMs: duration({ default: '5s', help: 'Response timeout.' }),
  ...withFileVariant(
    'token',
    bearerToken({ help: 'Bearer token, if a proxy in front of the port requires one.' }),
  ),
  tls: clientTlsSection('the port'),
})

type HealthConfig = ConfigOf<typeof healthConfig>

const healthCommand = defineCommand({
  words: ['health'],
  arguments: '',
  summary: 'Check whether a node or an agent is healthy',
  description:
    'Checks the health of a node or an agent. Exits with 0 if it is healthy; otherwise ' +
    'prints the reason and exits with 1. Intended for container and service health checks.',
  examples: [
    'piko health',
    'piko health --ready',
    'piko health --server.url https://piko.example.com:8002 --tls.root-cas /etc/piko/ca.pem',
  ],
  root: healthConfig,
  async run({ config, context }) {
    context.print(`${await checkHealth(config)}\n`)
    return ExitCode.ok
  },
})

/** Thrown when the node or agent is unhealthy or does not respond. */
class HealthError extends CodedError<'unhealthy'> {
  override readonly name = 'HealthError'

  constructor(reason: string) {
    super('unhealthy', reason)
  }
}

/**
 * Resolves with a message such as `http://localhost:8002 is healthy`. Rejects with a HealthError.
 */
async function checkHealth(config: HealthConfig): Promise<string> {
  const { url: configuredUrl } = config.server
  const signal = AbortSignal.timeout(config.timeoutMs)
  for (const baseUrl of configuredUrl === '' ? LOCAL_URLS : [configuredUrl]) {
    const result = await checkUrl(baseUrl, config, signal)
    if (result !== undefined) return result
  }
  const notListeningMessage =
    'connection refused at ' + (configuredUrl === '' ? LOCAL_URLS.join(' or ') : configuredUrl)
  if (config.optional) return notListeningMessage
  throw new HealthError(
    `${notListeningMessage}; check that the program is running and that --server.url is correct`,
  )
}

/**
 * Checks the health of the program at `baseUrl`. Resolves with undefined if the connection is
 * refused.
 */
async function checkUrl(
  baseUrl: string,
  config: HealthConfig,
  signal: AbortSignal,
): Promise<string | undefined> {
  const path = config.ready ? 'ready' : 'health'
  // A health check tests the program itself, so it never goes through an HTTP proxy.
  const target = {
    ...toAdminTarget({ ...config, server: { url: baseUrl } }),
    proxyUrl: 'none',
  } as const
  const send = async (overrides?: Partial<AdminTarget>): Promise<AdminResponse> =>
    new AdminClient({ ...target, ...overrides }).exchange({ path }, signal)
  try {
    const response = await (config.server.url === '' ? requestLocal(baseUrl, send, signal) : send())
    const { status } = response
    if (status === 200) return `${baseUrl} is ${config.ready ? 'ready' : 'healthy'}`
    const wrongPortHint = explainWrongPort(response, baseUrl)
    if (wrongPortHint !== undefined) throw new HealthError(wrongPortHint)
    const state = status === 503 && config.ready ? 'is not ready' : 'is not healthy'
    throw new HealthError(`${baseUrl} ${state}: status ${status}`)
  } catch (thrown) {
    if (thrown instanceof HealthError) throw thrown
    const error = toError(thrown)
    if (getFailureCode(error) === 'ECONNREFUSED') return undefined
    const reason = signal.aborted
      ? `${baseUrl} did not respond within ${formatDuration(config.timeoutMs)}`
      : explainFailure(baseUrl, error, target.tls.hasCertificate)
    throw new HealthError(reason)
  }
}

/**
 * Tries a local port without TLS, then with TLS. The certificate is not verified, because it may
 * not cover localhost and the request contains no secrets.
 */
async function requestLocal(
  baseUrl: string,
  send: (target: Partial<AdminTarget>) => Promise<AdminResponse>,
  signal: AbortSignal,
): Promise<AdminResponse> {
  try {
    return await send({ token: '' })
  } catch (error) {
    if (getFailureCode(error) === 'ECONNREFUSED' || signal.aborted) throw error
    const httpsUrl = new URL(baseUrl.replace('http:', 'https:'))
    return send({ url: httpsUrl, token: '', tls: new ClientTls({ insecureSkipVerify: true }) })
  }
}

export const COMMANDS: readonly Command[] = [healthCommand]
