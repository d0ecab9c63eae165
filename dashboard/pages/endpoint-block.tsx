import { useSignal } from '@preact/signals'
import type { JSX } from 'preact'
import type {
  BlockDocument,
  BlocksDocument,
  BlockedDocument,
} from '#server/features/blocks/blocks.ts'
import { assertUnchanged } from '../api/assert-unchanged.ts'
import { warnIfUnknownEndpoint } from '../api/unknown-endpoint.ts'
import { useApp, useDocument } from '../app.ts'
import { Action } from '../parts/action.tsx'
import { DurationSelect } from '../parts/select.tsx'
import { TimeUntil } from '../parts/time.tsx'
import type { CommandEndpoint } from '#cli/api/client-commands.ts'
import { formatEndpoint } from './access-parts.tsx'

const DURATIONS = {
  '10m': '10 minutes',
  '1h': 'an hour',
  '24h': 'a day',
  '168h': 'a week',
} as const
type Duration = keyof typeof DURATIONS

/** Polls the block list and returns the endpoint's block, if any. */
export function useBlock(endpoint: Required<CommandEndpoint>): BlockDocument | undefined {
  const { value } = useDocument<BlocksDocument>('/blocks', 5_000)
  return value && findBlock(value, endpoint)
}

function findBlock(
  { blocks }: BlocksDocument,
  { id, tenantId }: Required<CommandEndpoint>,
): BlockDocument | undefined {
  return blocks.find((block) => block.endpoint_id === id && block.tenant_id === tenantId)
}

interface BlockProps {
  readonly endpoint: Required<CommandEndpoint>
  readonly block: BlockDocument | undefined
}

/**
 * Shows a button that temporarily blocks an endpoint. If the endpoint is already blocked, shows a
 * notice with an unblock button instead.
 */
export function EndpointBlock({ endpoint, block }: BlockProps): JSX.Element {
  const { api } = useApp()
  const duration = useSignal<Duration>('1h')
  const tenantQuery =
    endpoint.tenantId === '' ? '' : `?tenant=${encodeURIComponent(endpoint.tenantId)}`
  const path = `/endpoints/${encodeURIComponent(endpoint.id)}/block${tenantQuery}`
  const checkVersion = async (): Promise<void> =>
    assertUnchanged<BlocksDocument>(api, '/blocks', block, (all) => findBlock(all, endpoint))
  const startBlock = async (): Promise<string> => {
    await checkVersion()
    await api.call<BlockedDocument>('POST', path, { for: duration.value })
    await warnIfUnknownEndpoint(api, endpoint)
    return ''
  }
  const unblock = async (): Promise<string> => {
    await checkVersion()
    await api.call('DELETE', path)
    return ''
  }
  const subject = formatEndpoint(endpoint.id, endpoint.tenantId)
  if (block !== undefined) {
    const { until, reason } = block
    return (
      <div class="notice row">
        <p>
          An operator blocked this endpoint. Clients get 403 and agents are rejected. The block
          expires <TimeUntil time={until} />.{reason !== undefined && ` Reason: ${reason}`}
        </p>
        <Action label="Unblock" question={`Unblock ${subject}?`} run={unblock}>
          <p>This lifts the block. Tokens and access rules still apply.</p>
        </Action>
      </div>
    )
  }
  return (
    <Action label="Block" question={`Block ${subject}?`} run={startBlock}>
      <p>
        Clients get 403 and agents are rejected for{' '}
        <DurationSelect duration={duration} options={DURATIONS} />
      </p>
    </Action>
  )
}
