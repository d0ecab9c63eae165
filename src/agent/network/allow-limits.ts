import type { ListenerConfig } from '../settings.ts'
import type { AllowLimit } from './limited-allowlist.ts'
import type { EndpointAllowlist } from './read-allow-limit-file.ts'

/** The allowlists that restrict an agent's network listeners, in addition to their own. */
export interface AllowLimits {
  /** From `allow_limit_file`. */
  readonly file?: readonly EndpointAllowlist[]
  /** From the latest configuration, if it is valid but could not be applied. */
  readonly failedReload?: readonly EndpointAllowlist[] | undefined
}

export function getAllowlists(listeners: readonly ListenerConfig[]): EndpointAllowlist[] {
  return listeners.flatMap((listener) =>
    listener.protocol === 'network'
      ? { endpointId: listener.endpointId, allow: listener.allow }
      : [],
  )
}

/** Returns the limits on one endpoint. `agentEndpointIds` are all of the agent's endpoints. */
export function selectLimits(
  { file, failedReload }: AllowLimits,
  endpointId: string,
  agentEndpointIds: ReadonlySet<string>,
): AllowLimit[] {
  const isForEndpoint = (item: EndpointAllowlist): boolean => item.endpointId === endpointId
  const limits: AllowLimit[] = []
  if (file !== undefined) {
    // An endpoint that the file omits may have been renamed to any ID that this agent lacks.
    const items = file.some(isForEndpoint)
      ? file.filter(isForEndpoint)
      : file.filter((item) => !agentEndpointIds.has(item.endpointId))
    limits.push({ source: 'allow_limit_file', allow: items.flatMap(({ allow }) => allow) })
  }
  if (failedReload !== undefined) {
    const items = failedReload.filter(isForEndpoint)
    limits.push({ source: 'failed reload', allow: items.flatMap(({ allow }) => allow) })
  }
  return limits
}
