import { operation } from '../../admin/api/operation.ts'
import { flag, integer, object, optional, text, type ValueOf } from '../../admin/api/schema.ts'

const port = object('PortAddress', 'How programs connect to a port.', {
  url: optional(text('Its URL for users, if `public_url` of the port has one.')),
  port: integer('The number of the port on the responding node.'),
  tls: flag('Whether the port speaks TLS.'),
  needs_token: flag('Whether it asks for a token.'),
})

const addresses = object('Addresses', 'Where agents and clients connect.', {
  proxy: port,
  upstream: port,
})

export type PortAddressDocument = ValueOf<typeof port>
export type AddressesDocument = ValueOf<typeof addresses>

export interface AddressSource {
  readonly addresses: () => AddressesDocument
}

const getAddresses = operation({
  id: 'getAddresses',
  method: 'GET',
  path: '/addresses',
  scope: 'read',
  summary: 'Where agents and clients connect.',
  response: addresses,
  respond: ({ addresses: read }: AddressSource) => read(),
})

export const ADDRESS_OPERATIONS = [getAddresses] as const
