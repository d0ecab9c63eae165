import { operation } from '../../admin/api/operation.ts'
import {
  flag,
  list,
  object,
  text,
  time,
  stringEnum,
  type InferValue,
  formatTimestamp,
} from '../../admin/api/schema.ts'
import { type NodeServices, type PrimaryServices, definePrimaryFeature } from '../feature.ts'

const settingSchema = object('Setting', 'A setting and its effective value.', {
  name: text("The setting's name in the configuration file, such as `proxy.timeout`."),
  value: {
    json: { description: 'The value in configuration file syntax. Secrets are redacted as `***`.' },
  },
  source: stringEnum('Where the value comes from.', ['flag', 'file', 'default']),
  reloads: flag('Whether this setting can be changed in the configuration file without a restart.'),
  needs_restart: flag(
    'Whether the setting was changed in the configuration file, but needs a restart to take ' +
      'effect.',
  ),
})

const config = object('Config', 'The configuration of the responding node.', {
  node_id: text('The node ID.'),
  settings: list('All settings, in the order of the configuration reference.', settingSchema),
  loaded_at: time('When the effective configuration was loaded.'),
})

export type SettingDocument = InferValue<typeof settingSchema>
export type ConfigDocument = InferValue<typeof config>

type ConfigServices = Pick<NodeServices, 'nodeId'> & Pick<PrimaryServices, 'configuration'>

const getConfig = operation({
  id: 'getConfig',
  method: 'GET',
  path: '/config',
  scope: 'local',
  resource: 'unscoped',
  summary: "Returns the responding node's configuration, with the source of each value.",
  response: config,
  respond: ({ nodeId, configuration }: ConfigServices) => ({
    node_id: nodeId,
    settings: Array.from(configuration.rows(), ({ name, value, source, reloads, needsRestart }) => {
      return { name, value, source, reloads, needs_restart: needsRestart }
    }),
    loaded_at: formatTimestamp(configuration.loadedAtMs),
  }),
})

/** Exposes the effective configuration through the admin API. */
export const effectiveConfig = definePrimaryFeature({
  operations: [getConfig],
  build: ({ nodeId }, { configuration }) => ({ nodeId, configuration }),
})
