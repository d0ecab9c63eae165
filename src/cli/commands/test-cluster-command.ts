import { isSea } from 'node:sea'
import { describeError } from '#std/errors.ts'
import { formatHostPort, toDialAddress } from '#std/host-port.ts'
import { SerialQueue } from '#std/serial-queue.ts'
import { type Command, defineCommand } from '#io/command/command.ts'
import { ExitCode } from '#io/command/exit-code.ts'
import { waitForStopSignal } from '../stop-signal.ts'
import { TestCluster } from '../test-cluster/test-cluster.ts'
import type { AddressesByPort } from '../test-cluster/test-cluster.ts'
import { testClusterConfig } from '../test-cluster/settings.ts'

const testClusterCommand = defineCommand({
  words: ['cluster', 'demo'],
  arguments: '',
  summary: 'Run a local cluster for experiments',
  description:
    'Starts several nodes as separate processes on free ports. A load balancer on the ' +
    'default ports sends each connection to the next ready node. Agents, clients and status ' +
    'commands use the balancer like a single node. To see how the cluster handles a failure, ' +
    'kill a node using the process id shown. Ctrl-C stops all nodes. SIGHUP reloads the ' +
    '--config.path file and starts or stops nodes to match its node count. Without a file, ' +
    'SIGHUP stops the cluster.',
  examples: [
    'piko cluster demo',
    'piko agent http my-endpoint 3000              # in another terminal, as with one node',
    'piko node list',
    'piko cluster demo --nodes 5 --verbose',
    'piko cluster demo --proxy.bind-addr 127.0.0.1:9000',
  ],
  root: testClusterConfig,
  async run({ config, context, source }) {
    const canReload = source.files.length > 0
    const stopSignal = waitForStopSignal({ canReload })
    context.useBestEffortOutput?.()
    const printLine = (line: string): void => context.print(`${line}\n`)
    const cluster = new TestCluster(config, getOwnCommand(), printLine)
    try {
      const startupPromise = cluster
        .start()
        .then((addresses) => printLine(formatSummary(config.nodes, addresses)))
      // Reloads run one at a time, starting once all nodes are up.
      const queue = new SerialQueue()
      void queue.run(async () => startupPromise.catch(() => {}))
      const reload = async (): Promise<void> => {
        try {
          await cluster.reload(source.load().config)
        } catch (error) {
          printLine(`reload failed: ${describeError(error)}`)
        }
      }
      if (canReload) process.on('SIGHUP', () => void queue.run(reload))
      const outcome = await Promise.race([
        stopSignal,
        startupPromise.then(async () => cluster.failed),
      ])
      if (outcome instanceof Error) throw outcome
      printLine('Stopping.')
      return ExitCode.ok
    } finally {
      await cluster.shutdown()
    }
  },
})

/** Returns the command that started this program. */
function getOwnCommand(): readonly [string, ...string[]] {
  // A standalone executable embeds the program, so there is no script argument.
  if (isSea()) return [process.execPath]
  return [process.execPath, ...process.execArgv, process.argv[1] as string]
}

function formatSummary(nodeCount: number, addresses: AddressesByPort): string {
  const rows = Object.entries(addresses).map(([name, address]) => {
    return `  ${name.padEnd(10)}http://${formatHostPort(toDialAddress(address))}`
  })
  const nodes = nodeCount === 1 ? 'A cluster of one node' : `A cluster of ${nodeCount} nodes`
  return [
    '',
    `${nodes} behind one load balancer:`,
    ...rows,
    '',
    `Dashboard: http://${formatHostPort(toDialAddress(addresses.admin))}/ui/`,
    'Ctrl-C stops the cluster.',
    '',
  ].join('\n')
}

export const COMMANDS: readonly Command[] = [
  testClusterCommand,
  { ...testClusterCommand, words: ['test', 'cluster'], replacedBy: 'cluster demo' },
]
