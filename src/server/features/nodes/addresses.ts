import { hasTls } from '../../../net/tls/settings.ts'
import { operation } from '../../admin/api/operation.ts'
import { flag, integer, object, optional, text, type ValueOf } from '../../admin/api/schema.ts'
import { definePrimaryFeature } from '../feature.ts'

const port = object('PortAddress', 'How to connect to a port.', {
  url: optional(text("The port's public URL, if its `public_url` is set.")),
  port: integer('The port number on the responding node.'),
  tls: flag('Whether the port uses TLS.'),
  needs_token: flag('Whether the port requires a token.'),
})

const bothPorts = object('Addresses', 'The addresses that agents and clients connect to.', {
  proxy: port,
  upstream: port,
  downloads: optional(flag('Whether the node serves Piko downloads at the `upstream` URL.')),
})

export type PortAddressDocument = ValueOf<typeof port>
export type AddressesDocument = ValueOf<typeof bothPorts>

interface Source {
  readonly addressOf: (name: 'proxy' | 'upstream') => PortAddressDocument
  readonly hasDownloads: () => boolean
}

const getAddresses = operation({
  id: 'getAddresses',
  method: 'GET',
  path: '/addresses',
  scope: 'read',
  summary: 'Returns the addresses that agents and clients connect to.',
  response: bothPorts,
  respond: ({ addressOf, hasDownloads }: Source) => ({
    proxy: addressOf('proxy'),
    upstream: addressOf('upstream'),
    downloads: hasDownloads(),
  }),
})

/**
 * Reports the addresses that clients and agents connect to, for the dashboard's example commands.
 */
export const addresses = definePrimaryFeature({
  operations: [getAddresses],
  build: (node, { configuration }) => ({
    hasDownloads: () => configuration.inForce.downloads.enabled,
    addressOf: (name) => {
      const { inForce } = configuration
      const { publicUrl } = inForce[name]
      const dialled = inForce.upstream.shareProxyPort ? 'proxy' : name
      const { tls } = inForce[dialled]
      return {
        ...(publicUrl !== '' && { url: publicUrl }),
        port: node[dialled].port,
        tls: hasTls(tls),
        needs_token: !node.authentication[name].isOpen,
      }
    },
  }),
})
