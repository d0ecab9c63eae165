import type { Field } from '#io/config/schema/field.ts'
import type { Section, Setting } from '#io/config/schema/section.ts'
import type { LogLevel } from '#io/log/logger.ts'
import { type HostPort, isLoopback } from '#std/host-port.ts'
import { serverConfig } from '../settings.ts'

const LOOPBACK_HOST = '127.0.0.1'
/** Short, so that Ctrl-C does not wait a minute for a streaming response. */
const GRACE_PERIOD_MS = 2_000

/**
 * The keys of the addresses that a node does not listen on. All other addresses are restricted, so
 * a new port needs no change here.
 */
const REMOTE_ADDRESS_KEYS: ReadonlySet<string> = new Set(['advertiseAddr', 'server'])

/**
 * Builds the settings of `piko server --dev`, in which every listen address defaults to loopback
 * and rejects other hosts. An admin port on loopback gives full access to local callers.
 */
export function buildDevConfig(defaultLogLevel: LogLevel): typeof serverConfig {
  const root = restrictSection(serverConfig)
  const { log, gracePeriodMs } = root.fields
  const level = { ...log.fields.level, initial: defaultLogLevel }
  const fields = {
    ...root.fields,
    log: { ...log, fields: { ...log.fields, level } },
    gracePeriodMs: { ...gracePeriodMs, initial: GRACE_PERIOD_MS },
  }
  return { ...root, fields }
}

function restrictSection<Parent extends Section>(parent: Parent): Parent {
  const fields = Object.entries(parent.fields).map(([key, child]) => [key, restrict(key, child)])
  return { ...parent, fields: Object.fromEntries(fields) }
}

function restrict(key: string, setting: Setting): Setting {
  if (setting.node === 'section') return restrictSection(setting)
  if (setting.node === 'items') return { ...setting, of: restrictSection(setting.of) }
  return setting.node === 'field' && setting.type === 'address' && !REMOTE_ADDRESS_KEYS.has(key)
    ? restrictAddress(setting as Field<HostPort | undefined>)
    : setting
}

function restrictAddress(field: Field<HostPort | undefined>): Field<HostPort | undefined> {
  return {
    ...field,
    allowed: `${LOOPBACK_HOST}:port, [::1]:port or localhost:port`,
    initial: field.initial && { ...field.initial, host: LOOPBACK_HOST },
    parse(text, name) {
      const result = field.parse(text, name)
      if ('refused' in result || result.value === undefined || isLoopback(result.value.host))
        return result
      const remedy = `use ${LOOPBACK_HOST}:${result.value.port}, or remove --dev`
      return { refused: `${name} must be a loopback address with --dev; ${remedy}` }
    },
  }
}
