import type { Socket } from 'node:net'
import { createServer } from 'node:tls'
import {
  ACME_PROTOCOL,
  type ClientHello,
  ClientHelloReader,
} from '../../first-bytes/client-hello.ts'
import { hostNameOf } from '../../std/host-name.ts'
import { type ConnectionStep, readFirstBytes } from '../socket/first-bytes.ts'
import type { CertificatePair } from './server-tls.ts'
import { MIN_TLS_VERSION } from './tls-versions.ts'

/** How long the ClientHello may take, and the rest of the handshake. */
const STEP_MS = 10_000

/** The challenges of TLS-ALPN-01 (RFC 8737) that an authority is about to check. */
export interface AlpnChallenges {
  /** Without any, no ClientHello is read twice. */
  isPending(): boolean
  certificateOf(name: string): CertificatePair | undefined
}

/**
 * Responds to the handshakes of an authority. They never reach the server of the port: they need no
 * client certificate, carry no request, and give no session that the port would resume.
 *
 * `ALPNCallback` cannot do this: on Node 20 the context of `SNICallback` replaces its certificate.
 */
export function alpnChallengeStep(challenges: AlpnChallenges): ConnectionStep {
  return (socket, next) => {
    if (!challenges.isPending()) return next()
    const reader = new ClientHelloReader()
    let hello: ClientHello
    readFirstBytes(socket, {
      timeoutMs: STEP_MS,
      take: (chunk) => (hello = reader.read(chunk)) !== undefined,
      done: () => {
        const name = hello?.kind === 'hello' && hello.isAcme ? hello.serverName : undefined
        const pair = name === undefined ? undefined : challenges.certificateOf(hostNameOf(name))
        if (pair === undefined) next()
        else respond(socket, pair)
      },
    })
  }
}

function respond(socket: Socket, { cert, key }: CertificatePair): void {
  createServer({
    cert,
    key,
    minVersion: MIN_TLS_VERSION,
    ALPNProtocols: [ACME_PROTOCOL],
    handshakeTimeout: STEP_MS,
  })
    .on('secureConnection', (secured) => secured.on('error', () => {}).destroySoon())
    .on('tlsClientError', (_error, secured) => secured.destroy())
    .emit('connection', socket)
}
