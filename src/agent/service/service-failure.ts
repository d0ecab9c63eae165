import { FAILURE_HEADER } from '#core/protocol/piko-headers.ts'
import {
  sanitizeReason,
  serializeFailure,
  type ReportedFailure,
  type ServiceFailure,
} from '#core/protocol/service-failure.ts'
import type { HttpViolation } from '#core/http1/head/violation.ts'
import { ERROR_REPLIES, type LocalReply } from '#io/net/http/local-reply.ts'
import {
  describeDialFailure,
  explainSystemError,
  isDialFailure,
} from '#io/net/socket/dial-failure.ts'
import { formatSocketAddress } from '#io/net/socket/socket-dialer.ts'
import { explainTlsFailure } from '#io/net/tls/explain-failure.ts'
import { formatDuration } from '#std/duration.ts'
import { errorCode } from '#std/errors.ts'
import type { HostPort } from '#std/host-port.ts'

/** Builds human-readable failure reasons for a missing or incomplete service response. */
export class FailureReasons {
  private readonly address: HostPort
  private readonly name: string
  /** Whether the agent presents a client certificate to the service. */
  private readonly hasCertificate: boolean

  constructor(address: HostPort, hasCertificate: boolean) {
    this.address = address
    this.name = formatSocketAddress(address)
    this.hasCertificate = hasCertificate
  }

  /**
   * Describes a connection that was lost or never established. If `error` is undefined, the service
   * closed the connection. If `wasEstablished` is true, the handshake had succeeded, so the service
   * does not count as unreachable.
   */
  lost(error: Error | undefined, wasEstablished = false): ServiceFailure {
    const { address, name } = this
    if (error === undefined) {
      return createFailure(
        'service_failed',
        `${name} closed the connection before the end of its response`,
      )
    }
    if (isDialFailure(error)) {
      return createFailure('service_unreachable', describeDialFailure(error, address))
    }
    const tlsFailure = wasEstablished ? undefined : explainTlsFailure(error, this.hasCertificate)
    return tlsFailure === undefined
      ? createFailure('service_failed', `read tcp ${name}: ${explainSystemError(error)}`)
      : createFailure('service_unreachable', `tls ${name}: ${tlsFailure}`)
  }

  malformed({ message }: HttpViolation): ServiceFailure {
    return createFailure('service_failed', `response of ${this.name} refused: ${message}`)
  }

  timedOut(timeoutMs: number): ServiceFailure {
    const timeoutText = `the listener's timeout of ${formatDuration(timeoutMs)}`
    return createFailure('timeout', `${this.name} did not respond within ${timeoutText}`)
  }
}

/** Whether the service refused, reset or (without an error) closed a connection. */
export function isClosedByService(error: Error | undefined): boolean {
  return error === undefined || /^(?:ECONNREFUSED|ECONNRESET|EPIPE)$/.test(errorCode(error) ?? '')
}

/** Builds the agent's error response. With `includesReason`, a header tells the node the reason. */
export function buildFailureResponse(
  serviceFailure: ServiceFailure,
  includesReason: boolean,
): LocalReply {
  const isTimeout = serviceFailure.cause === 'timeout'
  const reply = {
    ...(isTimeout ? ERROR_REPLIES.timeout : ERROR_REPLIES.unreachable),
    detail: serviceFailure.reason,
  }
  return includesReason ? withFailureHeader(reply, serviceFailure) : reply
}

/** Marks a reply as the agent's own, so that the node can tell it from a service's response. */
export function withFailureHeader(reply: LocalReply, failure: ReportedFailure): LocalReply {
  const headers = { Connection: FAILURE_HEADER, [FAILURE_HEADER]: serializeFailure(failure) }
  return { ...reply, headers: { ...reply.headers, ...headers } }
}

function createFailure(cause: ServiceFailure['cause'], reason: string): ServiceFailure {
  return { cause, reason: sanitizeReason(reason) }
}
