import { formatReport } from '#bench/bench-report.ts'
import { benchHttpConfig } from '#bench/settings.ts'
import { HttpBench } from '#bench/http-bench.ts'
import { showProgress } from '#bench/progress-bar.ts'
import { openLog } from '#io/log/json-logger.ts'
import { type Command, defineCommand } from '#io/command/command.ts'
import { ExitCode } from '#io/command/exit-code.ts'
import { waitForStopSignal } from '../stop-signal.ts'

const benchHttpCommand = defineCommand({
  words: ['cluster', 'bench'],
  arguments: '',
  summary: 'Benchmark a Piko server with HTTP load',
  description:
    'Connects test upstreams to the server, sends requests to them through the server, and ' +
    'reports throughput, latency and errors. Works with any Piko server. After Ctrl-C it ' +
    'reports the results so far. Fails if not all upstreams connect, so it also checks that ' +
    'a load balancer allows that many tunnels.',
  examples: [
    'piko cluster bench',
    'piko cluster bench --requests 1000000 --clients 32 --size 100 --output json',
    'piko cluster bench --upstreams 5000 --connect.timeout 1m --connect.token-file bench.token',
  ],
  root: benchHttpConfig,
  async run({ config, context }) {
    const abortController = new AbortController()
    void waitForStopSignal().then(() => abortController.abort())
    const log = openLog(config.log)
    const bench = new HttpBench(config, log.logger)
    const { stderr } = process
    const hideProgress = stderr.isTTY
      ? showProgress(stderr, config.requests, () => bench.doneCount)
      : undefined
    try {
      context.print(formatReport(await bench.run(abortController.signal), config.output))
    } finally {
      hideProgress?.()
      await log.close()
    }
    return ExitCode.ok
  },
})

export const COMMANDS: readonly Command[] = [
  benchHttpCommand,
  { ...benchHttpCommand, words: ['bench', 'http'], replacedBy: 'cluster bench' },
]
