import type { Field } from '#io/config/schema/field.ts'
import { section } from '#io/config/schema/section.ts'
import { text } from '#io/config/schema/text-fields.ts'
import { customCommand, writeCommand } from '../api/api-command.ts'
import { type Collection, omitEmpty } from '../api/api-session.ts'
import type { Command } from '#io/command/command.ts'
import { TUNNELS } from './tunnel.ts'

interface Listener {
  readonly listener_id: string
  readonly endpoint_id?: string
  readonly tenant_id?: string
  readonly agent?: string
  readonly remote_addr?: string
  readonly labels?: object
  readonly weight?: number
  readonly priority?: number
}

const OVERRIDES: Collection<Listener> = {
  command: 'listener list',
  route: 'GET /shares',
  key: 'shares',
  id: 'listener_id',
  columns: {
    LISTENER: 'listener_id',
    'WEIGHT OVERRIDE': 'weight',
    'PRIORITY OVERRIDE': 'priority',
    ENDPOINT: 'endpoint_id',
    TENANT: 'tenant_id',
    AGENT: 'agent',
    ADDRESS: 'remote_addr',
    LABELS: 'labels',
  },
}

const EXAMPLE_ID = '9f2c41d07be6483aa1c05d3e7b92f610'

const numberFlag = (help: string): Field<string> =>
  text({
    ifEmpty: 'refused',
    help,
    check: (value) => (/^\d*$/.test(value) ? undefined : 'not a whole number'),
  })

export const COMMANDS: readonly Command[] = [
  customCommand({
    name: OVERRIDES.command,
    summary: 'List listeners and their weight overrides',
    description: "A listener is one agent's registration of one endpoint.",
    routes: [OVERRIDES.route],
    async run({ api, output }) {
      const listeners = new Map<string, Listener>()
      for (const { agent, endpoint_id, tenant_id, remote_addr } of await api.list(TUNNELS)) {
        const id = agent?.listener_id
        if (id)
          listeners.set(id, {
            listener_id: id,
            endpoint_id,
            tenant_id,
            agent: agent.name,
            remote_addr,
            labels: agent.labels,
          })
      }
      for (const override of await api.list(OVERRIDES))
        listeners.set(override.listener_id, { ...listeners.get(override.listener_id), ...override })
      output.list({ ...OVERRIDES, key: 'listeners' }, [...listeners.values()])
    },
  }),
  writeCommand({
    name: 'listener set',
    arguments: '<listener>',
    summary: "Override a listener's weight or priority",
    description: 'The override lasts until the agent restarts, or for a year.',
    examples: [`${EXAMPLE_ID} --weight 0`],
    flags: section({
      weight: numberFlag('Weight relative to the other listeners. 0 gets no new requests.'),
      priority: numberFlag('Failover priority. Listeners with higher numbers are standbys.'),
    }),
    route: 'PUT /listeners/{id}/share',
    body: ({ weight, priority }) =>
      omitEmpty({ weight: weight && Number(weight), priority: priority && Number(priority) }),
    done: 'listener %s set',
  }),
  writeCommand({
    name: 'listener reset',
    arguments: '<listener>',
    summary: "Remove a listener's override",
    examples: [EXAMPLE_ID],
    of: OVERRIDES,
    route: 'DELETE /listeners/{id}/share',
    done: 'listener %s reset',
  }),
]
