import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { HttpService } from '../support/http/http-service.ts'
import { startServer } from '../support/piko/piko.ts'
import { BUNDLE } from '../support/piko/running-program.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'

const canRun = process.platform === 'linux' && spawnSync('python3', ['-V']).status === 0
skipTestsIf(canRun ? undefined : 'the terminal tests need Linux and python3')

const PORTS = ['proxy', 'upstream', 'admin', 'cluster.gossip']
const SERVER = `piko server ${PORTS.map((port) => `--${port}.bind-addr=127.0.0.1:0`).join(' ')}`
const AGENT = 'piko agent http local--app $PORT --connect.url $URL'
const SHARE = 'piko http $PORT --name app --no-inspector --connect.url $URL'

/** Types a command into an interactive bash on a new terminal. */
function typeCommand(command, env = {}) {
  const cwd = makeStateDir()
  const launcher = `#!/bin/sh\necho $$ >pid\nexec "${process.execPath}" "${resolve(BUNDLE)}" "$@"\n`
  writeFileSync(join(cwd, 'piko'), launcher, { mode: 0o755 })
  const terminal = spawn('python3', [resolve('test/support/piko/terminal.py'), 'bash', '--norc'], {
    cwd,
    env: { PATH: `${cwd}:${process.env.PATH}`, HOME: cwd, NO_COLOR: '1', ...env },
  })
  let screen = ''
  terminal.stdout.on('data', (data) => (screen += data))
  terminal.stdin.write(`echo $$ >shell-pid; ${command}\n`)
  const closed = once(terminal, 'close')
  const readPid = (file = 'pid') => Number(readFileSync(join(cwd, file), 'utf8'))
  const close = async () => {
    terminal.stdin.end()
    await closed
  }
  onTestFinished(async () => {
    if (existsSync(join(cwd, 'pid')) && isRunning(readPid())) process.kill(readPid(), 'SIGKILL')
    await close()
  })
  return {
    close,
    readPid,
    type: (text) => terminal.stdin.write(text),
    logs: async (text) => expect.poll(() => readFileSync(join(cwd, 'log'), 'utf8')).toContain(text),
    shows: async (text) => expect.poll(() => screen).toContain(text),
    exits: async () => expect.poll(() => isRunning(readPid())).toBe(false),
  }
}

/** An orphan stays a zombie in a container without an init process. */
function isRunning(pid) {
  try {
    return !readFileSync(`/proc/${pid}/stat`, 'latin1').includes(') Z ')
  } catch {
    return false
  }
}

/** Types a command that exposes a service, and waits until the endpoint responds. */
async function expose(command) {
  const { proxy, upstream } = (await startServer()).addresses
  const service = await HttpService.start((_request, response) => void response.end())
  onTestFinished(async () => service.close())
  const URL = `http://127.0.0.1:${upstream.port}`
  const terminal = typeCommand(command, { URL, PORT: service.port })
  const headers = { 'x-piko-endpoint': 'local--app' }
  const getStatus = async () => (await fetch(`http://127.0.0.1:${proxy.port}`, { headers })).status
  await expect.poll(getStatus).toBe(200)
  return { terminal, getStatus }
}

test.each([
  AGENT,
  `${AGENT} >log 2>&1`,
  `true | ${AGENT} 2>&1 | cat`,
  SHARE,
  `true | ${SHARE} 2>&1 | cat`,
])('closing the terminal stops `%s`', async (command) => {
  const { terminal, getStatus } = await expose(command)
  await terminal.close()
  await terminal.exits()
  expect(await getStatus()).toBe(502)
})

test.each([SHARE, `${AGENT} --workers 2`])(
  'a paused terminal neither holds up `%s` nor keeps it from exiting',
  async (command) => {
    const { terminal, getStatus } = await expose(`${command}; echo "code $?" >log`)
    await terminal.shows('Forwarding')
    terminal.type('\u0013')
    for (let request = 0; request < 10; request++) expect(await getStatus()).toBe(200)
    process.kill(terminal.readPid(), 'SIGTERM')
    await terminal.logs('code 0')
  },
)

test('an agent stops if the terminal closes only after the shell has received SIGHUP', async () => {
  const { terminal, getStatus } = await expose(AGENT)
  process.kill(terminal.readPid('shell-pid'), 'SIGHUP')
  await terminal.exits()
  expect(await getStatus()).toBe(502)
})

test('kill -HUP reloads an agent that has outlived its terminal', async () => {
  // Nothing else shows when the agent has noticed that it is detached.
  const hook = `process.on('removeListener',(name)=>console.log('removed',name))`
  const command = `NODE_OPTIONS="--import=data:text/javascript,${hook}" setsid ${AGENT} >log 2>&1`
  const { terminal } = await expose(command)
  await terminal.close()
  await terminal.logs('removed SIGHUP')
  process.kill(terminal.readPid(), 'SIGHUP')
  await terminal.logs('configuration reloaded')
  process.kill(terminal.readPid(), 'SIGTERM')
  await terminal.logs('"signal":"SIGTERM"')
  await terminal.exits()
  expect(isRunning(terminal.readPid())).toBe(false)
})

test.each([
  `nohup ${AGENT} &`,
  `nohup ${SHARE}`,
  `nohup ${SHARE} </dev/null >log 2>&1 &`,
  `nohup ${AGENT} | nohup cat &`,
  `nohup sh -c 'true | ${SHARE} | cat' &`,
])('`%s` outlives its terminal', async (command) => {
  const { terminal, getStatus } = await expose(command)
  await terminal.close()
  process.kill(terminal.readPid(), 'SIGHUP')
  // A stopping agent could still answer the first few.
  for (let request = 0; request < 30; request++) expect(await getStatus()).toBe(200)
  expect(isRunning(terminal.readPid())).toBe(true)
})

test.each([
  [`${SERVER} --workers 2`, '/ui/'],
  ['piko forward tcp 127.0.0.1:0 app', 'INFO'],
])('`%s` reloads on kill -HUP, and exits cleanly with its terminal', async (command, readyText) => {
  const terminal = typeCommand(`exec ${command}`)
  await terminal.shows(readyText)
  process.kill(terminal.readPid(), 'SIGHUP')
  await terminal.shows('configuration reloaded')
  expect(isRunning(terminal.readPid())).toBe(true)
  await terminal.close()
  await terminal.shows('exit status 0')
})
