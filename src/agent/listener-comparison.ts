import { serializeSettings } from '#io/workers/serialize-settings.ts'
import type { HttpListenerConfig, ListenerConfig } from './settings.ts'

/** Settings that do not affect access. Any setting that is not listed is assumed to. */
const TUNING_SETTINGS: ReadonlySet<string> = new Set([
  'weight',
  'priority',
  'affinity',
  'labels',
  'timeoutMs',
  'accessLog',
  'httpClient',
  'health',
  'passwordFile',
] satisfies (keyof HttpListenerConfig)[])

/**
 * Whether a listener configured with `before` may give access that `after` does not. Allowlists are
 * ignored, because they apply to running listeners.
 */
export function mayRemoveAccess(before: ListenerConfig, after: ListenerConfig): boolean {
  if (before.hosts.some((host) => !after.hosts.includes(host))) return true
  const tuning = Object.entries(before).filter(([key]) => TUNING_SETTINGS.has(key))
  return (
    toConfigKey(before) !==
    toConfigKey({ ...after, ...Object.fromEntries(tuning), hosts: before.hosts })
  )
}

/** Serializes the settings that cannot change without replacing the listener. */
export function toConfigKey(config: ListenerConfig): string {
  const staticConfig = { ...config, allow: [], withholdAllow: false }
  // Plain JSON.stringify redacts secrets, which would hide a changed secret.
  return JSON.stringify(serializeSettings(staticConfig))
}

/** Serializes the settings that decide who reaches which service, apart from the allowlist. */
export function toAccessKey(config: ListenerConfig): string {
  const password = config.protocol === 'http' ? config.password.reveal() : ''
  return JSON.stringify([toServiceKey(config), config.protocol, password])
}

export function toServiceKey({ endpointId, addr }: ListenerConfig): string {
  return JSON.stringify([endpointId, addr])
}
