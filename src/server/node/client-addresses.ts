import type { Authentication } from '../../auth/authentication.ts'
import type { AddressesDocument } from '../features/nodes/address-operations.ts'
import type { ServerConfig } from '../settings.ts'

/** The parts of a node that know where clients and agents connect. */
export interface AddressParts {
  readonly config: Pick<ServerConfig, 'proxy' | 'upstream'>
  readonly authentication: Pick<Authentication, 'proxy' | 'upstream'>
  readonly proxy: { readonly port: number }
  readonly upstream: { readonly port: number }
}

/** Where clients and agents connect, for the commands that the dashboard shows. */
export function clientAddresses(parts: AddressParts): AddressesDocument {
  const addressOf = (name: 'proxy' | 'upstream') => {
    const { publicUrl, tls } = parts.config[name]
    return {
      ...(publicUrl !== '' && { url: publicUrl }),
      port: parts[name].port,
      tls: tls.cert !== '',
      needs_token: !parts.authentication[name].isOpen,
    }
  }
  return { proxy: addressOf('proxy'), upstream: addressOf('upstream') }
}
