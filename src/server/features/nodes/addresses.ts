import { hasTls } from '#io/net/tls/settings.ts'
import { operation } from '../../admin/api/operation.ts'
import { flag, integer, object, optional, text, type InferValue } from '../../admin/api/schema.ts'
import { definePrimaryFeature } from '../feature.ts'
import { isAuthEnabled } from '#io/auth/settings.ts'

const port = object('PortAddress', 'How to connect to a port.', {
  url: optional(text("The port's public URL, if its `public_url` is set.")),
  port: integer('The port number on the responding node.'),
  tls: flag('Whether the port uses TLS.'),
  needs_token: flag('Whether the port requires a token.'),
})

const addressesSchema = object('Addresses', 'The addresses that agents and clients connect to.', {
  proxy: port,
  upstream: port,
  share_domain: optional(text('The domain that serves shares, if `sharing.domain` is set.')),
  downloads: optional(flag('Whether the node serves Piko downloads at the `upstream` URL.')),
})

export type PortAddressDocument = InferValue<typeof port>
export type AddressesDocument = InferValue<typeof addressesSchema>

interface AddressProvider {
  readonly getAddress: (name: 'proxy' | 'upstream') => PortAddressDocument
  readonly shareDomain: string
  readonly hasDownloads: () => boolean
}

const getAddresses = operation({
  id: 'getAddresses',
  method: 'GET',
  path: '/addresses',
  scope: 'read',
  resource: 'any',
  summary: 'Returns the addresses that agents and clients connect to.',
  response: addressesSchema,
  respond: ({ getAddress, hasDownloads, shareDomain }: AddressProvider) => ({
    proxy: getAddress('proxy'),
    upstream: getAddress('upstream'),
    ...(shareDomain !== '' && { share_domain: shareDomain }),
    downloads: hasDownloads(),
  }),
})

/**
 * Reports the addresses that clients and agents connect to, for the dashboard's example commands.
 */
export const addresses = definePrimaryFeature({
  operations: [getAddresses],
  build: (node, { configuration }) => ({
    shareDomain: node.shareDomain.name,
    hasDownloads: () => configuration.effective.downloads.enabled,
    getAddress: (name) => {
      const { effective } = configuration
      const { publicUrl } = effective[name]
      const listeningPort = effective.upstream.shareProxyPort ? 'proxy' : name
      const { tls } = effective[listeningPort]
      return {
        ...(publicUrl !== '' && { url: publicUrl }),
        port: node[listeningPort].port,
        tls: hasTls(tls),
        needs_token:
          name === 'proxy'
            ? isAuthEnabled(node.config.proxy.auth)
            : !node.authentication.upstreamGate.isAuthDisabled,
      }
    },
  }),
})
