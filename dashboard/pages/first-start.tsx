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
        <p>Start a service, or use an existing one. This one serves the current directory:</p>
        <Command text="python3 -m http.server 3000" />
      </li>
      <li>
        <p>Start an agent on the same machine:</p>
        <Command text={commands.agentCommand(EXAMPLE_ENDPOINT, 3000)} />
        {upstream.needs_token && <TokenHint port="upstream" />}
      </li>
      <li>
        <p>Send a request through Piko:</p>
        <Command text={commands.curlCommand(EXAMPLE_ENDPOINT)} />
        {proxy.needs_token && <TokenHint port="proxy" />}
      </li>
    </ol>
  )
}

function TokenHint({ port }: { readonly port: string }): JSX.Element {
  return (
    <p class="label">
      <code>$TOKEN</code> must be valid for the nodes’ <code>{port}.auth</code> settings.
    </p>
  )
}
