import { once } from 'node:events'
import { mkdtempSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { HttpService } from '../support/http/http-service.ts'
import { BUNDLE, RunningProgram } from '../support/piko/running-program.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

/** A node that may open no more files still says how it is. */

const OPEN_FILES = 200
skipTestsIf(process.platform === 'linux' ? undefined : 'the limit of open files is set as on Linux')

async function startNode(...more) {
  const shell = ['sh', '-c', `ulimit -n ${OPEN_FILES}; exec "$@"`, 'sh']
  const ports = ['proxy', 'upstream', 'admin', 'cluster.gossip']
  const flags = ports.map((port) => `--${port}.bind-addr=127.0.0.1:0`)
  const node = new RunningProgram([BUNDLE, 'server', ...flags, ...more], {}, shell)
  const started = await node.line(/"msg":"node started"/)
  const portOf = (name: string): number =>
    Number(new RegExp(`"${name}-port":(\\d+)`).exec(started.input)?.[1])
  return { node, portOf }
}

test('a node that runs out of file descriptors logs it, and its admin port still responds', async () => {
  const { node, portOf } = await startNode()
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

test('workers serve connections again after running out of file descriptors', async () => {
  // Each request that waits for this server takes one more descriptor of its worker.
  const forward = await HttpService.start(({ headers }, response) => {
    if (headers['x-forwarded-uri'] !== '/slow') response.writeHead(403).end()
  })
  onTestFinished(async () => forward.close())
  const url = `http://127.0.0.1:${forward.port}`
  const config = join(mkdtempSync(join(tmpdir(), 'piko-files-')), 'server.yaml')
  const access = [{ endpoint: '*', allow: ['forward'], forward_url: url }]
  writeFileSync(config, JSON.stringify({ workers: 2, proxy: { access } }))
  const { portOf } = await startNode(`--config.path=${config}`)
  const sockets = []
  onTestFinished(() => sockets.forEach((socket) => socket.destroy()))
  const open = () => {
    sockets.push(connect(portOf('proxy'), '127.0.0.1').on('error', () => {}))
    return sockets.at(-1)
  }
  const ask = async (socket, path) => {
    socket.write(`GET ${path} HTTP/1.1\r\nHost: e.piko.test\r\n\r\n`)
    return new Promise((resolve) => socket.once('data', resolve).once('close', resolve))
  }
  for (let i = 0; i < 1.3 * OPEN_FILES; i++) await ask(open(), '/')

  // Connections go to the workers in turn. The last requests fail for lack of descriptors.
  const slow = sockets.map(async (socket) => ask(socket, '/slow'))
  await Promise.all(slow.slice(-10))
  const late = Array.from({ length: 4 }, async () => ask(open(), '/'))
  await Promise.all([...slow, ...late])
  expect(String(await ask(open(), '/'))).toMatch(/^HTTP\/1.1 403/)
})
