import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { send } from '../../support/http/http-client.ts'
import { whyNoNamespaces } from '../../support/network/network-namespaces.ts'
import { ENDPOINT, startServer } from '../../support/piko/piko.ts'
import { BUNDLE } from '../../support/piko/running-program.ts'
import { skipTestsIf } from '../../support/runner/skip-tests-if.ts'

skipTestsIf(whyNoNamespaces() ?? (process.execve ? undefined : 'this Node cannot re-execute'))

const START = '"$PIKO" agent start --config.path'
const NET = process.allowedNodeEnvironmentFlags.has('--allow-net') ? '--allow-net' : ''

test.each([
  ['from standard input', `exec "$0" ${START} /dev/stdin < <(echo "$YAML")`],
  ['from a named pipe', `mkfifo pipe; echo "$YAML" > pipe & exec "$0" ${START} pipe`],
  ['from an inherited descriptor', `exec "$0" ${START} /dev/fd/3 3< <(echo "$YAML")`],
  [
    'under --permission',
    `echo "$YAML" > file; exec "$0" --permission --allow-fs-read=/ ${NET} ${START} file`,
  ],
])('an agent that runs as PID 1 reads its configuration %s', async (_, script) => {
  const node = await startServer()
  const { upstream, admin, proxy } = node.addresses
  const cwd = mkdtempSync(join(tmpdir(), 'piko-container-'))
  const YAML = JSON.stringify({
    connect: { url: `http://127.0.0.1:${upstream.port}` },
    listeners: [{ endpoint_id: ENDPOINT, addr: `127.0.0.1:${admin.port}` }],
  })
  const env = { PATH: process.env.PATH, PIKO: resolve(BUNDLE), YAML }
  const args = ['--pid', '--kill-child', 'bash', '-c', script, process.execPath]
  const agent = spawn('unshare', args, { cwd, env, stdio: 'ignore' })
  onTestFinished(() => {
    agent.kill('SIGKILL')
    rmSync(cwd, { recursive: true })
  })
  await Promise.race([node.log.logged('upstream connected'), once(agent, 'exit')])
  expect((await send(proxy, { path: '/health' })).status).toBe(200)
})
