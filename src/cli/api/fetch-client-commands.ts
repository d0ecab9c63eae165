import type { AddressesDocument } from '#server/features/nodes/addresses.ts'
import type { ApiSession } from './api-session.ts'
import { ClientCommands } from './client-commands.ts'

const UNKNOWN_PORT = { url: 'URL', port: 0, tls: false, needs_token: true }

/** Never rejects, since the commands are only hints: on failure, they have a placeholder URL. */
export async function fetchClientCommands(
  api: ApiSession,
  adminUrl: string,
): Promise<ClientCommands> {
  const addresses = await api
    .call<AddressesDocument>('GET /addresses')
    .catch(() => ({ proxy: UNKNOWN_PORT, upstream: UNKNOWN_PORT }))
  return new ClientCommands(addresses, new URL(adminUrl).hostname)
}
