import type { ComponentChildren, JSX } from 'preact'
import type { AddressesDocument } from '#server/features/nodes/addresses.ts'
import { useDocument } from '../app.ts'
import { Command } from '../parts/command.tsx'
import { ErrorNotice } from '../parts/state.tsx'
import { ClientCommands } from '#cli/api/client-commands.ts'

const EXAMPLE_ENDPOINT = { id: 'my-endpoint' }

/**
 * The getting-started guide for a cluster with no endpoints, with the commands for a first request.
 */
export function GettingStarted({
  children,
}: {
  readonly children: ComponentChildren
}): JSX.Element {
  const { value: addresses, failure } = useDocument<AddressesDocument>('/addresses', 60_000)
  return (
    <div class="first-start">
      {children}
      <h1>Connect your first service</h1>
      <p>
        No agent is connected yet. An agent runs next to your service and connects it to Piko, so
        you don’t need to open any inbound ports.
      </p>
      <ErrorNotice failure={failure} />
      {addresses !== undefined && <Steps addresses={addresses} />}
      <p class="state idle" role="status">
        Waiting for the first agent. This page updates automatically.
      </p>
    </div>
  )
}

function Steps({ addresses }: { readonly addresses: AddressesDocument }): JSX.Element {
  const { upstream, proxy } = addresses
  const commands = new ClientCommands(addresses, location.hostname)
  return (
    <ol>
      <li>
        <p>Start a service, or use an existing one. This one serves an empty directory:</p>
        {/* Not the current directory, which may hold the keys that the next steps use. */}
        <Command text='python3 -m http.server 3000 --directory "$(mktemp -d)"' />
      </li>
      <li>
        {upstream.needs_token && <TokenHint port="upstream" grant="listen" />}
        <p>Start an agent on the same machine:</p>
        <Command text={commands.agentCommand(EXAMPLE_ENDPOINT, 3000)} />
      </li>
      <li>
        {proxy.needs_token && <TokenHint port="proxy" grant="connect" />}
        <p>Send a request through Piko:</p>
        <Command text={commands.curlCommand(EXAMPLE_ENDPOINT)} />
      </li>
    </ol>
  )
}

function TokenHint({
  port,
  grant,
}: {
  readonly port: string
  readonly grant: string
}): JSX.Element {
  const flags = `--sub trial --${grant} ${EXAMPLE_ENDPOINT.id} --expires-in 1h`
  return (
    <>
      <p>
        Get a token that is valid for <code>{port}.auth</code>. If you used <code>piko init</code>,
        run this in the directory where you ran it:
      </p>
      <Command text={`TOKEN=$(piko token create --key-file piko/signing.pem ${flags})`} />
    </>
  )
}
