import type { ForwardConfig, ForwardTcpConfig } from '../../forward/settings.ts'
import { forwardConfig, forwardTcpConfig } from '../../forward/settings.ts'
import { Forward } from '../../forward/forward.ts'
import { LOCAL_ADDRESS_FORMS, parseLocalAddress } from '../../forward/local-address.ts'
import type { Logger } from '../../log/logger.ts'
import { defineCommand } from '../command.ts'
import { runProgram } from '../run-program.ts'
import { UsageError } from '../usage.ts'

export const forwardTcpCommand = defineCommand({
  words: ['forward', 'tcp'],
  arguments: '<addr> <endpoint>',
  summary: 'Open a local port that leads to a TCP endpoint',
  description:
    'Listens at <addr> and carries each connection through Piko to the TCP endpoint. <addr> is ' +
    `${LOCAL_ADDRESS_FORMS}.`,
  examples: [
    'piko forward tcp 7000 my-redis',
    'piko forward tcp 127.0.0.1:5432 my-db --connect.url https://piko.example.com:8000',
  ],
  root: forwardTcpConfig,
  async run({ config, positionals, source, context }) {
    const [addr, endpointId] = positionals as [string, string]
    if (parseLocalAddress(addr) === undefined) {
      throw new UsageError(`${addr} is not an address; use ${LOCAL_ADDRESS_FORMS}`)
    }
    const asForward = (changed: ForwardTcpConfig): ForwardConfig => {
      return { ...changed, ports: [{ addr, endpointId }] }
    }
    return runProgram({ context, config, source, read: asForward, create: createForward })
  },
})

export const forwardStartCommand = defineCommand({
  words: ['forward', 'start'],
  arguments: '',
  summary: 'Open the ports of a configuration file',
  description: 'Opens every local port of the file. Each leads to a TCP endpoint.',
  examples: ['piko forward start --config.path forward.yaml'],
  root: forwardConfig,
  async run({ config, source, context }) {
    return runProgram({
      context,
      config,
      source,
      read: (changed) => changed,
      create: createForward,
    })
  },
})

function createForward(config: ForwardConfig, logger: Logger): Forward {
  return new Forward(config, logger)
}
