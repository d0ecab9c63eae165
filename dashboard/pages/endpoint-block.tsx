import { useSignal } from '@preact/signals'
import type { JSX } from 'preact'
import type {
  BlockDocument,
  BlocksDocument,
  BlockedDocument,
} from '#server/features/blocks/blocks.ts'
import { warnIfUnknownEndpoint } from '../api/unknown-endpoint.ts'
import { useApp, useDocument } from '../app.ts'
import { Action } from '../parts/action.tsx'
import { Select } from '../parts/select.tsx'
import { TimeUntil } from '../parts/time.tsx'
import type { CommandEndpoint } from '#cli/api/client-commands.ts'

const DURATIONS = {
  '10m': '10 minutes',
  '1h': 'an hour',
  '24h': 'a day',
  '168h': 'a week',
} as const
type Duration = keyof typeof DURATIONS

export interface BlockState {
  /** The endpoint's active block, or undefined if it is not blocked. */
  readonly value: BlockDocument | undefined
  readonly refresh: () => void
}

/** Polls the block list and returns the endpoint's block, if any. */
export function useBlock({ id, tenantId }: Required<CommandEndpoint>): BlockState {
  const { value, refresh } = useDocument<BlocksDocument>('/blocks', 5_000)
  const activeBlock = value?.blocks.find((block) => {
    return block.endpoint_id === id && block.tenant_id === tenantId
  })
  return { value: activeBlock, refresh }
}

interface BlockProps {
  readonly endpoint: Required<CommandEndpoint>
  readonly block: BlockState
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
  const startBlock = async (): Promise<string> => {
    await api.call<BlockedDocument>('POST', path, { for: duration.value })
    await warnIfUnknownEndpoint(api, endpoint)
    block.refresh()
    return 'Blocked.'
  }
  const unblock = async (): Promise<string> => {
    await api.call('DELETE', path)
    block.refresh()
    return 'The endpoint’s agents will reconnect within 10 s.'
  }
  if (block.value !== undefined) {
    const { until, reason } = block.value
    return (
      <div class="notice row">
        <p>
          An operator blocked this endpoint. Clients get 403 and agents are rejected. The block
          expires <TimeUntil time={until} />.{reason !== undefined && ` Reason: ${reason}`}
        </p>
        <Action key="end" label="Unblock" run={unblock} />
      </div>
    )
  }
  const confirmation = (
    <>
      Clients get 403 and agents are rejected for{' '}
      <Select
        label="Duration"
        value={duration.value}
        options={DURATIONS}
        onChange={(selectedDuration) => (duration.value = selectedDuration)}
      />
    </>
  )
  return <Action key="begin" label="Block" confirmation={confirmation} run={startBlock} />
}
