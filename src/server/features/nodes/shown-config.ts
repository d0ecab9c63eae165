import { operation } from '../../admin/api/operation.ts'
import {
  flag,
  list,
  object,
  text,
  time,
  word,
  type ValueOf,
  timeText,
} from '../../admin/api/schema.ts'
import { type NodeServices, type PrimaryServices, definePrimaryFeature } from '../feature.ts'

const setting = object('Setting', 'A setting with the value in force.', {
  name: text('Its name in the file: `proxy.timeout`.'),
  value: { json: { description: 'Its value as in the file; secrets are `***`.' } },
  source: word('Where the value comes from.', ['flag', 'file', 'default']),
  reloads: flag('Whether a change of the file takes effect at once.'),
  needs_restart: flag('The file has another value, which takes effect after a restart.'),
})

const config = object('Config', 'The configuration of the node that responds.', {
  node_id: text('The node.'),
  settings: list('All settings, in the order of the reference.', setting),
  loaded_at: time('When the configuration in force was read.'),
})

export type SettingDocument = ValueOf<typeof setting>
export type ConfigDocument = ValueOf<typeof config>

type Source = Pick<NodeServices, 'nodeId'> & Pick<PrimaryServices, 'configuration'>

const getConfig = operation({
  id: 'getConfig',
  method: 'GET',
  path: '/config',
  scope: 'local',
  summary: 'The configuration of the responding node, with the source of each value.',
  response: config,
  respond: ({ nodeId, configuration }: Source) => ({
    node_id: nodeId,
    settings: Array.from(configuration.rows(), ({ name, value, source, reloads, needsRestart }) => {
      return { name, value, source, reloads, needs_restart: needsRestart }
    }),
    loaded_at: timeText(configuration.loadedAtMs),
  }),
})

/** Shows the settings in force. */
export const shownConfig = definePrimaryFeature({
  operations: [getConfig],
  build: ({ nodeId }, { configuration }) => ({ nodeId, configuration }),
})
