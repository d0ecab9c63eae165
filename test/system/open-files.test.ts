import { once } from 'node:events'
import { connect } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { BUNDLE, RunningProgram } from '../support/running-program.ts'
import { skipTestsIf } from '../support/skip-tests-if.ts'

/** A node that may open no more files still says how it is. */

const OPEN_FILES = 200
skipTestsIf(process.platform === 'linux' ? undefined : 'the limit of open files is set as on Linux')

test('a node without descriptors logs it, and its admin port answers', async () => {
  const shell = ['sh', '-c', `ulimit -n ${OPEN_FILES}; exec "$@"`, 'sh']
  const ports = ['proxy', 'upstream', 'admin', 'cluster.gossip']
  const flags = ports.map((port) => `--${port}.bind-addr=127.0.0.1:0`)
  const node = new RunningProgram([BUNDLE, 'server', ...flags], {}, shell)
  const started = await node.line(/"msg":"node started"/)
  const portOf = (name: string): number =>
    Number(new RegExp(`"${name}-port":(\\d+)`).exec(started.input)?.[1])
  for (let i = 0; i < OPEN_FILES; i++) {
    const socket = connect(portOf('proxy'), '127.0.0.1')
    onTestFinished(() => void socket.destroy())
    socket.on('error', () => {})
    await once(socket, 'connect')
  }
  await node.line(/"msg":"limit exceeded","limit":"open_files"/)
  const admin = `http://127.0.0.1:${portOf('admin')}`
  expect((await fetch(`${admin}/ready`)).status).toBe(200)
  const metrics = await (await fetch(`${admin}/metrics`)).text()
  expect(metrics).toMatch(/piko_limits_exceeded_total{limit="open_files"} [1-9]/)
  expect(metrics).toContain('piko_log_lines_lost_total 0')
})
