import { flag } from '#io/config/schema/number-fields.ts'
import { section } from '#io/config/schema/section.ts'
import { inheritSockets } from '#io/net/socket/inherited-sockets.ts'
import { buildDevConfig } from '#server/node/dev-settings.ts'
import type { ServerOptions } from '#server/server.ts'
import { serverConfig } from '#server/settings.ts'
import { formatHostPort } from '#std/host-port.ts'
import { resolveNodeWorkerCount } from '#io/workers/worker-count.ts'
import { getActivatedAddresses } from '#server/node/activated-addresses.ts'
import { type Command, type CommandContext, defineCommand } from '#io/command/command.ts'
import { runProgram } from '../run-program.ts'
import { getWorkerProgram } from '../run-worker.ts'
import { UsageError } from '#io/command/usage.ts'

const serverFlags = section({
  dev: flag({
    basic: true,
    help:
      'Run a node for local development. Every port listens on loopback only, and the dashboard ' +
      'and CLI have full access without a token.',
  }),
})

const serverCommand = defineCommand({
  words: ['server'],
  arguments: '',
  summary: 'Run a Piko node',
  description:
    'Runs a node. Clients use its proxy port, agents and SDK programs its upstream port, and ' +
    'operators its admin port. SIGTERM and Ctrl-C trigger a graceful shutdown.',
  examples: [
    'piko server --dev',
    'piko server --config.path /etc/piko/server.yaml --config.expand-env',
    'piko server --proxy.bind-addr :80 --log.level warn',
  ],
  root: serverConfig,
  flags: serverFlags,
  selectRoot: ({ dev }, context) =>
    dev ? buildDevConfig(isOnTerminal(context) ? 'warn' : 'info') : serverConfig,
  async run({ config, flags, source, context }) {
    const count = resolveNodeWorkerCount(config.workers, process.platform)
    if (count === undefined)
      throw new UsageError('a node cannot run workers on Windows; set workers to 1 or auto')
    return runProgram({
      // Development mode also prints its summary to a pipe, such as that of a task runner.
      context: flags.dev ? { ...context, columns: context.columns ?? 0 } : context,
      config,
      source,
      toProgramConfig: (newConfig) => newConfig,
      async create(resolvedConfig, logger) {
        for (const address of inheritSockets(getActivatedAddresses(resolvedConfig))) {
          logger.warn('systemd holds a socket that matches no configured address', {
            address: formatHostPort(address),
            hint: 'run "piko install server" again',
          })
        }
        const { Server } = await import('#server/server.ts')
        const options: ServerOptions = {
          valueSources: source.valueSources,
          dev: flags.dev ? await getDevOptions(context) : undefined,
          warnsInSummary: isOnTerminal(context) && resolvedConfig.log.format !== 'json',
        }
        if (count === 1) return new Server(resolvedConfig, logger, options)
        const { WorkerPool } = await import('#server/node/workers/worker-pool.ts')
        const program = getWorkerProgram('server', count)
        const pool = new WorkerPool({ count, program, logger: logger.child('workers') })
        return new Server(resolvedConfig, logger, { ...options, pool })
      },
    })
  },
})

/** Whether both the summary and the log go to a terminal. */
function isOnTerminal({ columns }: CommandContext): boolean {
  return columns !== undefined && process.stderr.isTTY
}

async function getDevOptions({ env }: CommandContext): Promise<ServerOptions['dev']> {
  const { hasOtherTarget } = await import('../contexts/select-login.ts')
  return { hasOtherTarget: hasOtherTarget(env) }
}

export const COMMANDS: readonly Command[] = [serverCommand]
