import { dirname, join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { formatHostPort } from '#std/host-port.ts'
import { send } from '../support/http/http-client.ts'
import { startNodeProcess } from '../support/piko/cluster.ts'
import { Build } from '../releases/build.ts'
import {
  buildRelease,
  PREVIOUS_RELEASES,
  whyNoPreviousRelease,
} from '../support/piko/previous-release.ts'
import { RunningProgram } from '../support/piko/running-program.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'
import { eventually } from '../support/runner/eventually.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

/** The CLI, agent and SDK of this build and of the previous release, each with the other's node. */

skipTestsIf(whyNoPreviousRelease())

const SDK_PROGRAM = `
  const [directory, url, adminUrl] = process.argv.slice(1)
  const { serve } = await import(directory + '/piko.js')
  const { presence } = await import(directory + '/piko/admin.js')
  await serve('app', () => new Response('served'), { url })
  const find = (endpoint) => presence(endpoint, { url: adminUrl })
  console.log('presence', (await find('app')).state, await find('unknown'))`

const COMMANDS = [
  ['status', /Endpoints +2 online/],
  ['endpoint list', /app .*web /s],
  ['endpoint get web', /state: +online/],
  ['node list', /n1/],
  ['rule set www --endpoint www --allow public --yes', /created/],
  ['endpoint block other', /other/],
  ['token revoke --jti a', /jti:a/],
  ['release list --json', /\[\]/],
  ['event list', /admin\.action/],
  ['server doctor', /n1 responds/],
]

const PAIRS = PREVIOUS_RELEASES.flatMap(({ version, commit }) => [
  [version, 'this build', commit, undefined],
  ['this build', version, undefined, commit],
])

/** Builds a commit, or else the working tree, with the SDK next to the program. */
async function buildProgram(commit) {
  if (commit !== undefined) return (await buildRelease(commit)).program
  const build = await Build.of()
  onTestFinished(() => build.remove())
  return build.program
}

test.each(PAIRS)('the CLI, agent and SDK of %s work with a node of %s', async (...pair) => {
  const [clientProgram, nodeProgram] = await Promise.all(pair.slice(2, 4).map(buildProgram))
  const directory = makeStateDir()
  const node = await startNodeProcess('n1', [`--state-dir=${directory}/node`], nodeProgram)
  const [url, proxyUrl, adminUrl] = [node.upstream, node.proxy, node.admin].map(
    (address) => `http://${formatHostPort(address)}`,
  )
  const piko = (line, env = {}) => new RunningProgram([clientProgram, ...line.split(' ')], env)
  const admin = async (line) =>
    piko(`${line} --server.url=${adminUrl}`, { PIKO_BACKUP_PASSPHRASE: 'a long passphrase' }).ended
  const get = async (address, endpoint, path = '/') =>
    send(address, { path, headers: { 'x-piko-endpoint': endpoint } })

  const sdkArgs = ['--input-type=module', '-e', SDK_PROGRAM, dirname(clientProgram), url, adminUrl]
  await new RunningProgram(sdkArgs).line(/^presence online undefined$/)
  expect(String((await get(node.proxy, 'app')).body)).toBe('served')

  piko(`agent tcp web ${node.admin.port} --connect.url=${url}`)
  await eventually(async () => expect((await get(node.proxy, 'web', '/health')).status).toBe(200))
  const forward = piko(`forward tcp 0 web --connect.url=${proxyUrl}`)
  const [, port] = await forward.line(/"forwarding","addr":"127.0.0.1:(\d+)"/)
  expect((await fetch(`http://127.0.0.1:${port}/health`)).status).toBe(200)

  const backup = join(directory, 'piko.backup')
  const backups = [`backup create ${backup}`, `backup restore ${backup}`]
  for (const [line, output] of [...COMMANDS, ...backups.map((it) => [it, /^backup/])])
    expect({ line, ...(await admin(line)) }).toMatchObject({
      line,
      code: 0,
      stdout: expect.stringMatching(output),
    })
  expect(await admin('rule delete wwx --yes')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('there is no rule "wwx"; did you mean "www"?'),
  })
})
