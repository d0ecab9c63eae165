import type { ClientLogger } from '../../client/connect/connect-options.ts'
import { type HeadRewrite, ownHost } from '../../net/http/head-rewrite.ts'
import { HealthCheck } from '../../net/pool/health-check.ts'
import { SocketDialer } from '../../net/socket/socket-dialer.ts'
import type { ClientTls } from '../../net/tls/client-tls.ts'
import { TlsDialer } from '../../net/tls/tls-dialer.ts'
import type { ServiceAddress } from './service-address.ts'

export interface ServiceCheckOptions {
  readonly service: ServiceAddress
  readonly serviceTls: () => ClientTls
  readonly http2: 'auto' | 'on' | 'off'
  /** '' for none. */
  readonly healthPath: string
  readonly tunnel: { readonly endpointId: string; readonly logger?: ClientLogger | undefined }
}

/** The HTTP check of a listener, which reaches the service as its requests do. */
export function serviceCheck(
  { service, serviceTls, http2, healthPath, tunnel }: ServiceCheckOptions,
  rewrite: HeadRewrite | undefined,
): HealthCheck | undefined {
  if (healthPath === '') return undefined
  const fields = ['Host', ownHost(service, service.tls)]
  return new HealthCheck({
    address: service,
    dialer: () => (service.tls ? new TlsDialer(serviceTls()) : new SocketDialer()),
    isH2c: !service.tls && (http2 === 'on' || (http2 === 'auto' && service.h2c)),
    target: `${service.basePath}${healthPath}`,
    fields: () => rewrite?.request('GET', fields) ?? fields,
    logger: tunnel.logger,
    endpointId: tunnel.endpointId,
  })
}
