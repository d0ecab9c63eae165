import { writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { signToken } from '../support/auth/token-keys.ts'
import { dialPort, ENDPOINT, settingsFile } from '../support/piko/piko.ts'
import {
  buildRelease,
  PREVIOUS_RELEASES,
  whyNoPreviousRelease,
} from '../support/piko/previous-release.ts'
import { RunningProgram } from '../support/piko/running-program.ts'
import { expectEcho, NEW_KEY, OLD_KEY, startTenantFixture } from '../support/piko/tenant-fixture.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

skipTestsIf(whyNoPreviousRelease())

test.each(PREVIOUS_RELEASES)(
  'with a $version forward and agent, only the connection with a new token survives a key removal',
  async ({ commit }) => {
    const build = await buildRelease(commit)
    const { entry, agent, service, trust } = await startTenantFixture()
    await agent.stop()
    const start = (command, { port }, tokenFile) => {
      const flags = `--connect.url=http://127.0.0.1:${port} --connect.tenant-id=acme`
      const words = `${command} ${flags} --connect.token-file=${tokenFile}`.split(' ')
      return new RunningProgram([build.program, ...words])
    }
    const { proxy, upstream } = entry.addresses
    const connectedCount = entry.log.count('upstream connected')
    start(`agent tcp ${ENDPOINT} ${service.port}`, upstream, settingsFile(await signToken(NEW_KEY)))
    await entry.log.logged('upstream connected', connectedCount + 1)
    const connect = async (sub, nextKey) => {
      const tokenFile = settingsFile(await signToken(OLD_KEY, { sub }))
      const forward = start(`forward tcp 0 ${ENDPOINT}`, proxy, tokenFile)
      const [, port] = await forward.line(/"forwarding","addr":"127.0.0.1:(\d+)"/)
      const client = await dialPort({ host: '127.0.0.1', port: Number(port) })
      await expectEcho(client)
      writeFileSync(tokenFile, await signToken(nextKey, { sub }))
      return client
    }
    const [renewed, stale] = await Promise.all([connect('ann', NEW_KEY), connect('eve', OLD_KEY)])
    await trust(NEW_KEY)
    expect(await stale.ending()).toBe('reset')
    await expect.poll(() => service.sockets.size).toBe(1)
    await expectEcho(renewed)
  },
)
