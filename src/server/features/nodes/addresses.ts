import { hasTls } from '../../../net/tls/settings.ts'
import { operation } from '../../admin/api/operation.ts'
import { flag, integer, object, optional, text, type ValueOf } from '../../admin/api/schema.ts'
import { definePrimaryFeature } from '../feature.ts'

const port = object('PortAddress', 'How programs connect to a port.', {
  url: optional(text('Its URL for users, if `public_url` of the port has one.')),
  port: integer('The number of the port on the responding node.'),
  tls: flag('Whether the port speaks TLS.'),
  needs_token: flag('Whether it asks for a token.'),
})

const bothPorts = object('Addresses', 'Where agents and clients connect.', {
  proxy: port,
  upstream: port,
  downloads: optional(flag('Whether the node hands out the program at the URL of `upstream`.')),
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
  summary: 'Where agents and clients connect.',
  response: bothPorts,
  respond: ({ addressOf, hasDownloads }: Source) => ({
    proxy: addressOf('proxy'),
    upstream: addressOf('upstream'),
    downloads: hasDownloads(),
  }),
})

/** Tells where clients and agents connect, for the commands that the dashboard shows. */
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
