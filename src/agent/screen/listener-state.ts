import type { EndpointStatus } from '#core/protocol/node-queries.ts'
import { explainSystemError, isNotListening } from '#io/net/socket/dial-failure.ts'
import { explainTlsFailure, isCertificateError, isUnknownCa } from '#io/net/tls/explain-failure.ts'
import { describeError } from '#std/errors.ts'
import type { ActiveListener } from '../listener-set.ts'
import { findEndpointUrl, formatAccessHint, formatServiceAddress } from './access-hint.ts'
import { describeHints } from './describe-hints.ts'
import { isLocalNodeDown } from './local-node.ts'

export type ProblemCode =
  | 'connection'
  | 'certificate'
  | 'service'
  | 'host'
  | 'proxy'
  | 'sockets'
  | 'scheme'
  | 'origin'
  | 'websocket'
  | 'duplicate'

/** What the screen shows about one listener. */
export interface ListenerState {
  readonly endpointId: string
  /** A URL that a browser can open, if there is one. */
  readonly url: string | undefined
  /** How clients reach the endpoint if a URL is not enough. Usually a command. */
  readonly command: string | undefined
  readonly service: string
  readonly access: EndpointStatus['access'] | 'password' | 'unknown'
  readonly accessDescription: string
  /** The message for each current problem. */
  readonly problems: Readonly<Partial<Record<ProblemCode, string | undefined>>>
}

/** What a node has reported. The Go Piko reports neither status nor proxy URL. */
export interface NodeReport {
  readonly status: EndpointStatus | undefined
  readonly proxyUrl: string | undefined
  readonly connectUrl: string
}

const CERTIFICATE_PROBLEMS: Readonly<Partial<Record<EndpointStatus['certificate'], string>>> = {
  pending: 'the certificate is still being issued, so HTTPS requests wait or fail',
  failed: 'the certificate could not be issued; ask the operator of the node',
}

const LOCAL_NODE_HINT = '\nto start a node for local use, run piko server --dev'

export function getListenerState(active: ActiveListener, report: NodeReport): ListenerState {
  const { endpointId, config, listener } = active
  const { status, proxyUrl, connectUrl } = report
  const isHttp = config.protocol === 'http'
  const publicUrl = status?.url ?? listener.tunnels.publicUrl ?? proxyUrl
  const url = isHttp ? findEndpointUrl(endpointId, publicUrl) : undefined
  const address = formatServiceAddress(config.addr)
  return {
    endpointId,
    url,
    command: url === undefined ? formatAccessHint({ config, publicUrl }, connectUrl) : undefined,
    service: isHttp && !address.includes('/') ? `http://${address}` : address,
    ...describeAccess(active, status),
    problems: {
      connection: describeConnectionProblem(active, connectUrl),
      certificate: isHttp ? describeCertificateProblem(status) : undefined,
      service: describeServiceProblem(active),
      ...describeHints(active, url),
    },
  }
}

function describeAccess(
  { config }: ActiveListener,
  status: EndpointStatus | undefined,
): Pick<ListenerState, 'access' | 'accessDescription'> {
  const access = status?.access ?? 'unknown'
  const text = status?.access_description ?? 'unknown (the node has not reported it)'
  if (config.protocol !== 'http')
    return {
      access,
      accessDescription: access === 'public' ? 'anyone who can reach the node' : text,
    }
  if (!config.password.isSet || access === 'blocked') return { access, accessDescription: text }
  return access === 'public'
    ? { access: 'password', accessDescription: 'anyone with the password (any user name)' }
    : { access, accessDescription: `${text}; the password is also required` }
}

function describeCertificateProblem(status: EndpointStatus | undefined): string | undefined {
  const reason = status?.certificate_reason
  if (reason === undefined) return CERTIFICATE_PROBLEMS[status?.certificate ?? 'none']
  return `${reason}\nuse a name that already has a certificate, or ask the operator of the node`
}

function describeConnectionProblem({ listener }: ActiveListener, url: string): string | undefined {
  const { isConnected, lastError } = listener.tunnels
  if (isConnected) return undefined
  if (lastError === undefined) return 'not connected to Piko yet'
  // The protocol-level cause of a lost tunnel is in the log.
  const reason = lastError.code === 'connection-lost' ? 'reconnecting' : describeError(lastError)
  const hint = isLocalNodeDown(url, lastError) ? LOCAL_NODE_HINT : ''
  return `the connection to Piko is down: ${reason}${hint}`
}

function describeServiceProblem({ config, listener }: ActiveListener): string | undefined {
  if (listener.service?.isUp !== false) return undefined
  const address = formatServiceAddress(config.addr)
  const error = listener.service.checkError
  if (error !== undefined) {
    return isNotListening(error)
      ? `nothing is listening on ${address} yet`
      : `cannot connect to ${address}: ${explainCheckError(error)}`
  }
  const hasHealthCheck = config.protocol === 'http' && config.health.path !== ''
  return hasHealthCheck ? `${address} is failing its health check` : undefined
}

function explainCheckError(error: Error): string {
  if (isUnknownCa(error))
    return (
      'its certificate is self-signed or from an unknown CA; add\n' +
      '--tls.root-cas <file> or --tls.insecure-skip-verify'
    )
  const reason = explainTlsFailure(error, false) ?? explainSystemError(error)
  return isCertificateError(error)
    ? `${reason}\nto accept it, add --tls.insecure-skip-verify`
    : reason
}
